// Tells the tasks that stand for their slots from those that a command must not take for its result. Pure.

import { newestFirst } from '../../../api/convergence/slot-state.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'

/** The ids of the ended tasks. A slot whose last task has completed gets no other, so that one still counts. */
export function pastTasks(tasks: readonly TaskJson[]): ReadonlySet<string> {
  const last = new Set(lastTasks(tasks))
  const isPast = (task: TaskJson): boolean =>
    isTerminal(task.Status.State) && (task.Status.State !== 'complete' || !last.has(task))
  return new Set(tasks.filter(isPast).map(({ ID }) => ID))
}

/** The newest task of each slot. */
export function lastTasks(tasks: readonly TaskJson[]): readonly TaskJson[] {
  const slots = groupBy(tasks, ({ ServiceID, Slot, NodeID }) => `${ServiceID} ${Slot || NodeID}`)
  return [...slots.values()].map((slot) => slot.toSorted(newestFirst)[0]!)
}
