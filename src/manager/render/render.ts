// Stored objects as Docker's JSON, with fields in Docker's order. Specs are stored in Docker's format already
// (decode.ts and defaults.ts), so they are copied.

import { followsLostNode } from '../../api/convergence/message-facts.ts'
import { withoutNotedVolumes } from '../../api/mounts/database-volumes.ts'
import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { pressureText } from '../../api/nodes/disk-pressure.ts'
import { heldVirtualIps } from '../../api/object-facts.ts'
import type { Cluster, Config, Endpoint, Meta, Network, Node, Secret, Service, Task } from '../../api/objects.ts'
import { restartsText } from '../../api/observe/own-restarts.ts'
import type { TaskWait } from '../../api/observe/task-wait.ts'
import type { ServiceJson, TaskJson } from '../../api/responses/docker-json.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { Driver, ServiceSpec, TlsInfo } from '../../api/spec.ts'
import { hasEarlyTraffic } from '../../api/tasks/early-health.ts'
import { firstStartEnd } from '../../api/tasks/first-start.ts'
import { hasHealthCheck } from '../../api/tasks/implied-wait.ts'
import { closedPorts, listenWarning, targetPorts } from '../../api/tasks/listening.ts'
import {
  DEFAULT_DATA_PATH_PORT,
  DEFAULT_SUBNET_SIZE,
  serviceSpecWithDefaults,
  swarmSpecWithDefaults,
} from '../../api/validation/defaults.ts'
import { writeExactJson } from '../../lib/encoding/exact-json.ts'
import { errorCode } from '../../lib/errors.ts'
import { tlsInfo } from '../../lib/net/x509-node.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { encryptionWaitTexts } from '../placement/encryption-wait.ts'
import type { StoreView } from '../store/types.ts'
import { rollbackWarning } from '../tasks/external-rollback.ts'
import { backoffText } from '../tasks/restart-backoff.ts'
import { mayRun } from '../tasks/slots.ts'
import { isUnderWay } from '../tasks/update-run.ts'
import { trustOf } from '../trust/trusted-roots.ts'
import { encodedOnce, withField } from './encoding.ts'
import { shownDesiredState } from './shown-desired-state.ts'

function version(index: number): { readonly Index?: number } {
  return index === 0 ? {} : { Index: index }
}

function head(object: { readonly id: string; readonly meta: Meta }, index = object.meta.version) {
  return {
    ID: object.id,
    Version: version(index),
    CreatedAt: object.meta.createdAt,
    UpdatedAt: object.meta.updatedAt,
  }
}

// ---- services ----

/** The service's endpoint, with the ports and addresses that are still open for its outdated tasks. */
function openEndpoint(service: Service): Endpoint | undefined {
  const { endpoint: own, liveSpecs } = service
  if (!own || !liveSpecs) return own
  const kept = liveSpecs.flatMap(({ ports }) => ports).filter(({ PublishMode }) => PublishMode !== 'host')
  const ports = new Map(
    [...kept, ...own.ports].map((port) => [
      `${port.PublishMode} ${port.PublishedPort || `to ${port.TargetPort}`}/${port.Protocol}`,
      port,
    ]),
  )
  return { ...own, ports: [...ports.values()], virtualIps: heldVirtualIps(service) }
}

function endpoint(stored: Endpoint | undefined) {
  if (stored === undefined) return { Spec: {} }
  return {
    Spec: stored.spec,
    ...(stored.ports.length === 0 ? {} : { Ports: stored.ports }),
    ...(stored.virtualIps.length === 0
      ? {}
      : { VirtualIPs: stored.virtualIps.map((ip) => ({ NetworkID: ip.networkId, Addr: ip.address })) }),
  }
}

