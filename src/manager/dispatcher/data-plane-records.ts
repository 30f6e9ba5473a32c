// Derives the data plane records (peers, networks, end points and services) from stored objects. Pure.

import { LEVELS } from '../../api/feature-levels.ts'
import type {
  AddressedPort,
  ConnectionHold,
  DataPlaneKey,
  DataPlaneRecord,
  OverlayEndpoint,
  OverlayService,
  Peer,
  PortLists,
  PublishedPort,
} from '../../api/networks/data-plane.ts'
import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { addressesOfOpenPort } from '../../api/networks/publish-addresses.ts'
import {
  heldPorts,
  heldVirtualIps,
  isAttachment,
  isEncrypted,
  isStoppedAttachment,
  specsInUse,
} from '../../api/object-facts.ts'
import { type Network, type Node, type Service, type Task, taskName } from '../../api/objects.ts'
import { hasClientAffinity, prefersLocal } from '../../api/services/service-labels.ts'
import { expandText, type TemplateContext, templateContext } from '../../api/services/task-template.ts'
import { compareTaskStates, type NetworkAttachmentConfig, type PortConfig, type ServiceSpec } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { isClosed, isUnproven } from '../../api/tasks/listening.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../api/validation/defaults.ts'
import { MTU_OPTION } from '../../api/validation/object-checks.ts'
import { portKeyOf } from '../addresses/ports.ts'
import { addressOnly } from '../addresses/static-addresses.ts'
import type { StoreView } from '../store/types.ts'
import type { Concession } from '../tasks/contests.ts'
import { servingHost } from '../tasks/external.ts'
import { offeredVirtualIps } from '../tasks/live-specs.ts'
import { isBypassed } from '../tasks/missing-node.ts'
import { lacksJoiner } from '../tasks/pods.ts'
import { portNodes } from '../tasks/port-nodes.ts'
import { getsTraffic, hasEndpoints, isToStop } from '../tasks/serving.ts'
import { copyByLabels } from '../tasks/stack-copies.ts'
import { checkedHosts } from './checked-hosts.ts'
import { externalRoutes } from './data-plane-external.ts'
import { isJoiningEncryption } from './hello-encryption.ts'
import { silenceOf } from './silent-task.ts'

type RecordView = Pick<
  StoreView,
  | 'get'
  | 'byName'
  | 'list'
  | 'cluster'
  | 'managers'
  | 'tasksOfService'
  | 'tasksOfNode'
  | 'tasksOfSlot'
  | 'volumesOfSlot'
>

/** Returns a back end's `OverlayEndpoint.routePorts`. The answer changes only with the task and with the specs of its service. */
export type RoutePortsOf = (task: Task) => OverlayEndpoint['routePorts']

/** What a record needs to know about other objects than its own. */
export interface RecordFacts {
  readonly routePortsOf?: RoutePortsOf | undefined
  /** by service id */
  readonly concessions?: ReadonlyMap<string, readonly Concession[]>
  /** by service id */
  readonly holds?: ReadonlyMap<string, ConnectionHold>
}

/** Whether the task is not ready yet. Other tasks must still be able to reach it, because it may need them to become ready. */
function isStarting(task: Task): boolean {
  if (getsTraffic(task)) return false
  return (compareTaskStates(task.status.state, 'running') < 0 || task.status.isNotReady === true) && !isToStop(task)
}

/** A worker reports the ports of a starting task only if they keep it from running, or after its early health check. */
function awaitsPorts(task: Task): boolean {
  const { state, listeningPorts, isUnconfirmed } = task.status
  return state === 'starting' && listeningPorts !== undefined && !isUnconfirmed && !isToStop(task)
}

function checksOwnName(task: Task, node: Node, network: Network): boolean {
  const { ContainerSpec = {}, Networks = [] } = task.spec
  const hosts = new Set(checkedHosts(ContainerSpec, (value) => expanded(value, task, node)))
  return [task.serviceName, ...Networks.flatMap(({ Aliases = [] }) => Aliases)]
    .flatMap((name) => [name, `${name}.${network.spec.Name}`])
    .some((name) => hosts.has(name.toLowerCase()))
}

function attachmentsOf(service: Service): readonly NetworkAttachmentConfig[] {
  return specsInUse(service).flatMap(({ TaskTemplate }) => TaskTemplate?.Networks ?? [])
}

