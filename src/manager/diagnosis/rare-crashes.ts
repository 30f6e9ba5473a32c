// Reports a replica that keeps crashing, but runs too long in between for a crash loop.

import { FAILURES_IN_A_LOOP, isEndedByNode, RECOVERY_MS } from '../../api/convergence/failure-series.ts'
import { oldestFirst, placedStartMs } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { isLive, slotKey } from '../tasks/slots.ts'
import { slotName } from './why-history.ts'

const FORGET_AFTER_MS = 7 * 24 * 3_600_000

/** One line for each such replica, until its spec changes or its task has run twice as long as those that crashed. */
export function rareCrashes(view: StoreView, tasks: readonly Task[], nowMs: number): readonly string[] {
  const failed = tasks.filter(({ status }) => status.state === 'failed')
  if (failed.length < FAILURES_IN_A_LOOP) return []
  const failures = groupBy(failed, slotKey)
  const suspects = tasks.filter((task) => (failures.get(slotKey(task))?.length ?? 0) >= FAILURES_IN_A_LOOP)
  return [...groupBy(suspects, slotKey).values()].flatMap((ofSlot) => {
    const sorted = ofSlot.toSorted(oldestFirst)
    const current = sorted.at(-1)!
    const livesMs = sorted.slice(0, -1).flatMap((task, at) => {
      if (task.status.state !== 'failed' || isEndedByNode(task) || !specsEqual(task.spec, current.spec)) return []
      const endMs = parseTime(sorted[at + 1]!.meta.createdAt)
      const lifeMs = endMs - placedStartMs(task)
      return lifeMs > RECOVERY_MS && ageMs(endMs, nowMs) < FORGET_AFTER_MS ? lifeMs : []
    })
    if (livesMs.length < FAILURES_IN_A_LOOP || !isLive(current)) return []
    const longestMs = Math.max(...livesMs)
    if (nowMs - placedStartMs(current) > 2 * longestMs) return []
    return `${slotName(view, current)} keeps crashing: ${livesMs.length} times, each within ${humanDuration(longestMs).toLowerCase()} of its start`
  })
}
