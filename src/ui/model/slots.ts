// A service's tasks by their slots, and the steps of its update.

import type { TaskJson } from '../../api/responses/docker-json.ts'
import type { UpdateStatus } from '../../api/spec.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { type Condition, taskCondition } from './conditions.ts'
import type { LogLine } from './log-reader.ts'
import type { Snapshot } from './snapshot.ts'

const TO_DO: Condition = { word: 'to do', tone: 'idle' }

export interface Slot {
  /** the slot's number; for a global service, the node's name */
  readonly name: string
  /** the slot's tasks, the newest first */
  readonly tasks: readonly TaskJson[]
}

export interface UpdateStep {
  readonly slot: string
  /** the task that the update replaces; undefined if the slot is new, or its old task is no longer in the task history */
  readonly from: TaskJson | undefined
  /** the new task; undefined until the update reaches the slot */
  readonly to: TaskJson | undefined
  readonly condition: Condition
}

export function nodeName({ nodes }: Snapshot, { NodeID = '' }: Pick<TaskJson, 'NodeID'>): string {
  return nodes.get(NodeID)?.Name ?? NodeID.slice(0, 12)
}

/** The slot name of a task that is no longer in the store. */
export function keptSlotName({ slot, nodeId }: NonNullable<LogLine['kept']>, snapshot: Snapshot): string {
  return slot === 0 ? nodeName(snapshot, { NodeID: nodeId }) : String(slot)
}

/**
 * The pause between two fetches of a service's task list. Such lists are large, because each task repeats the spec, so the page fetches at
 * most about 100 current tasks a second.
 */
export function taskListPauseMs(taskCount: number): number {
  return Math.min(taskCount * 10, 60_000)
}

export function slotsOf(tasks: readonly TaskJson[], snapshot: Snapshot): readonly Slot[] {
  const slots = new Map<string, TaskJson[]>()
  for (const task of tasks.toSorted((a, b) => createdMs(b) - createdMs(a))) {
    const name = task.Slot === undefined ? nodeName(snapshot, task) : String(task.Slot)
    slots.set(name, [...(slots.get(name) ?? []), task])
  }
  return [...slots].map(([name, all]) => ({ name, tasks: all })).sort((a, b) => compareNatural(a.name, b.name))
}

/**
 * The state to show for a task. It comes from the live snapshot, which is newer than the fetched task. Ended tasks are not in the snapshot,
 * so their own status is used.
 */
export function conditionOf({ ID, Status }: TaskJson, { tasks, nodes }: Snapshot): Condition {
  const live = tasks.get(ID)
  if (live) return taskCondition(live, nodes.get(live.NodeID))
  if (Status.Cause?.EndedByNode) return { word: 'lost', tone: 'idle' }
  if (hasFailed(Status)) return { word: Status.State, tone: 'critical' }
  return { word: Status.State === 'complete' ? 'complete' : 'stopped', tone: 'idle' }
}

/** One step for each slot that the update changes, with the slot's old and new task. */
export function updateSteps(slots: readonly Slot[], update: UpdateStatus, snapshot: Snapshot): readonly UpdateStep[] {
  const startMs = parseTime(update.StartedAt ?? '')
  const isOver = update.State === 'completed' || update.State === 'rollback_completed'
  const endMs = isOver ? parseTime(update.CompletedAt ?? '') : Infinity
  return slots.flatMap(({ name, tasks }): readonly UpdateStep[] => {
    const known = tasks.filter((task) => createdMs(task) <= endMs)
    const [newest] = known
    if (!newest) return []
    if (!isOver && snapshot.tasks.get(newest.ID)?.Outdated)
      return [{ slot: name, from: newest, to: undefined, condition: TO_DO }]
    if (createdMs(newest) < startMs) return []
    // In a rollback, the replaced task is the one that the failed update created, so it is simply the second newest.
    const from = update.State?.startsWith('rollback') ? known[1] : known.find((task) => createdMs(task) < startMs)
    const now = conditionOf(newest, snapshot)
    // The new task is prepared ahead of its turn, which comes only after the update's delay. The task list shows it as wanted already.
    const isPrepared = snapshot.tasks.get(newest.ID)?.DesiredState === 'ready'
    const isBeforeTurn = isPrepared && from?.DesiredState === 'running' && now.tone === 'busy'
    if (isBeforeTurn) return [{ slot: name, from, to: newest, condition: TO_DO }]
    const condition: Condition = isOver || now.tone === 'good' ? { word: 'done', tone: 'good' } : now
    return [{ slot: name, from, to: newest, condition }]
  })
}

function hasFailed({ State }: TaskJson['Status']): boolean {
  return State === 'failed' || State === 'rejected' || State === 'orphaned'
}

function createdMs({ CreatedAt = '' }: TaskJson): number {
  return parseTime(CreatedAt)
}
