// Finds the tasks that `compose start` must not take for its result. Pure.

import { newestFirst } from '../../../api/convergence/slot-state.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'

/** The ids of the ended tasks. A slot whose last task has completed gets no other, so that one still counts. */
export function pastTasks(tasks: readonly TaskJson[]): ReadonlySet<string> {
  const slots = groupBy(tasks, ({ ServiceID, Slot, NodeID }) => `${ServiceID} ${Slot || NodeID}`)
  const past = [...slots.values()].flatMap((slot) =>
    slot
      .toSorted(newestFirst)
      .filter(({ Status: { State } }, at) => isTerminal(State) && (State !== 'complete' || at > 0)),
  )
  return new Set(past.map(({ ID }) => ID))
}
