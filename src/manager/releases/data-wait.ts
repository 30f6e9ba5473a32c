// Makes a release of a copy wait until the copy has its source's data, so that no service starts and no migration runs before that.

import { isDeepStrictEqual } from 'node:util'
import type { Release } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { copyOf, fillText } from '../tasks/stack-copies.ts'
import { inState } from './evaluate-steps.ts'

/** The release as the copy's fill leaves it, which may be `release` itself; undefined if the release may go on. */
export function heldForData(view: StoreView, release: Release, nowMs: number): Release | undefined {
  const copy = copyOf(view, release.stack)
  if (!copy || !release.asker) return undefined
  const { ID, State, HasData } = copy.Fill
  const hasWaited = release.awaitsFill === ID
  const withSteps = (next: (step: ReleaseStep) => ReleaseStep): readonly ReleaseStep[] =>
    release.steps.map((step) => (step.state === 'done' || step.state === 'failed' ? step : next(step)))
  if (State === 'done' || (State === 'failed' && HasData && !hasWaited)) {
    if (release.awaitsFill === undefined) return undefined
    const waitedMs = Math.max(0, nowMs - parseTime(release.meta.createdAt))
    const steps = withSteps((step) => inState(step, step.state))
    return { ...release, steps, awaitsFill: undefined, timeoutMs: release.timeoutMs && release.timeoutMs + waitedMs }
  }
  if (release.state !== 'running') return release
  const reason = fillText(release.stack, copy)
  if (State === 'failed') {
    const steps = withSteps((step) => inState(step, 'failed', reason))
    return { ...release, steps, state: 'failed', endedAt: formatTime(nowMs), timeoutMs: 0, rollsBackOnFailure: false }
  }
  const next = { ...release, steps: withSteps((step) => inState(step, step.state, reason)), awaitsFill: ID }
  return isDeepStrictEqual(next, release) ? release : next
}
