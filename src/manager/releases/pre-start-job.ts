// Builds the job that runs one `pre_start` step. The job's task resembles the service's tasks, but has no ports, routes or aliases, so that
// it gets no traffic.

import { createHash } from 'node:crypto'
import { containerLabel } from '../../api/container-labels.ts'
import { storedServiceSpec } from '../../api/defaults.ts'
import { DEPENDS_ON_LABEL, type Dependency, dependsOnText } from '../../api/depends-on.ts'
import type { PreStartStep } from '../../api/hooks/pre-start.ts'
import { stepContainer } from '../../api/hooks/step-container.ts'
import { type StandsFor, stepJobName } from '../../api/hooks/step-job.ts'
import { stepLogin } from '../../api/hooks/step-login.ts'
import type { Release, Revision, Service } from '../../api/objects.ts'
import { SETTING_PREFIX } from '../../api/settings/setting.ts'
import type { Labels, MountSpec, ServiceSpec, TaskSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import { plainVolumes } from '../rbac/plain-volumes.ts'
import { creationOf, newService, type Writer } from '../specs/service-changes.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { serviceKind } from '../tasks/service-settings.ts'
import { isLive } from '../tasks/slots.ts'
import { slotsWithData } from '../volumes/seniority.ts'
import { actingRights } from './step-writes.ts'

const ID_DIGITS = 25
/** The labels that the job keeps: those about its container and data. Other programs' labels could route traffic to it. */
const KEPT_SETTING =
  /^io\.swarmctl\.(container\.(?!privileged$|mac-address$)|docker-socket\.|pull-policy$|binds$|volumes\.wait$)/

export interface StepRun {
  readonly release: Release
  readonly revision: Revision
  readonly step: PreStartStep
  /** The stored service; undefined if the release creates it. */
  readonly current: Service | undefined
  /** The services for which the job's task waits before it starts. */
  readonly dependencies: readonly Dependency[]
}

/** The id of the job for one `pre_start` step. Every leader derives the same id, so the store refuses a second job for that step. */
export function stepJobId(releaseId: string, service: string, number: number): string {
  const hash = createHash('sha256').update(`${releaseId} ${service} ${number}`).digest('hex')
  return BigInt(`0x${hash}`).toString(36).slice(-ID_DIGITS)
}

/** @throws {CodedError} the same errors as a request to create a service */
export function stepJobCreation(view: StoreView, run: StepRun, wallMs: number): Transaction {
  const writer = { wallMs, rights: actingRights(view, run.release, wallMs) }
  return [unchanged(run.release), ...creationOf(view, stepJob(view, writer, run))]
}

function stepJob(view: StoreView, writer: Writer, run: StepRun): Service {
  const { release, revision, step, current } = run
  const { Name: service = '', TaskTemplate: task = {}, Labels: labels = {} } = revision.spec
  const id = stepJobId(release.id, service, step.number)
  const name = stepJobName(service, step.number, id)
  const spec: ServiceSpec = {
    Labels: jobLabels(run),
    TaskTemplate: jobTask(task, step, release.stack),
    Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
    EndpointSpec: { Mode: 'dnsrr' },
  }
  const standsFor: StandsFor = {
    serviceId: current?.id ?? id,
    serviceName: service,
    serviceLabels: labelsWhere(labels, (label) => !label.startsWith(SETTING_PREFIX)),
    slot: serviceKind(revision.spec) === 'replicated' ? firstReplica(view, current) : 0,
  }
  const login = stepLogin(step, task.ContainerSpec?.Image ?? '', revision.registryAuth)
  const { plainVolumes: _all, ...job } = newService(writer, id, storedServiceSpec(spec, name), login)
  return {
    ...job,
    ...plainVolumes(writer.rights, revision.spec, current),
    preStartOf: { service, releaseId: release.id, number: step.number, timeoutMs: step.timeoutMs, standsFor },
  }
}

/** The slot whose volumes the job uses: that of the replica with the oldest data, which a scale-down removes last. */
function firstReplica(view: StoreView, service: Service | undefined): number {
  if (!service) return 1
  const filled = new Set(view.tasksOfService(service.id).flatMap((task) => (isLive(task) ? task.slot : [])))
  const senior = slotsWithData(view, service)
  const [lowest] = [...filled].sort((a, b) => a - b)
  return senior.find((slot) => filled.has(slot)) ?? lowest ?? senior[0] ?? 1
}

function jobLabels({ release, revision, step, dependencies }: StepRun): Labels {
  return {
    ...labelsWhere(revision.spec.Labels ?? {}, (label) => KEPT_SETTING.test(label)),
    ...(step.isPrivileged && { [containerLabel('privileged')]: 'true' }),
    ...(dependencies.length > 0 && { [DEPENDS_ON_LABEL]: dependsOnText(dependencies) }),
    [STACK_LABEL]: release.stack,
  }
}

/**
 * The job's task spec. It reserves no resources, because the service's running task may have reserved all that the node with the data has.
 */
function jobTask(task: TaskSpec, step: PreStartStep, stack: string): TaskSpec {
  const { Hostname: _announced, Mounts, ...container } = stepContainer(task.ContainerSpec ?? {}, step)
  const { Reservations: _reserved, ...resources } = task.Resources ?? {}
  const { Constraints, Platforms } = task.Placement ?? {}
  return {
    ContainerSpec: { ...container, Labels: { [STACK_LABEL]: stack }, ...(Mounts && { Mounts: Mounts.map(jobMount) }) },
    Resources: resources,
    RestartPolicy: { Condition: 'none' },
    Placement: { ...(Constraints && { Constraints }), ...(Platforms && step.image === undefined && { Platforms }) },
    ...(task.Networks && {
      Networks: task.Networks.map(({ Aliases: _aliases, Addresses: _addresses, ...network }) => network),
    }),
    ...(task.LogDriver && { LogDriver: task.LogDriver }),
  }
}

/** A volume named after the task becomes anonymous, because nobody would ever use or remove one named after the step's task. */
function jobMount(mount: MountSpec): MountSpec {
  const { Source = '', ...anonymous } = mount
  return mount.Type === 'volume' && /\{\{.*\.Task\.(ID|Name)\b/.test(Source) ? anonymous : mount
}

function labelsWhere(labels: Labels, isKept: (label: string) => boolean): Labels {
  return Object.fromEntries(Object.entries(labels).filter(([label]) => isKept(label)))
}