/** Adds the empty fields of CredentialSpec and SELinuxContext, because Docker's JSON contains them. */
function withPrivileges(spec: ServiceSpec): object {
  const container = spec.TaskTemplate?.ContainerSpec
  if (container?.Privileges === undefined) return spec
  const { CredentialSpec: credentials, SELinuxContext: selinux, ...rest } = container.Privileges
  const Privileges = {
    CredentialSpec: credentials === undefined ? null : { Config: '', File: '', Registry: '', ...credentials },
    SELinuxContext:
      selinux === undefined ? null : { Disable: false, User: '', Role: '', Type: '', Level: '', ...selinux },
    ...rest,
  }
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, Privileges } } }
}

function rollbackNote({ spec, previousSpec }: Service): Pick<ServiceJson, 'RollbackWarning'> {
  const RollbackWarning = rollbackWarning([spec, previousSpec])
  return RollbackWarning ? { RollbackWarning } : {}
}

function updateWaitsFor({
  updateStatus,
  updateProgress,
}: Service): Pick<ServiceJson, 'UpdateWaitsFor' | 'UpdateOverdue' | 'UpdateWaitsUntil'> {
  if (!isUnderWay(updateStatus?.State) || updateProgress?.waitsSince === undefined) return {}
  const { waitsFor, waitsUntil, isOverdue } = updateProgress
  if (isOverdue) return { UpdateWaitsFor: waitsFor, UpdateOverdue: true }
  return { UpdateWaitsFor: waitsFor, ...(waitsFor === 'port' && waitsUntil && { UpdateWaitsUntil: waitsUntil }) }
}

function service(stored: Service, show: (spec: ServiceSpec) => ServiceSpec) {
  const External = externalHost(stored.spec)
  return {
    ...head(stored),
    Spec: withPrivileges(show(stored.spec)),
    ...(stored.previousSpec === undefined ? {} : { PreviousSpec: withPrivileges(stored.previousSpec) }),
    ...rollbackNote(stored),
    Endpoint: endpoint(openEndpoint(stored)),
    ...(stored.updateStatus === undefined ? {} : { UpdateStatus: stored.updateStatus }),
    ...updateWaitsFor(stored),
    ...(stored.stopped && { StoppedAt: stored.stopped.since }),
    ...(stored.stopGraceMs !== undefined && { StopGraceMs: stored.stopGraceMs }),
    ...(External && { External }),
    ...(stored.problem && {
      Problem: { Code: stored.problem.code, Message: stored.problem.message, Since: stored.problem.since },
    }),
    ...(stored.jobStatus && {
      JobStatus: {
        JobIteration: version(stored.jobStatus.iteration),
        LastExecution: stored.jobStatus.lastExecution,
        ...(stored.jobStatus.isIdle && { Idle: true }),
        ...(stored.schedule && { Scheduled: true as const }),
      },
    }),
  }
}

export function serviceJson(stored: Service): ServiceJson {
  return service(stored, (spec) => spec)
}

export const encodeService = encodedOnce(serviceJson)
export const encodeServiceWithDefaults = encodedOnce((stored: Service) => service(stored, serviceSpecWithDefaults))

/** For API versions below 1.25: they expect the networks directly in the spec, not in its `TaskTemplate`. */
export const encodeLegacyService = encodedOnce((stored: Service) =>
  service(stored, (spec) => {
    const Networks = spec.TaskTemplate?.Networks
    return Networks === undefined ? spec : { ...spec, Networks }
  }),
)

// ---- tasks ----

/**
 * The task's `Err` field. `service ps` has no other column for notices, so a task without an error shows them here: the time of its next
 * start if repeated failures delay it, a port that it does not listen on, that it has started from the copy of a volume, or that its node has
 * restarted it.
 */
function withError(task: Task): { readonly Err?: string } {
  const waits = task.status.error === '' && task.desiredState === 'ready'
  const error = waits
    ? backoffText(undefined, task)
    : task.status.error || listenWarning(task.status) || task.volumeNotice || restartsText(task.status.restarts)
  return error === '' ? {} : { Err: error }
}