/** The ids of the networks on which the service has a data plane record. */
export function networksOfService(service: Service): readonly string[] {
  const ids = [
    ...attachmentsOf(service).map(({ Target = '' }) => Target),
    ...heldVirtualIps(service).map(({ networkId }) => networkId),
  ]
  return [...new Set(ids)]
}

/** Derives the record with this key from the current state; undefined if no such record is needed. */
export function deriveRecord(
  view: RecordView,
  { kind, id }: DataPlaneKey,
  { routePortsOf, concessions, holds }: RecordFacts = {},
): DataPlaneRecord | undefined {
  const [objectId = '', networkId = ''] = id.split('/')
  switch (kind) {
    case 'peer': {
      const node = view.get('node', id)
      const peer = node && peerOf(view, node)
      return peer && { kind, peer }
    }
    case 'overlay-network':
      return networkRecord(view.get('network', id))
    case 'end-point':
      return endpointRecord(view, objectId, networkId, routePortsOf)
    case 'overlay-service':
      return serviceRecord(view, objectId, networkId, concessions?.get(objectId) ?? [], holds?.get(objectId))
  }
}

/** The record that tells other data planes how to reach the node; undefined while the node has no address or number. */
export function peerOf(view: RecordView, node: Node): Peer | undefined {
  const address = node.dataPathAddress || node.status.address
  if (!address || node.number === 0) return undefined
  const { port = 0, mtu = 0, encryptionKeys = [], encryptionProblem = '' } = node.dataPath ?? {}
  const { encryption } = view.cluster() ?? {}
  const peer = {
    nodeId: node.id,
    hostname: node.description.Hostname ?? '',
    number: node.number,
    address,
    port: port || view.cluster()?.dataPathPort || DEFAULT_DATA_PATH_PORT,
    mtu,
    encryptionKeys,
    encryptionProblem,
    ...(encryption && { encryption }),
    // A node gets its first records before its `hello` is stored.
    ...((node.awaitsEncryptionSince || isJoiningEncryption(view, node)) && { awaitsEncryption: true }),
    ...(node.dataPath?.answersProbes &&
      (node.status.state === 'down' ? { mayAnswerProbes: true } : { answersProbes: true })),
    ...(node.dataPath?.ipv6 && { ipv6: node.dataPath.ipv6 }),
  }
  const controlPort = Number(/:(\d+)$/.exec(node.manager?.address ?? '')?.[1] ?? 0)
  return controlPort === 0 ? peer : { ...peer, controlPort }
}

function networkRecord(network: Network | undefined): DataPlaneRecord | undefined {
  if (!network?.allocated || isNodeLocal(network)) return undefined
  const { spec, allocated } = network
  const overlay = {
    id: network.id,
    name: spec.Name ?? '',
    vni: allocated.vni,
    subnets: allocated.subnets.map(({ subnet, gateway }) => ({ subnet, gateway })),
    internal: spec.Internal === true,
    encrypted: isEncrypted(network),
    attachable: spec.Attachable === true,
    ingress: spec.Ingress === true,
    mtu: Number(spec.DriverConfiguration?.Options?.[MTU_OPTION] ?? 0),
  }
  return { kind: 'overlay-network', network: overlay }
}

function endpointRecord(
  view: RecordView,
  taskId: string,
  networkId: string,
  routePortsOf: RoutePortsOf | undefined,
): DataPlaneRecord | undefined {
  const task = view.get('task', taskId)
  if (!task || !hasEndpoints(task)) return undefined
  const attachment = task.attachments.find((one) => one.networkId === networkId)
  const node = view.get('node', task.nodeId)
  const network = view.get('network', networkId)
  if (!attachment || attachment.addresses.length === 0 || !node || node.number === 0 || !network) return undefined
  const onEncrypted = task.attachments.some((one) => isEncrypted(view.get('network', one.networkId)))
  const lost = node.status.state === 'down'
  const routePorts = network.spec.Ingress && task.httpRole === 'backend' && routePortsOf?.(task)
  const endpoint: OverlayEndpoint = {
    taskId,
    networkId,
    nodeNumber: node.number,
    addresses: attachment.addresses.map(addressOnly),
    serviceId: task.serviceId,
    serviceName: task.serviceName,
    slot: task.slot,
    name: task.spec.NetworkAttachmentSpec?.ContainerID ?? taskName(task),
    hostname: hostnameOf(task, node),
    aliases: isAttachment(task) ? attachment.aliases : [],
    serving: getsTraffic(task) && !lost && !isStoppedAttachment(task),
    ...(isStarting(task) &&
      !lost && { starting: true, ...(checksOwnName(task, node, network) && { checksOwnName: true }) }),
    ...(awaitsPorts(task) && !lost && { awaitsPorts: true }),
    ...(isUnproven(task) && { unproven: true }),
    encrypted: network.spec.Ingress === true && onEncrypted,
    ...((isBypassed(node) || (getsTraffic(task) && (isClosed(task) || lacksJoiner(view, task)))) && { leaving: true }),
    ...(network.spec.Ingress && targetsOf(task)),
    ...(network.spec.Ingress && task.httpRole && { httpRole: task.httpRole }),
    ...(routePorts && { routePorts }),
    ...closureOf(view, task),
    ...silenceOf(view, task),
  }
  return { kind: 'end-point', endpoint }
}

