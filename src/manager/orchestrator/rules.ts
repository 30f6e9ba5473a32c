// The rules for the slots of a service. In each pass, a slot follows the first rule that applies to it. docs/design/orchestrator.md shows
// this table, and defines its words.

import { shouldRestart } from '../tasks/restart-policy.ts'
import { awaitsNode } from '../tasks/slots.ts'
import { dismiss } from './handover.ts'
import { hasNodeOnlyWithNewVersion, takeBackSpare, versionBeforeSpare } from './other-version.ts'
import type { Pass } from './pass.ts'
import { needsRestart, restart } from './restart.ts'
import { isUpdate, mayRunOn, type SlotRecord } from './slot-record.ts'
import { startWhenDue } from './start.ts'
import { obeysRestartPolicy, stopForSuccessor, unwantedTask } from './successor.ts'

export interface Rule {
  readonly condition: string
  readonly action: string
  readonly applies: (slot: SlotRecord, pass: Pass) => boolean
  readonly act: (slot: SlotRecord, pass: Pass) => void
}

export const RULES: readonly Rule[] = [
  {
    condition: 'the slot has no use for its successor',
    action: 'drop the successor',
    applies: (slot, { plan }) => unwantedTask(plan, slot) !== undefined,
    act: (slot, { plan }) => plan.add(...dismiss(plan, unwantedTask(plan, slot)!)),
  },
  {
    condition: 'the successor has taken over, or the task has ended or lost its node before that',
    action: 'stop the task',
    applies: (slot, pass) => pass.hasTakenOver(slot) || (slot.successor !== undefined && !mayRunOn(slot)),
    act: ({ task }, { plan }) => plan.add(...dismiss(plan, task)),
  },
  {
    condition: 'the task or its successor is down or unknown',
    action: 'restart it, if its restart policy allows that',
    applies: ({ task, successor }, { plan }) => needsRestart(plan, successor ?? task),
    act: (slot, { plan }) => restart(plan, slot, slot.successor ?? slot.task),
  },
  {
    condition: 'the update is paused, and its task for a silent node is still unplaced',
    action: 'return to the old version',
    applies: (slot, { plan }) => versionBeforeSpare(plan, slot) !== undefined,
    act: (slot, { plan }) => takeBackSpare(plan, slot),
  },
  {
    condition: 'the update is paused, the old version is up nowhere, and only the new one would get a node',
    action: 'restart the task with the new version',
    applies: ({ task }, { plan }) => hasNodeOnlyWithNewVersion(plan, task),
    act: (slot, { plan }) => restart(plan, slot, slot.task),
  },
  {
    condition: 'its node cannot keep the task, and the restart policy allows no other',
    action: 'stop the task',
    applies: ({ task, tasks, reason, successor }, { plan }) =>
      obeysRestartPolicy(reason) && !successor && !shouldRestart(plan.service, task, tasks),
    act: ({ task }, { plan }) => plan.add(...dismiss(plan, task)),
  },
  {
    condition: 'the task has to move, and cannot wait',
    action: 'stop the task, whether or not its successor is ready',
    applies: (slot, { moves }) => moves.cannotWait(slot),
    act: (slot, pass) => pass.grantTurn(slot, stopForSuccessor),
  },
  {
    condition: 'the task should leave, its loss costs nothing, and the slot is ready',
    action: 'give the slot a turn, whatever the budget says',
    applies: (slot, pass) => pass.costsNothing(slot) && pass.isReady(slot),
    act: (slot, pass) => pass.grantTurn(slot),
  },
  {
    condition: 'the task should leave, the budget has a turn, the slot is ready, and no new task holds the update',
    action: 'give the slot a turn',
    applies: (slot, pass) => pass.mayHaveTurn(slot) && pass.isReady(slot),
    act: (slot, pass) => pass.grantTurn(slot),
  },
  {
    condition:
      'the task works and should leave, the order is stop-first, and the slot moves or is among the next of the update',
    action: 'prepare a successor',
    applies: (slot, pass) => pass.mayPrepare(slot),
    act: (slot, pass) => pass.prepare(slot),
  },
  {
    condition: 'the task is outdated and has no node, and it has data or no other slot wants the turn',
    action: 'give the slot a turn, but to few slots while the new version is untried',
    applies: (slot, pass) => isUpdate(slot) && awaitsNode(slot.task) && pass.mayUpdateUnplaced(slot),
    act: (slot, pass) => pass.grantTurn(slot),
  },
  {
    condition: 'the task, or a successor that starts first, has not been told to start',
    action: 'start it after the restart delay, when the stopped tasks of the slot have ended',
    applies: ({ next }) => next.desiredState === 'ready',
    act: (slot, { plan }) => startWhenDue(plan, slot, slot.next),
  },
]
