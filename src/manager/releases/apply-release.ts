// Applies a release: runs its steps, stores their progress, ends it, and rolls it back if it has failed.

import { isDeepStrictEqual } from 'node:util'
import type { Release } from '../../api/objects.ts'
import type { ReleaseState, ReleaseStep } from '../../api/releases/records.ts'
import { formatDuration } from '../../lib/go-text/fmt.ts'
import { beforeCommand } from '../../lib/text/before-command.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { endOfWait, endOfWatch } from '../loop/waits.ts'
import { type StoreView, updateTo } from '../store/types.ts'
import { notingMigrations } from '../tasks/migrating-steps.ts'
import { returnBase, startAutomaticRollback } from './automatic-rollback.ts'
import { endOfBackupWait } from './backup-wait.ts'
import { stepsCutByStop } from './cut-by-stop.ts'
import { heldForData } from './data-wait.ts'
import { evaluateSteps, lateStep, notingCreation, type Observation, overtakingChange } from './evaluate-steps.ts'
import { extraTimeMs } from './extra-time.ts'
import { releasedServices, withoutRunReleases } from './history.ts'
import { overtaken } from './new-release.ts'
import { nextSteps } from './next-steps.ts'
import { partialRelease } from './partial-release.ts'
import { POLL_MS, type StepWatches } from './step-watches.ts'

/** The minimum time between two writes of a release's progress is this times its number of steps, because each write stores all steps. */
const REST_MS_PER_STEP = 1
/** Length limits for the steps' `reason` texts, so that a release fits into one transaction together with the next release. */
const REASON_CHARACTERS = { each: 1_000, all: 100_000 }

/**
 * Advances the release. A failed release continues as soon as its failed services have recovered.
 * @param release the newest release of its stack
 */
export function applyRelease(
  view: StoreView,
  release: Release,
  watches: StepWatches,
  context: ReconcileContext,
): Decision {
  const { nowMs } = context
  const held = heldForData(view, release, nowMs)
  if (held) return held === release ? NOTHING : { transactions: [[updateTo(held)]] }
  const isRunning = release.state === 'running'
  const target = release.rollsBackOnFailure
    ? returnBase(withoutRunReleases(view, view.releasesOf(release.stack)))
    : undefined
  const observation: Observation = {
    view,
    release,
    services: releasedServices(view, release.stack),
    rollsBack: target !== undefined,
  }
  const change = overtakingChange(observation, release.steps)
  if (change && !survivesOutsideChange(observation))
    return isRunning ? stored(overtaken(release, change, nowMs)) : NOTHING

  const cutSteps = stepsCutByStop(observation)
  // An automatic rollback would change services that the user wants at rest.
  if (cutSteps) return stored(ended({ ...release, steps: cutSteps, rollsBackOnFailure: false }, 'failed', nowMs))

  const evaluated = evaluateSteps(observation, watches, nowMs)
  const next = nextSteps(observation, evaluated.steps, context)
  // A new leader does not watch a server whose step is done, and no event announces the end of the wait for its port.
  const pollMs = next.steps.some(({ awaitedListener }) => awaitedListener) ? nowMs + POLL_MS : Infinity
  const nextLookMs = Math.min(evaluated.nextLookMs, endOfBackupWait(next.steps, nowMs), pollMs)
  const deadlineMs = deadlineOf(view, { ...release, steps: next.steps }, nextLookMs, context)
  const isOpen = ({ service, state }: ReleaseStep): boolean =>
    state === 'applied' || (state === 'waiting' && !next.held.has(service))
  const isLate = deadlineMs <= nowMs
  const late = `not converged after ${formatDuration(release.timeoutMs * 1e6)}`
  // At the time limit, applied steps fail. Waiting steps fail only if the release rolls back on failure, because a step that fails before
  // it is applied never resumes.
  const isCut = (step: ReleaseStep): boolean =>
    isLate && (release.rollsBackOnFailure ? isOpen(step) : step.state === 'applied')
  const cut = next.steps.map((step) => (isCut(step) ? lateStep(observation, step, late) : step))
  const noted = notingMigrations(view, { ...release, steps: cut.map((step) => notingCreation(observation, step)) })
  const steps = shortened(noted)
  const hasFailed = steps.some(({ state }) => state === 'failed')
  // Disable the release's rollback permanently, because the steps that wait for this one will fail too.
  if (release.rollsBackOnFailure && steps.some(({ mayBeMigrating }) => mayBeMigrating))
    return { transactions: [[updateTo({ ...release, steps, rollsBackOnFailure: false })]] }
  if (hasFailed && target && isRunning)
    return startAutomaticRollback(view, ended({ ...release, steps }, 'failed', nowMs), target, context)
  // Write the release too. That raises its version, so the store refuses a new release that was planned before these changes.
  if (next.transactions.length > 0 && !isLate)
    return { transactions: [...next.transactions, [updateTo({ ...release, steps })]] }

  const part = !release.asker && steps.every(isDone) ? partialRelease(view, release.stack) : undefined
  const isFailure = part !== undefined || (hasFailed && !(isRunning && steps.some(isOpen)))
  const state = isFailure ? 'failed' : steps.every(isDone) ? 'live' : 'running'
  if (change && state === 'live') return stored(overtaken({ ...release, steps }, change, nowMs))
  if (state !== release.state || isLate || (part && part !== release.reason))
    return stored(ended({ ...release, steps }, state, nowMs, part))
  const lookMs = Math.min(nextLookMs, deadlineMs)
  if (isDeepStrictEqual(steps, release.steps)) return lookAgain(lookMs)
  const dueMs = endOfWait(parseTime(release.meta.updatedAt), steps.length * REST_MS_PER_STEP, nowMs)
  return dueMs > nowMs ? lookAgain(Math.min(lookMs, dueMs)) : { transactions: [[updateTo({ ...release, steps })]] }
}

