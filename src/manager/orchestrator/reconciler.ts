// Applies the rules to the slots of a replicated or global service.

import { compareText } from '../../lib/text/compare-text.ts'
import type { Slot } from '../tasks/slots.ts'
import { leavingOf } from './moves.ts'
import { Pass } from './pass.ts'
import { RULES } from './rules.ts'
import type { ServicePlan } from './service-plan.ts'
import { isUpdate, recordOf, type SlotRecord } from './slot-record.ts'
import { noteSlot } from './task-notes.ts'
import { beginUpdate, reportUpdate } from './update.ts'

/** Almost any change in the cluster can end a wait for a turn or for room, and most changes wake no service. */
const RETRY_MS = 1_000

/** @param wanted how many slots the service should have */
export function reconcileSlots(plan: ServicePlan, occupied: readonly Slot[], wanted: number): void {
  // New tasks need the update's id, so they wait for the next pass.
  if (beginUpdate(plan, occupied)) return
  const slots = occupied.map((slot) => recordOf(plan, slot))
  const pass = new Pass(plan, slots)
  const open = new Set(
    inOrderOfTurns(
      plan,
      slots.filter((slot) => !isAtRest(slot)),
    ),
  )
  // One rule at a time, so that an earlier rule gets the turns first.
  for (const { applies, act } of RULES) {
    for (const slot of open) {
      if (plan.isFull) return
      if (!applies(slot, pass)) continue
      act(slot, pass)
      open.delete(slot)
    }
  }
  for (const slot of slots) noteSlot(pass, slot)
  if (slots.some(({ reason }) => reason)) plan.requeueAt(plan.nowMs + RETRY_MS)
  // Every change causes another pass, which sees its result.
  if (plan.isEmpty) reportUpdate(pass, wanted)
}

/** Most slots are, and no rule applies to them. */
function isAtRest({ task, state, reason, successor, attempt }: SlotRecord): boolean {
  return state === 'up' && task.desiredState === 'running' && !(reason ?? successor ?? attempt)
}

/** Moves come before the update, and tasks that are up come last. The oldest move is first, so services that share volumes agree on it. */
function inOrderOfTurns(plan: ServicePlan, slots: readonly SlotRecord[]): readonly SlotRecord[] {
  const rankOf = (slot: SlotRecord): number => 2 * Number(isUpdate(slot)) + Number(slot.state === 'up')
  const sinceOf = (slot: SlotRecord): string => leavingOf(plan, slot)?.since ?? ''
  return slots.toSorted((a, b) => rankOf(a) - rankOf(b) || compareText(sinceOf(a), sinceOf(b)))
}
