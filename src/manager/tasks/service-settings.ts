// Reads a service's settings from its spec and fills in Docker Swarm's defaults, because specs are stored as the user sent them.

import type { Service, Task } from '../../api/objects.ts'
import type { ServiceSpec, TaskSpec, UpdateConfig } from '../../api/spec.ts'
import { DEFAULT_STOP_GRACE_NS } from '../../api/validation/defaults.ts'
import type { StoreView } from '../store/types.ts'

const NANOS_PER_MS = 1_000_000

const DEFAULT_MONITOR_MS = 5_000
export const DEFAULT_TASK_HISTORY = 5

export type ServiceKind = 'replicated' | 'global' | 'replicated-job' | 'global-job'

export function serviceKind({ Mode }: ServiceSpec): ServiceKind {
  if (Mode?.ReplicatedJob) return 'replicated-job'
  if (Mode?.GlobalJob) return 'global-job'
  return Mode?.Global ? 'global' : 'replicated'
}

export function isGlobal(spec: ServiceSpec): boolean {
  const kind = serviceKind(spec)
  return kind === 'global' || kind === 'global-job'
}

export function isJob(spec: ServiceSpec): boolean {
  const kind = serviceKind(spec)
  return kind === 'replicated-job' || kind === 'global-job'
}

/** Whether the service runs to completion: by its mode, or because it has a schedule. */
export function isJobService({ spec, schedule }: Service): boolean {
  return isJob(spec) || schedule !== undefined
}

export function replicas({ Mode }: ServiceSpec): number {
  return Mode?.Replicated?.Replicas ?? 1
}

export function imageOf(spec: ServiceSpec | undefined): string {
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? ''
}

export interface JobSize {
  readonly maxConcurrent: number
  readonly totalCompletions: number
}

export function jobSize({ Mode }: ServiceSpec): JobSize {
  const { MaxConcurrent = 1, TotalCompletions } = Mode?.ReplicatedJob ?? {}
  return { maxConcurrent: MaxConcurrent, totalCompletions: TotalCompletions ?? MaxConcurrent }
}

/** Whether the spec asks for 0 replicas, or for 0 completions of a job. */
export function hasZeroReplicas(spec: ServiceSpec): boolean {
  return !isGlobal(spec) && (isJob(spec) ? jobSize(spec).totalCompletions : replicas(spec)) === 0
}

/** The time a container has to stop after its stop signal. */
export function stopGraceMs(spec: TaskSpec): number {
  return milliseconds(spec.ContainerSpec?.StopGracePeriod, DEFAULT_STOP_GRACE_NS / NANOS_PER_MS)
}

export interface UpdateSettings {
  /** How many slots are updated at a time; Infinity for all at once. */
  readonly parallelism: number
  readonly delayMs: number
  readonly failureAction: 'pause' | 'continue' | 'rollback'
  readonly monitorMs: number
  readonly maxFailureRatio: number
  readonly order: 'stop-first' | 'start-first'
}

/**
 * If there is no config, one slot is updated at a time. In a given config, a missing parallelism means 0, which updates all slots at once.
 */
export function updateSettings(config: UpdateConfig | undefined | null): UpdateSettings {
  const { Parallelism = 0, Delay, FailureAction, Monitor, MaxFailureRatio = 0, Order } = config ?? { Parallelism: 1 }
  return {
    parallelism: Parallelism > 0 ? Parallelism : Number.POSITIVE_INFINITY,
    delayMs: milliseconds(Delay, 0),
    failureAction: FailureAction || 'pause',
    monitorMs: milliseconds(Monitor, DEFAULT_MONITOR_MS),
    maxFailureRatio: MaxFailureRatio,
    order: Order || 'stop-first',
  }
}

export function isRollingBack(service: Service): boolean {
  return service.updateStatus?.State === 'rollback_started'
}

export function currentUpdateSettings(service: Service): UpdateSettings {
  return updateSettings(isRollingBack(service) ? service.spec.RollbackConfig : service.spec.UpdateConfig)
}

function milliseconds(nanos: number | undefined | null, absentMs: number): number {
  return nanos === undefined || nanos === null ? absentMs : nanos / NANOS_PER_MS
}

export function isOfGlobalService(view: StoreView, { serviceId }: Task): boolean {
  const service = view.get('service', serviceId)
  return service !== undefined && isGlobal(service.spec)
}