function closureOf(view: RecordView, { serviceLabels }: Task): Pick<OverlayEndpoint, 'copy' | 'closed'> {
  const mark = copyByLabels(view, serviceLabels)
  return mark ? { copy: serviceLabels[STACK_LABEL] ?? '', ...(!mark.AllowsOutside && { closed: true }) } : {}
}

function targetsOf({ endpoint }: Task): Pick<OverlayEndpoint, 'targets'> {
  const ports = (endpoint?.ports ?? []).filter(({ PublishMode = 'ingress' }) => PublishMode === 'ingress')
  const entries = ports.map(
    ({ PublishedPort, Protocol = 'tcp', TargetPort = 0 }) => [`${PublishedPort}/${Protocol}`, TargetPort] as const,
  )
  return entries.length > 0 ? { targets: Object.fromEntries(entries) } : {}
}

/**
 * The container's hostname: by default the first twelve digits of the container's id, which is known once the container
 * starts.
 */
function hostnameOf(task: Task, node: Node): string {
  const given = task.spec.ContainerSpec?.Hostname ?? ''
  // The clients of a service must not reach its one-off command, which has the same host name.
  if (given !== '' && task.oneOff) return ''
  if (given !== '') return expanded(given, task, node)
  const containerId = task.status.container?.ContainerID ?? ''
  return compareTaskStates(task.status.state, 'starting') >= 0 ? (task.keptHostname ?? containerId.slice(0, 12)) : ''
}

/** The host name of an external service: that of its first replica, which is on no node. */
function externalHostname({ id, spec }: Service): string {
  return expandedIn(spec.TaskTemplate?.ContainerSpec?.Hostname ?? '', {
    service: { id, name: spec.Name ?? '', labels: spec.Labels ?? {} },
    node: { id: '', hostname: '', platform: {} },
    task: { id: '', name: '', slot: '1' },
  })
}

function expanded(text: string, task: Task, node: Node): string {
  const { Hostname: hostname = '', Platform: platform = {} } = node.description
  return expandedIn(text, templateContext(task, { id: node.id, hostname, platform }))
}

/** Expands the templates in a host name or a variable. Returns '' if a template is invalid; the worker then refuses the task anyway. */
function expandedIn(text: string, context: TemplateContext): string {
  try {
    return expandText(text, context)
  } catch {
    return ''
  }
}

function serviceRecord(
  view: RecordView,
  serviceId: string,
  networkId: string,
  conceded: readonly Concession[],
  hold: ConnectionHold | undefined,
): DataPlaneRecord | undefined {
  const service = view.get('service', serviceId)
  const network = view.get('network', networkId)
  if (!service || !network || isNodeLocal(network)) return undefined
  const external = servingHost(view, service)
  const isForProxy = (hold || external) && service.httpRole === 'backend' && network.spec.Ingress
  if (!isForProxy && !networksOfService(service).includes(networkId)) return undefined
  const { spec } = service
  const aliases = attachmentsOf(service).flatMap(({ Target, Aliases = [] }) => (Target === networkId ? Aliases : []))
  const hostname = external && !network.spec.Ingress ? externalHostname(service) : ''
  const overlay: OverlayService = {
    serviceId,
    networkId,
    name: spec.Name ?? '',
    aliases: [...new Set(aliases)].filter(
      (alias) => !conceded.some((one) => one.kind === 'alias' && one.networkId === networkId && one.alias === alias),
    ),
    ...(spec.Labels?.[STACK_LABEL] && { stack: spec.Labels[STACK_LABEL] }),
    ...(copyByLabels(view, spec.Labels) && { copy: spec.Labels?.[STACK_LABEL] ?? '' }),
    virtualIps: offeredVirtualIps(service).flatMap((ip) =>
      ip.networkId === networkId ? [addressOnly(ip.address)] : [],
    ),
    ports: [],
    affinity: hasClientAffinity(spec.Labels),
    ...(hold && { hold }),
    ...(hostname && { hostname }),
    ...(external && { external, ...(isForProxy && { externalRoutes: externalRoutes(view, service) }) }),
  }
  return {
    kind: 'overlay-service',
    service: network.spec.Ingress ? withPorts(view, overlay, service, conceded) : overlay,
  }
}