/** A status that an earlier version has stored has no health, which then follows from the task's state. */
function healthOf(task: Task): Pick<TaskJson['Status'], 'Health'> {
  const { state, health, isNotReady } = task.status
  if (state !== 'starting' && state !== 'running') return {}
  if (health) return { Health: health }
  if (!hasHealthCheck(task)) return {}
  return { Health: state === 'starting' ? 'starting' : isNotReady ? 'unhealthy' : 'healthy' }
}

function listeningOf({
  status,
  endpoint,
  httpRole,
  publicPorts,
}: Task): Pick<TaskJson['Status'], 'Listening' | 'ClosedPorts'> {
  const { state, listeningPorts: Ports, isOnLoopback } = status
  if (!Ports || (state !== 'running' && state !== 'starting')) return {}
  const Listening = { Ports, ...(isOnLoopback && { OnLoopback: true as const }) }
  const ClosedPorts = closedPorts(publicPorts, status)
  if (ClosedPorts.length > 0) return { Listening, ClosedPorts }
  const mayLackPort = httpRole === 'backend' || targetPorts(endpoint?.spec).some((port) => !Ports.includes(port))
  return mayLackPort && state === 'running' ? { Listening } : {}
}

/**
 * A task in Docker's format, without its `NetworksAttachments`.
 * @param wait from `lastingWait`. Released clients read a wait only together with the error of a pending task.
 */
export function taskJson(stored: Task, wait?: TaskWait): TaskJson {
  const { status } = stored
  // The stored wait for a volume may name a task that the caller must not see.
  const { For, Until } = status.wait ?? {}
  const scheduled = For === 'volume' ? { For, ...(Until && { Until }) } : status.wait
  const Wait = wait ?? (status.state === 'pending' && scheduled)
  const FirstStartUntil = firstStartEnd(stored)
  // Node.js 20 takes ten times as long for a literal that begins with a spread and adds fields.
  return Object.assign(head(stored, Math.max(stored.meta.version, stored.statusVersion)), {
    Labels: {},
    Spec: withoutNotedVolumes(stored.spec),
    ...(stored.serviceId === '' ? {} : { ServiceID: stored.serviceId }),
    ...(stored.slot === 0 ? {} : { Slot: stored.slot }),
    ...(stored.nodeId === '' ? {} : { NodeID: stored.nodeId }),
    Status: {
      Timestamp: status.timestamp,
      State: status.state,
      ...(status.message === '' ? {} : { Message: status.message }),
      ...withError(stored),
      ...(status.cause && { Cause: status.cause }),
      ...(Wait && { Wait }),
      ...(status.state === 'running' && status.isNotReady && { NotReady: true as const }),
      ...healthOf(stored),
      ...(status.restarts && { Restarts: status.restarts.count }),
      ...(status.missedPorts && { Warning: listenWarning(status) }),
      ...listeningOf(stored),
      ...(status.state === 'starting' && status.isUnconfirmed && { AwaitsCheck: true as const }),
      ...(hasEarlyTraffic(stored) && { EarlyTraffic: true as const }),
      ...(FirstStartUntil && { FirstStartUntil }),
      ...(status.killedAfterMs && { KilledAfterMs: status.killedAfterMs }),
      ...(status.container && {
        ContainerStatus: {
          ContainerID: status.container.ContainerID ?? '',
          PID: status.container.PID ?? 0,
          ExitCode: status.container.ExitCode ?? 0,
        },
      }),
      PortStatus: status.ports.length === 0 ? {} : { Ports: status.ports },
    },
    DesiredState: shownDesiredState(stored),
    ...(stored.genericResources.length === 0 ? {} : { GenericResources: stored.genericResources }),
    ...(stored.jobIteration === undefined ? {} : { JobIteration: version(stored.jobIteration) }),
    ...(stored.failures ? { Failures: stored.failures } : {}),
    ...(stored.startAfter === '' ? {} : { StartAfter: stored.startAfter }),
    ...(stored.failures && stored.placement ? { PlacedAt: stored.placement.at } : {}),
    ...(stored.turnAt && { TurnAt: stored.turnAt }),
    ...(stored.isRetriedElsewhere && { RetriedElsewhere: true as const }),
    ...(stored.isStoppedWithService && { StoppedWithService: true as const }),
    ...(stored.serverStep?.stops.length && {
      ServerStep: { Stops: stored.serverStep.stops, ...(stored.serverStep.isCut && { IsCut: true as const }) },
    }),
    ...(stored.origin?.kind === 'restart' && followsLostNode(stored.origin) && { AfterLostNode: true as const }),
  })
}