/** When the time limit ends; Infinity if it cannot end by the next look. That spares most passes a read of all tasks of the stack. */
function deadlineOf(view: StoreView, release: Release, nextLookMs: number, context: ReconcileContext): number {
  const { timeoutMs, meta } = release
  const { nowMs } = context
  const startMs = parseTime(meta.createdAt)
  const mayEnd = timeoutMs > 0 && endOfWait(startMs, timeoutMs, nowMs) <= Math.max(nowMs, nextLookMs)
  return mayEnd ? endOfWatch(startMs, timeoutMs + extraTimeMs(view, release), context) : Infinity
}

/**
 * Whether the release continues despite an outside change. That is so if the release would roll back on failure, and the change concerns
 * only services that the release does not change.
 */
function survivesOutsideChange(observation: Observation): boolean {
  const { release, services, rollsBack } = observation
  const others = release.steps.filter(({ action, service }) => action !== 'keep' || !services.has(service))
  return rollsBack && release.state === 'running' && overtakingChange(observation, others) === undefined
}

function ended(release: Release, state: ReleaseState, nowMs: number, reason = ''): Release {
  const endedAt = state === 'running' ? '' : formatTime(nowMs)
  // A release that continues after its failure or its time limit has no time limit any more.
  return { ...release, state, endedAt, reason, timeoutMs: 0 }
}

function stored(release: Release): Decision {
  const { stack, number, state, rollsBackOnFailure } = release
  const reason =
    state === 'failed' && rollsBackOnFailure ? 'the stack has no good release to return to' : release.reason
  return {
    transactions: [[updateTo({ ...release, reason })]],
    done: { message: 'release changed its state', fields: { stack, number, state } },
  }
}

function isDone({ state }: ReleaseStep): boolean {
  return state === 'done'
}

function lookAgain(atMs: number): Decision {
  return { transactions: [], requeueAtMs: atMs === Infinity ? undefined : atMs }
}

function shortened(steps: readonly ReleaseStep[]): readonly ReleaseStep[] {
  const reasons = steps.filter(({ reason }) => reason !== undefined).length
  const limit = Math.min(REASON_CHARACTERS.each, Math.floor(REASON_CHARACTERS.all / reasons))
  return steps.map((step) =>
    step.reason && step.reason.length > limit ? { ...step, reason: `${beforeCommand(step.reason, limit - 1)}…` } : step,
  )
}