function withPorts(
  view: RecordView,
  overlay: OverlayService,
  service: Service,
  conceded: readonly Concession[],
): OverlayService {
  const [known, hidden]: readonly [ListedPort[], ListedPort[]] = [[], []]
  const onHosts = new Set(heldPorts(service).flatMap((port) => (port.PublishMode === 'host' ? portKeyOf(port) : [])))
  for (const [key, { port, spec, nodes }] of ingressPortsInUse(view, service)) {
    const { Protocol: protocol = 'tcp', PublishedPort: published = 0, TargetPort: target = 0 } = port
    const concedes = (kind: 'port' | 'shared-port'): boolean =>
      conceded.some((one) => one.kind === kind && one.protocol === protocol && one.published === published)
    if (concedes('port')) continue
    const addresses = addressesOfOpenPort(spec, port)
    const open = {
      ...{ protocol, published, target, preferLocal: prefersLocal(spec.Labels, { protocol, published }) },
      ...(nodes && { nodeIds: nodes.map(({ id }) => id).sort() }),
    }
    // If the port's own node runs 0.9.0, it must see the port, although all other nodes of that version then open it too.
    const isHidden = nodes?.every(({ olderLevel = Infinity }) => olderLevel >= LEVELS.limitedPorts)
    const isShared = (service.liveSpecs !== undefined && onHosts.has(key)) || concedes('shared-port')
    const list = isHidden ? hidden : known
    list.push({ port: addresses.length === 0 ? open : { ...open, addresses }, isShared })
  }
  return { ...overlay, ...portLists(known), ...(hidden.length > 0 && { limited: portLists(hidden) }) }
}

interface ListedPort {
  readonly port: PublishedPort | AddressedPort
  readonly isShared: boolean
}

function portLists(all: readonly ListedPort[]): PortLists {
  const own = all.flatMap(({ port, isShared }) => (isShared ? [] : port))
  const portsAt = own.filter((port): port is AddressedPort => 'addresses' in port)
  const sharedPorts = all.flatMap(({ port, isShared }) => (isShared ? port : []))
  return {
    ports: own.filter((port) => !('addresses' in port)),
    ...(portsAt.length > 0 && { portsAt }),
    ...(sharedPorts.length > 0 && { sharedPorts }),
  }
}

interface PortInUse {
  readonly port: PortConfig
  /** the newest spec that publishes it */
  readonly spec: ServiceSpec
  /** undefined: it is open on every node */
  readonly nodes: readonly Node[] | undefined
}

/** Each port in ingress mode. */
function ingressPortsInUse(
  view: RecordView,
  { spec, endpoint, liveSpecs = [] }: Service,
): ReadonlyMap<string, PortInUse> {
  // Until the allocator has seen a new spec, the endpoint has the ports of the spec before, to which the new labels do not apply.
  const isAllocated = liveSpecs.length === 0 || specsEqual(spec.EndpointSpec, endpoint?.spec)
  const versions = [...liveSpecs, { spec, ports: isAllocated ? (endpoint?.ports ?? []) : [] }]
  return new Map(
    versions.flatMap((version) => {
      const nodes = portNodes(view, { ...spec, EndpointSpec: version.spec.EndpointSpec ?? {} }, version.ports)
      return version.ports
        .filter(({ PublishMode = 'ingress', PublishedPort }) => PublishMode === 'ingress' && PublishedPort)
        .map((port) => [portKeyOf(port), { port, spec: version.spec, nodes: nodes.get(port) }] as const)
    }),
  )
}