const encodeBareTask = encodedOnce((stored: Task) => taskJson(stored))

/** Clients poll while thousands of tasks wait, and a wait changes seldom. */
const WAITING_TASKS = new WeakMap<Task, { readonly wait: string; readonly text: string }>()

function encodeWaitingTask(stored: Task, wait: TaskWait): string {
  const known = WAITING_TASKS.get(stored)
  const key = JSON.stringify(wait)
  if (known?.wait === key) return known.text
  const text = writeExactJson(taskJson(stored, wait))
  WAITING_TASKS.set(stored, { wait: key, text })
  return text
}

/**
 * IPAM settings in the format of Swarm's objects. Unlike in /networks, the range is called `Range`, and auxiliary
 * addresses are left out.
 */
function swarmIpam(options: NonNullable<Network['spec']['IPAMOptions']>) {
  const { Driver = {}, Configs = [] } = options
  const shown = Configs.map(({ Subnet, IPRange, Gateway }) => ({
    ...(Subnet ? { Subnet } : {}),
    ...(IPRange ? { Range: IPRange } : {}),
    ...(Gateway ? { Gateway } : {}),
  }))
  return { Driver: swarmDriver(Driver), ...(shown.length === 0 ? {} : { Configs: shown }) }
}

function swarmDriver({ Name, Options = {} }: Driver): Driver {
  return { ...(Name ? { Name } : {}), ...(Object.keys(Options).length === 0 ? {} : { Options }) }
}

/** A network as it appears in `NetworksAttachments` of a task. The request /networks uses another format. */
const encodeAttachedNetwork = encodedOnce((stored: Network) => ({
  ...head(stored),
  Spec: {
    Name: stored.spec.Name,
    Labels: stored.spec.Labels ?? {},
    ...(stored.spec.DriverConfiguration && { DriverConfiguration: swarmDriver(stored.spec.DriverConfiguration) }),
    ...(stored.spec.EnableIPv6 ? { IPv6Enabled: true } : {}),
    ...(stored.spec.Internal ? { Internal: true } : {}),
    ...(stored.spec.Attachable ? { Attachable: true } : {}),
    ...(stored.spec.Ingress ? { Ingress: true } : {}),
    ...(stored.spec.IPAMOptions === undefined ? {} : { IPAMOptions: swarmIpam(stored.spec.IPAMOptions) }),
    ...(stored.spec.ConfigFrom === undefined ? {} : { ConfigFrom: stored.spec.ConfigFrom }),
    Scope: 'swarm',
  },
  DriverState: { Name: driverOf(stored), Options: networkOptions(stored) },
  IPAMOptions: swarmIpam({
    Driver: { Name: 'default' },
    Configs: (stored.allocated?.subnets ?? []).map(({ subnet, gateway, ipRange }) => ({
      Subnet: subnet,
      IPRange: ipRange,
      Gateway: gateway,
    })),
  }),
}))

/** A client can no longer ask the service, but has to know what the task needs until it has ended. */
function withRemovedService(view: StoreView, stored: Task, json: string): string {
  if (stored.serviceId === '' || !mayRun(stored) || view.get('service', stored.serviceId)) return json
  const service: TaskJson['RemovedService'] = { Name: stored.serviceName, Labels: stored.serviceLabels }
  return withField(json, 'RemovedService', JSON.stringify(service))
}

