// Derives the state of a service's rebalancing from the service's tasks: the moves in progress, and the first failure. Nothing is kept in
// memory, so that a new leader sees the same state.

import { taskSpecOf } from '../../api/mounts/database-volumes.ts'
import type { Rebalance, Service, Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { endOfWatch } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { updateSettings } from '../tasks/service-settings.ts'
import { isDown, isLive, isRunning, mayRun } from '../tasks/slots.ts'

export interface MoveUnderWay {
  /** the new task or, until the orchestrator has created it, the old one as if it were new on the target node */
  readonly task: Task
  /** the old task, which `task` replaces; undefined if it is no longer in the store */
  readonly predecessor: Task | undefined
  readonly stage: 'starting' | 'stopping' | 'watching'
}

export interface RebalanceProgress {
  readonly underWay: readonly MoveUnderWay[]
  /** why the rebalancing has to stop; undefined if it may continue */
  readonly failure: string | undefined
  /** when the next monitor period of a move ends; undefined if no move is being monitored */
  readonly nextCheckMs: number | undefined
}

export function isRebalancing(service: Service): service is Service & { readonly rebalance: Rebalance } {
  return service.rebalance?.state === 'running'
}

/**
 * Returns `stop-first` if the service has this update order, or if the old and the new task could write to the same volume or directory.
 * Host-mode ports do not matter, because the new task runs on another node.
 */
export function moveOrder(service: Service): 'start-first' | 'stop-first' {
  const shares = (taskSpecOf(service).ContainerSpec?.Mounts ?? []).some(
    (mount) => mount.Type !== 'tmpfs' && !mount.ReadOnly,
  )
  return shares || service.spec.UpdateConfig?.Order === 'stop-first' ? 'stop-first' : 'start-first'
}

/**
 * Finds the moves of a rebalancing that are in progress, and its first failure. A move counts as in progress until the old task has stopped
 * and the new task has run for the monitor period in the service's update settings.
 */
export function rebalanceProgress(
  view: StoreView,
  service: Service,
  run: Rebalance,
  time: Pick<ReconcileContext, 'nowMs' | 'stalls' | 'steadySinceMs'>,
): RebalanceProgress {
  const { monitorMs } = updateSettings(service.spec.UpdateConfig)
  const underWay: MoveUnderWay[] = []
  let failure: string | undefined
  let nextCheckMs = Number.POSITIVE_INFINITY
  for (const task of view.tasksOfService(service.id)) {
    const { leaving } = task
    const isAsked = leaving?.kind === 'rebalance' && leaving.rebalanceId === run.id && isLive(task)
    if (isAsked && view.tasksOfSlot(service.id, task.slot).filter(isLive).length === 1) {
      const planned = { ...task, nodeId: leaving.toNodeId, status: { ...task.status, state: 'new' } } as const
      underWay.push({ task: planned, predecessor: task, stage: 'starting' })
      continue
    }
    if (task.origin?.kind !== 'move' || task.origin.rebalanceId !== run.id) continue
    const { state, error } = task.status
    if (state === 'failed' || state === 'rejected' || state === 'complete') {
      failure ??= `task ${task.id} (${service.spec.Name}.${task.slot}) ${state} on its new node${error ? `: ${error}` : ''}`
    }
    if (!isLive(task) || compareTaskStates(state, 'running') > 0) continue
    if (state === 'pending' && error) failure ??= `task ${task.id} (${service.spec.Name}.${task.slot}): ${error}`
    const predecessor = view.get('task', task.origin.predecessorId ?? '')
    const add = (stage: MoveUnderWay['stage']) => underWay.push({ task, predecessor, stage })
    if (!isRunning(task)) add('starting')
    else if (predecessor && mayRun(predecessor) && !isDown(view.get('node', predecessor.nodeId))) add('stopping')
    else {
      const endMs = endOfWatch(parseTime(task.meta.updatedAt), monitorMs, time)
      if (endMs <= time.nowMs) continue
      add('watching')
      nextCheckMs = Math.min(nextCheckMs, endMs)
    }
  }
  return { underWay, failure, nextCheckMs: Number.isFinite(nextCheckMs) ? nextCheckMs : undefined }
}
