// Says what an update waits for.

import { closedText } from '../../api/tasks/listening.ts'
import { goOnCommand } from '../tasks/leaving.ts'
import { mayBeMigrating, statedLimitMs } from '../tasks/may-be-migrating.ts'
import { slotKey } from '../tasks/slots.ts'
import type { Pass } from './pass.ts'
import { isUpdate } from './slot-record.ts'
import { isLate, type Obstacle } from './update-obstacle.ts'
import { unfinishedStart } from './update-outcome.ts'

/** Why the update waits; undefined if it does not, or if other slots still make progress. */
export function obstacleOf(pass: Pass): Obstacle | undefined {
  const { plan, closed, budget } = pass
  if (!closed?.isLate) return (closed || budget.isInUse ? undefined : standstill(pass)) ?? lateStart(pass)
  const { task } = closed
  const text = `the new task of ${plan.slotName(task)} ${closedText(task)}`
  return {
    kind: 'port',
    text,
    slot: slotKey(task),
    mayBeMigrating: mayBeMigrating(plan.service, task, plan.storedTasks()),
    statedMs: statedLimitMs(plan.service, task),
  }
}

function standstill({ plan, slots, budget, blocker, successors }: Pass): Obstacle | undefined {
  const members = slots.filter((slot) => budget.isMissingMember(slot))
  const member = members.find(({ state }) => state === 'unplaced')?.task
  if (member && !slots.filter(isUpdate).every((slot) => budget.hasTurn(slot))) {
    const command = goOnCommand(plan.service, members.length + 1)
    const text = `${plan.slotName(member)} has data of its own and is down, so the other replicas keep running; \`${command}\` goes on without it`
    return { kind: 'replica', text }
  }
  if (blocker) return { kind: 'new-task', text: `the new task of ${plan.slotName(blocker)} is down` }
  return successors.count > 0 ? undefined : successors.lack
}

/** Names a new task that is slow to finish its start. Clients give up on an update that shows no change and no reason. */
function lateStart({ plan, slots }: Pass): Obstacle | undefined {
  const task = slots.flatMap((slot) => unfinishedStart(plan, slot) ?? []).find((one) => isLate(plan, one))
  return task && { kind: 'listener', text: `the new task of ${plan.slotName(task)} does not listen yet` }
}
