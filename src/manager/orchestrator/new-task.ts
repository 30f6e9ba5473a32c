// Creates tasks from a service's current spec.

import { standInOf } from '../../api/hooks/step-job.ts'
import { taskSpecOf } from '../../api/mounts/database-volumes.ts'
import { hasSocketRole } from '../../api/mounts/socket-checks.ts'
import type { Cluster, Service, Task, TaskOrigin, Turn } from '../../api/objects.ts'
import type { TaskState } from '../../api/spec.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { awaitsAllocator, PENDING_MESSAGE } from '../addresses/awaits-allocator.ts'
import { isJob } from '../tasks/service-settings.ts'

const MAX_DETAIL = 200

export interface NewTask {
  readonly id: string
  /** The store's current index, which orders tasks by creation. undefined for a task that is only used in a dry run. */
  readonly index?: number
  readonly slot: number
  /** the node on which a global service needs the task; empty if the scheduler chooses the node */
  readonly nodeId: string
  readonly desiredState: TaskState
  readonly origin: TaskOrigin
  /** earliest start of the task (RFC 3339); empty: at once */
  readonly startAfter?: string
  /** how many of the slot's previous tasks have failed in a row */
  readonly failures?: number
  /** True if the slot's old task keeps running until this one is prepared. */
  readonly followsPredecessor?: boolean
  readonly turn?: Turn | undefined
  readonly turnAt?: string | undefined
}

export function newTask(service: Service, cluster: Cluster | undefined, request: NewTask, nowMs: number): Task {
  const { spec } = service
  const { id, slot, nodeId, desiredState, origin, startAfter = '', failures = 0 } = request
  const time = formatTime(nowMs)
  const template = taskSpecOf(service, slot)
  const logDriver = template.LogDriver ?? cluster?.spec.TaskDefaults?.LogDriver
  const detail = origin.detail?.slice(0, MAX_DETAIL)
  const standsFor = standInOf(service)
  const [state, message] = awaitsAllocator(service)
    ? (['new', 'created'] as const)
    : (['pending', PENDING_MESSAGE] as const)
  return {
    kind: 'task',
    id,
    meta: { version: 0, createdAt: time, updatedAt: time },
    ...(request.index !== undefined && { createdIndex: request.index }),
    spec: template,
    specVersion: service.specVersion,
    serviceId: service.id,
    serviceName: spec.Name ?? '',
    serviceLabels: spec.Labels ?? {},
    slot,
    nodeId,
    desiredState,
    status: { state, timestamp: time, message, error: '', container: undefined, ports: [] },
    statusVersion: 0,
    endpoint: { spec: spec.EndpointSpec ?? {}, ports: [], virtualIps: [] },
    attachments: [],
    genericResources: [],
    jobIteration: isJob(spec) ? (service.jobStatus?.iteration ?? 0) : undefined,
    startAfter,
    origin: detail === undefined ? origin : { ...origin, detail },
    ...(failures > 0 ? { failures } : {}),
    ...(request.followsPredecessor && { followsPredecessor: true }),
    ...(request.turn && { turn: request.turn }),
    ...(request.turnAt && { turnAt: request.turnAt }),
    ...(service.httpRole && { httpRole: service.httpRole }),
    ...(standsFor && { standsFor }),
    ...(service.oneOff && { oneOff: service.oneOff.task }),
    ...(service.plainVolumes && { plainVolumes: service.plainVolumes }),
    ...(hasSocketRole(spec.Labels) && { hasRoleSocket: true }),
    ...(logDriver ? { logDriver } : {}),
  }
}