export function encodeTask(view: StoreView, stored: Task, wait?: TaskWait): string {
  const bare = withRemovedService(view, stored, wait ? encodeWaitingTask(stored, wait) : encodeBareTask(stored))
  if (stored.attachments.length === 0) return bare
  const attachments = stored.attachments.map(({ networkId, addresses }) => {
    const network = view.get('network', networkId)
    const shown = network === undefined ? '{}' : encodeAttachedNetwork(network)
    return `{"Network":${shown},"Addresses":${JSON.stringify(addresses)}}`
  })
  return withField(bare, 'NetworksAttachments', `[${attachments.join(',')}]`)
}

// ---- nodes ----

/** A ready node's message lists its disk pressure and the problems of its data plane. */
function withMessage(node: Node): { readonly Message?: string } {
  const { status, dataPath, description } = node
  const problems = [
    ...encryptionWaitTexts(node),
    ...(description.DiskPressure ?? []).map(pressureText),
    ...(description.BackupProblem ? [`no backup was written: ${description.BackupProblem}`] : []),
    ...(dataPath?.problems ?? []).map(({ message }) => message),
  ]
  const message = status.message || (status.state === 'ready' ? problems.join('; ') : '')
  return message === '' ? {} : { Message: message }
}

const encodeBareNode = encodedOnce((stored: Node) => {
  const { description, status, spec } = stored
  return {
    ...head(stored),
    Spec: {
      ...(spec.Name ? { Name: spec.Name } : {}),
      Labels: spec.Labels ?? {},
      Role: spec.Role ?? 'worker',
      Availability: spec.Availability ?? 'active',
    },
    Description: {
      Hostname: description.Hostname ?? '',
      Platform: description.Platform ?? {},
      Resources: description.Resources ?? {},
      Engine: description.Engine ?? {},
      TLSInfo: description.TLSInfo ?? {},
      ...(description.DiskPressure && { DiskPressure: description.DiskPressure }),
      ...(description.Firewall && { Firewall: description.Firewall }),
      ...(description.SwarmdVersion && { SwarmdVersion: description.SwarmdVersion }),
    },
    Status: {
      State: status.state,
      ...withMessage(stored),
      Addr: status.address,
    },
    ...(stored.formerHostnames && { FormerHostnames: stored.formerHostnames }),
    ...(stored.pinMarks && { PinMarks: stored.pinMarks }),
  }
})

export interface ManagerObservation {
  readonly leaderId: string | undefined
  readonly reachability: (nodeId: string) => 'reachable' | 'unreachable' | 'unknown'
}

export function encodeNode(stored: Node, observation: ManagerObservation): string {
  const bare = encodeBareNode(stored)
  if (stored.manager === undefined) return bare
  const status = {
    ...(observation.leaderId === stored.id ? { Leader: true } : {}),
    Reachability: observation.leaderId === stored.id ? 'reachable' : observation.reachability(stored.id),
    Addr: stored.manager.address,
  }
  return withField(bare, 'ManagerStatus', JSON.stringify(status))
}

// ---- secrets and configs ----

/** Encodes a secret without its payload, which the API never shows. */
export const encodeSecret = encodedOnce((stored: Secret) => {
  const { Data: _never, ...spec } = stored.spec
  return { ...head(stored), Spec: { ...spec, Labels: spec.Labels ?? {} } }
})

export const encodeConfig = encodedOnce((stored: Config) => ({ ...head(stored), Spec: stored.spec }))

// ---- the cluster ----

/** The trusted root and the issuer of new certificates, which differ during a root rotation. */
function trustShown(stored: Cluster): TlsInfo {
  const { certPem } = stored.rootCa
  try {
    return tlsInfo(certPem, trustOf(stored).issuerPem)
  } catch (error) {
    // A root that cannot be parsed is shown as text.
    if (errorCode(error) === undefined) throw error
    return { TrustRoot: certPem }
  }
}

