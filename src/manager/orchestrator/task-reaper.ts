// Removes two kinds of tasks from the store: tasks that are marked for removal and have ended or were never assigned to a node, and the
// oldest ended tasks of a slot beyond the history limit. Each of the controller's keys identifies a slot.

import { isAttachment, occupiesNode } from '../../api/object-facts.ts'
import type { Cluster, Service, Task } from '../../api/objects.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { compareTaskStates } from '../../api/spec.ts'
import type { Controller, Decision, ReconcileContext } from '../loop/controller.ts'
import { keepsRoom, mayKeepRoom } from '../placement/kept-room.ts'
import type { Change, StoreEvent, StoreView } from '../store/types.ts'
import { keptIterations } from '../tasks/job-runs.ts'
import { attemptsOf } from '../tasks/restart-policy.ts'
import { DEFAULT_TASK_HISTORY, isJob, serviceKind } from '../tasks/service-settings.ts'
import { hasEnded, isLive, isOlder, isStarting, newest } from '../tasks/slots.ts'
import { awaitsStart } from '../tasks/stopped-service.ts'
import { isPaused } from '../tasks/update-run.ts'
import { lastTaskOf } from './kept-version.ts'

/** The most tasks that one pass removes. It is the limit of changes in a transaction. */
const MAX_REMOVALS_PER_PASS = 200

interface SlotKey {
  readonly serviceId: string
  readonly slot: number
  readonly nodeId: string
}

function slotKeyText(task: Task): string {
  return `${task.serviceId}/${task.slot}/${task.slot > 0 ? '' : task.nodeId}`
}

function parseKey(key: string): SlotKey {
  const [serviceId = '', slot = '', nodeId = ''] = key.split('/')
  return { serviceId, slot: Number(slot), nodeId }
}

function tasksOf(view: StoreView, { serviceId, slot, nodeId }: SlotKey): readonly Task[] {
  const service = view.get('service', serviceId)
  // In a replicated job, 0 is the number of the first slot. In all other services, 0 means that the task's node is its slot.
  if (slot > 0 || (service && serviceKind(service.spec) === 'replicated-job')) return view.tasksOfSlot(serviceId, slot)
  const tasks = nodeId ? view.tasksOfNode(nodeId) : view.tasksOfSlot(serviceId, 0)
  return tasks.filter((task) => task.serviceId === serviceId && task.slot === 0 && task.nodeId === nodeId)
}

export class TaskReaper implements Controller {
  readonly name = 'task reaper';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const [at, task] of view.list('task').entries()) {
      if (hasEnded(task) || task.desiredState === 'remove') yield slotKeyText(task)
      else if (at % 100 === 0) yield undefined
    }
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    const { old, new: next } = event
    if (next?.kind === 'task') {
      // A new task may push its slot over the history limit, unless it is the slot's first task.
      const mayAddHistory =
        old?.kind !== 'task'
          ? view.tasksOfSlot(next.serviceId, next.slot).length !== 1
          : (hasEnded(next) && !hasEnded(old)) || (occupiesNode(next) && !occupiesNode(old) && mayKeepRoom(next))
      const hasReturned = old?.kind === 'task' && isStarting(old) && !isStarting(next) && followsStop(view, next)
      if (mayAddHistory || hasReturned || isReapable(next)) yield slotKeyText(next)
    } else if (next?.kind === 'cluster' && old?.kind === 'cluster' && historyOf(next) !== historyOf(old)) {
      for (const task of view.list('task')) if (hasEnded(task)) yield slotKeyText(task)
    }
  }

  reconcile(view: StoreView, key: string, { nowMs }: ReconcileContext): Decision {
    const slot = parseKey(key)
    const tasks = tasksOf(view, slot)
    const removed = tasks.filter(isReapable)
    const kept = tasks.filter((task) => !isReapable(task))
    const excess = excessOf(kept, view.get('service', slot.serviceId), view.cluster())
    const superfluous = [...removed, ...excess.filter((task) => !keepsRoom(view, task))]
    const changes = superfluous
      .slice(0, MAX_REMOVALS_PER_PASS)
      .map(({ id, meta }): Change => ({ kind: 'remove', objectKind: 'task', id, expectedVersion: meta.version }))
    return {
      transactions: changes.length > 0 ? [changes] : [],
      requeueAtMs: superfluous.length > MAX_REMOVALS_PER_PASS ? nowMs : undefined,
    }
  }
}

/**
 * Whether the task is marked for removal and no worker runs it. Tasks that represent attachments of plain containers are removed as soon as
 * they have ended, because they need no history.
 */
function isReapable(task: Task): boolean {
  if (isAttachment(task) && hasEnded(task)) return true
  return task.desiredState === 'remove' && (hasEnded(task) || neverAssigned(task))
}

function neverAssigned(task: Task): boolean {
  return compareTaskStates(task.status.state, 'assigned') < 0
}

function historyOf(cluster: Cluster | undefined): number {
  return cluster?.spec.Orchestration?.TaskHistoryRetentionLimit ?? DEFAULT_TASK_HISTORY
}

/** Returns the slot's oldest ended tasks beyond the history limit. With a negative limit, all tasks are kept. */
function excessOf(tasks: readonly Task[], service: Service | undefined, cluster: Cluster | undefined): readonly Task[] {
  if (!service) return []
  const { maxAttempts } = restartSettings(service.spec.TaskTemplate ?? {})
  const limit = maxAttempts > 0 ? maxAttempts + 1 : historyOf(cluster)
  if (limit < 0 || tasks.length <= limit) return []
  // During a pause, the task that the slot had last decides the version of the next one, even if failed attempts are newer.
  const needed = [
    newest(tasks),
    markOfStop(tasks),
    ...(isPaused(service.updateStatus?.State) ? [...tasks.filter(isLive), lastTaskOf(tasks)] : []),
  ]
  const kept = keptIterations(service)
  const dead = tasks.filter(
    (task) => !needed.includes(task) && isHistory(task) && !isResult(task, service) && !kept.has(task.jobIteration),
  )
  // The restart policy counts earlier attempts by the tasks in the store, so these stay, however many drains and reboots have followed.
  const attempts = maxAttempts > 0 ? oldestFirst(attemptsOf(service, newest(tasks)!, tasks)).slice(-maxAttempts) : []
  return oldestFirst(dead)
    .slice(0, tasks.length - limit)
    .filter((task) => !attempts.includes(task))
}

function oldestFirst(tasks: readonly Task[]): readonly Task[] {
  return tasks.toSorted((a, b) => (isOlder(a, b) ? -1 : 1))
}

/** After `compose start`, the order of the services rests on the task that the stop has ended: until the next one runs, or a step has ended. */
function markOfStop(tasks: readonly Task[]): Task | undefined {
  const last = newest(tasks)!
  const isReturning = isStarting(last) || (last.serverStep !== undefined && !hasEnded(last))
  return isReturning ? newest(tasks.filter(awaitsStart)) : undefined
}

function followsStop(view: StoreView, task: Task): boolean {
  return tasksOf(view, task).some(awaitsStart)
}

function isHistory(task: Task): boolean {
  return hasEnded(task) || (neverAssigned(task) && compareTaskStates(task.desiredState, 'complete') > 0)
}

/**
 * Whether the task is a completed task of a job's current iteration. Such tasks stay in the store, because they count towards the job's
 * completion.
 */
function isResult(task: Task, service: Service): boolean {
  return (
    isJob(service.spec) &&
    task.status.state === 'complete' &&
    (task.jobIteration ?? 0) === (service.jobStatus?.iteration ?? 0)
  )
}