function clusterInfo(stored: Cluster) {
  const { CAConfig = {}, ...spec } = swarmSpecWithDefaults(stored.spec)
  const { SigningCACert: _cert, SigningCAKey: _key, ...shownCa } = CAConfig
  const { TaskDefaults, EncryptionConfig, ...rest } = spec
  return {
    ...head(stored),
    Spec: { ...rest, CAConfig: shownCa, TaskDefaults, EncryptionConfig },
    TLSInfo: trustShown(stored),
    RootRotationInProgress: stored.rootCa.rotation !== undefined,
    DefaultAddrPool: stored.defaultAddressPools.length === 0 ? null : stored.defaultAddressPools,
    SubnetSize: stored.subnetSize || DEFAULT_SUBNET_SIZE,
    DataPathPort: stored.dataPathPort || DEFAULT_DATA_PATH_PORT,
  }
}

/** The cluster as /info shows it, without the join tokens. */
export const encodeClusterInfo = encodedOnce(clusterInfo)

export const encodeSwarm = encodedOnce((stored: Cluster) => ({
  ...clusterInfo(stored),
  JoinTokens: { Worker: stored.rootCa.joinTokens.worker, Manager: stored.rootCa.joinTokens.manager },
}))

// ---- networks ----

function driverOf(stored: Network): string {
  return stored.spec.DriverConfiguration?.Name || 'overlay'
}

function networkOptions(stored: Network): Readonly<Record<string, string>> {
  if (isNodeLocal(stored)) return {}
  const vni = stored.allocated?.vni
  return {
    ...stored.spec.DriverConfiguration?.Options,
    ...(vni ? { 'com.docker.network.driver.overlay.vxlanid_list': String(vni) } : {}),
  }
}

/** Like Swarm, adds the option for serial address allocation, but only if there are other options. */
function ipamOptions(given: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> | null {
  if (Object.keys(given).length === 0) return null
  const all = Object.entries({ 'com.docker.network.ipam.serial': 'true', ...given })
  return Object.fromEntries(all.sort(([a], [b]) => compareText(a, b)))
}

/** A network in the format of /networks. `Containers` is empty here; each engine adds its own containers. */
export const encodeNetwork = encodedOnce(network)

/** For listings since API 1.52, which have no `Containers`. */
export const encodeNetworkSummary = encodedOnce((stored: Network) => ({ ...network(stored), Containers: undefined }))

function network(stored: Network) {
  const given = stored.spec.IPAMOptions
  const configs =
    stored.allocated?.subnets.map(({ subnet, gateway, ipRange, auxiliary }) => ({
      Subnet: subnet,
      ...(ipRange === '' ? {} : { IPRange: ipRange }),
      Gateway: gateway,
      ...(auxiliary === undefined ? {} : { AuxiliaryAddresses: auxiliary }),
    })) ??
    given?.Configs ??
    []
  return {
    Name: stored.spec.Name ?? '',
    Id: stored.id,
    Created: stored.meta.createdAt,
    Scope: 'swarm',
    Driver: driverOf(stored),
    EnableIPv4: stored.spec.EnableIPv4 ?? true,
    EnableIPv6: stored.spec.EnableIPv6 ?? false,
    IPAM: { Driver: given?.Driver?.Name ?? 'default', Options: ipamOptions(given?.Driver?.Options), Config: configs },
    Internal: stored.spec.Internal ?? false,
    Attachable: stored.spec.Attachable ?? false,
    Ingress: stored.spec.Ingress ?? false,
    ConfigFrom: { Network: stored.spec.ConfigFrom?.Network ?? '' },
    ConfigOnly: false,
    Containers: null,
    Options: networkOptions(stored),
    Labels: stored.spec.Labels ?? {},
  }
}
