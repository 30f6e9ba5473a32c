// Reads from the services and their tasks how far each step of a release has come.

import { failedDependency, type Stage } from '../../api/convergence/service-watch.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { changeSince, differenceOf } from '../../api/revisions/difference.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { isFailingToStart } from '../placement/failed-dependency.ts'
import type { StoreView } from '../store/types.ts'
import { awaitedStep, isAwayForStep } from '../tasks/server-gap.ts'
import { hasEnded, isRunning, newest } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import { gatedStep } from './gated-step.ts'
import { handOverIn } from './hand-over.ts'
import { hasRolledBackItself, revisionsIn } from './history.ts'
import { awaitedListener, type LateListener, lateListenerText } from './late-listener.ts'
import { isMoveOverdue, movingOut } from './moving-out.ts'
import { hasCompletedLate } from './pre-start.ts'
import { recheck } from './recheck.ts'
import { migrationStage } from './running-migration.ts'
import { holdersIn } from './step-order.ts'
import { POLL_MS, type StepWatches } from './step-watches.ts'
import { isRestoring } from './step-writes.ts'

export interface Observation {
  readonly view: StoreView
  readonly release: Release
  /** the stack's services, by name */
  readonly services: ReadonlyMap<string, Service>
  /** whether a failure rolls the release back */
  readonly rollsBack: boolean
}

export interface EvaluatedSteps {
  readonly steps: readonly ReleaseStep[]
  /** When to evaluate the steps again; Infinity if only an event of the store can change the result. */
  readonly nextLookMs: number
}

/** Describes the outside change that keeps the release from becoming live, such as "an update of service x"; undefined if none. */
export function overtakingChange(
  { view, release, services }: Observation,
  steps: readonly ReleaseStep[],
): string | undefined {
  const revisions = revisionsIn(view, release)
  for (const step of steps) {
    const [service, revision] = [services.get(step.service), revisions.get(step.service)]
    if (!revision) continue
    if (!service && (step.action !== 'create' || step.state === 'applied' || step.state === 'done'))
      return `the removal of service ${step.service}`
    if (!service || hasRolledBackItself(service)) continue
    // An outside change counts for a waiting step too, because applying the step would undo that change.
    const change = isApplied(release, step, service) ? differenceOf(service, revision) : changeSince(release, service)
    if (change === 'other') return `an update of service ${step.service}`
  }
  return undefined
}

export function evaluateSteps(observation: Observation, watches: StepWatches, nowMs: number): EvaluatedSteps {
  const { view, release, services } = observation
  const isAwaited = new Map(
    release.steps.map(({ service, state }) => [service, state === 'waiting' || state === 'applied']),
  )
  const failed = failedOrHeldBack(observation)
  const look = watches.at(view, release, isAwaited, nowMs)
  let nextLookMs = Infinity
  const steps = release.steps.map((step): ReleaseStep => {
    const service = services.get(step.service)
    // A server whose step is done may stop later, and the release must see it return.
    if (step.state === 'done' && !(release.asker && isAwayForStep(view, step.service))) return step
    if (step.action === 'remove') return service ? step : inState(step, 'done')
    if (!service || !isApplied(release, step, service))
      return hasCompletedLate(view, step) ? inState(step, 'waiting') : step
    if (service.stopped) return stoppedStep(step, service)
    const awaited = step.state === 'failed' ? undefined : awaitedStep(view, service.id)
    if (awaited) {
      nextLookMs = Math.min(nextLookMs, nowMs + POLL_MS)
      return inState(step, 'applied', `stopped until the step ${awaited.serviceName} has ended`)
    }
    const move = movingOut(view, service)
    if (move) {
      if (step.state === 'failed') return step
      nextLookMs = Math.min(nextLookMs, nowMs + POLL_MS)
      return inState(step, isMoveOverdue(view, release, service, nowMs) ? 'failed' : 'applied', move)
    }
    if (step.recheckedAt) {
      const next = recheckedStep(observation, step, service, nowMs)
      // A task can outlast its trial without an event.
      if (next.state === 'applied' || view.tasksOfService(service.id).some(isRunning))
        nextLookMs = Math.min(nextLookMs, nowMs + POLL_MS)
      return next
    }
    const { stage: seen, nextLookMs: atMs } = look(step, service)
    const stage = migrationStage(view, release, step, service, seen, nowMs)
    const hasConverged = stage.kind === 'converged'
    const gated = stage.kind === 'failed' ? undefined : gatedStep(step, { view, release, service, hasConverged, nowMs })
    if (gated?.state === 'applied' || (gated && atMs <= nowMs)) nextLookMs = Math.min(nextLookMs, atMs)
    if (gated) return gated
    if (stage.kind === 'converged') return inState(step, 'done')
    // A failed step stays failed until its service has recovered.
    if (step.state !== 'failed' || stage.kind === 'verifying' || atMs <= nowMs) nextLookMs = Math.min(nextLookMs, atMs)
    if (step.state === 'failed') return step
    const mayRecover = stage.kind !== 'failed' || stage.isCrashLoop
    const listener = mayRecover ? listenerFor(observation, service, nowMs) : undefined
    if (listener) return awaiting(step, listener)
    const mayBeMigrating = stage.kind === 'failed' && stage.mayBeMigrating
    const reason =
      failureOf(stage, failed, observation.rollsBack && !mayBeMigrating) ?? earlyFailureOf(observation, step, stage)
    if (reason === undefined) return inState(step, 'applied')
    if (mayBeMigrating) return { ...inState(step, 'failed', reason), mayBeMigrating }
    const task =
      newest(view.tasksOfService(service.id).filter(isInTrouble)) ??
      newest(view.tasksOfService(service.id).filter(({ status }) => status.state === 'complete'))
    const isOfRelease =
      task !== undefined && (step.action === 'keep' || !release.asker || task.specVersion > release.baseIndex)
    if (!isOfRelease) return inState(step, 'failed', reason)
    // Docker's text for a paused update names only the task, and says nothing about its error.
    const error = withCause(task.status.error, task.status.cause, 'without-output')
    const cause = isPaused(service.updateStatus?.State) ? error.replaceAll('\n', ' ') : ''
    return { ...inState(step, 'failed', cause ? `${reason} - ${cause}` : reason), taskId: task.id }
  })
  // Removals come last, and must wait for the second look too.
  if (!release.asker || steps.some(({ action, state }) => action !== 'remove' && state !== 'done'))
    return { steps, nextLookMs }
  const rechecked = steps.map((step, at): ReleaseStep => {
    const service = services.get(step.service)
    const isChanged = step.action === 'create' || step.action === 'update'
    const wasDone = release.steps[at]?.state === 'done'
    return service && !service.stopped && isChanged && wasDone ? recheckedStep(observation, step, service, nowMs) : step
  })
  return { steps: rechecked, nextLookMs }
}

/** A stopped service shows nothing about its spec. So its step neither waits nor recovers. */
function stoppedStep(step: ReleaseStep, { updateStatus }: Service): ReleaseStep {
  if (step.state === 'failed') return step
  const isOpen = step.action !== 'keep' && isPaused(updateStatus?.State)
  return isOpen ? inState(step, 'failed', updateStatus?.Message) : inState(step, 'done')
}

/** Nobody waits for an optional service. */
function listenerFor(
  { view, release, rollsBack }: Observation,
  service: Service,
  nowMs: number,
): LateListener | undefined {
  const mayWait = !rollsBack && !release.optional?.includes(service.spec.Name ?? '')
  return mayWait ? awaitedListener(view, service, nowMs) : undefined
}

function awaiting(step: ReleaseStep, listener: LateListener): ReleaseStep {
  return { ...inState(step, 'applied', lateListenerText(listener)), awaitedListener: listener.name }
}

/** The step after another look at its service, which had converged. */
function recheckedStep(observation: Observation, step: ReleaseStep, service: Service, nowMs: number): ReleaseStep {
  const { view, release, rollsBack } = observation
  const { recheckedAt = formatTime(nowMs) } = step
  const { crashingSince, keepsCrashing: _crashing, ...recovered } = step
  const listener = listenerFor(observation, service, nowMs)
  const trial = { sinceMs: parseTime(recheckedAt), crashingSince, release, rollsBack, isExcused: !!listener, nowMs }
  const stage = recheck(view, service, trial)
  if (stage.kind === 'converged') {
    if (step.state === 'done') return step
    // The step has passed its gates before, and only needs their warnings again.
    const done = inState(recovered, 'done')
    const gated = gatedStep(done, { view, release, service, hasConverged: true, nowMs })
    return gated?.state === 'done' ? gated : done
  }
  if (step.state === 'failed') return step
  if (stage.kind === 'open')
    return {
      ...(listener ? awaiting(step, listener) : inState(step, 'applied', stage.reason)),
      recheckedAt,
      crashingSince: stage.crashingSince,
      ...(stage.isCrashing && { keepsCrashing: true }),
    }
  const task = newest(view.tasksOfService(service.id).filter(hasEnded))
  return { ...inState(step, 'failed', stage.reason), recheckedAt, ...(task && { taskId: task.id }) }
}

/** Marks a step as failed by the time limit. It names a task that has crashed or fails its health check, so that swarmctl can show why. */
export function lateStep({ view, services }: Observation, step: ReleaseStep, reason: string): ReleaseStep {
  const service = step.state === 'applied' ? services.get(step.service) : undefined
  const task =
    service && newest(view.tasksOfService(service.id).filter(step.recheckedAt ? isInTrouble : failsItsFirstCheck))
  const move = service && movingOut(view, service)
  return {
    ...inState(step, 'failed', move ? `${reason}: ${move}` : reason),
    timedOut: true,
    ...(task && { taskId: task.id }),
  }
}

/** The state `failed` does not tell whether the step has created its service, so note that while the service exists. */
export function notingCreation({ services }: Observation, step: ReleaseStep): ReleaseStep {
  const hasCreated = step.action === 'create' && step.state === 'failed' && services.has(step.service)
  return hasCreated ? { ...step, hasCreated } : step
}

export function inState(
  {
    reason: _reason,
    taskId: _task,
    timedOut: _timedOut,
    mayBeMigrating: _migrating,
    hasFailedPreStart: _preStart,
    awaitedListener: _listener,
    ...step
  }: ReleaseStep,
  state: ReleaseStep['state'],
  reason?: string,
): ReleaseStep {
  return { ...step, state, ...(reason && { reason }) }
}

/**
 * The names of the services whose steps have failed or wait for a failed step. A step whose tasks wait for one of these services must fail
 * too, or the release would never end.
 */
function failedOrHeldBack({ view, release }: Observation): ReadonlySet<string> {
  const lost = new Set(release.steps.filter(({ state }) => state === 'failed').map(({ service }) => service))
  if (lost.size === 0 || isRestoring(release.cause)) return lost
  const revisions = revisionsIn(view, release)
  const holders = holdersIn(
    view,
    release.steps,
    (name) => revisions.get(name)?.spec,
    handOverIn(view, release, release.steps),
  )
  for (let known = 0; known < lost.size; ) {
    known = lost.size
    for (const step of release.steps)
      if (step.state === 'waiting' && holders(step).some(({ service }) => lost.has(service))) lost.add(step.service)
  }
  return lost
}

function isInTrouble(task: Task): boolean {
  return (hasEnded(task) && task.status.error !== '') || failsItsFirstCheck(task)
}

function failsItsFirstCheck({ status }: Task): boolean {
  return status.state === 'starting' && status.cause !== undefined
}

/**
 * Whether the step has given the service its spec. This reads the service's `releaseId`, which is written together with the spec, and not
 * the step's state, which is written later.
 */
function isApplied({ id, asker }: Release, { action }: ReleaseStep, { releaseId }: Service): boolean {
  return action === 'keep' || !asker || releaseId === id
}

/** The command does not wait for an optional dependency to recover. The release still goes on if it does. */
function earlyFailureOf({ view, release }: Observation, { service }: ReleaseStep, stage: Stage): string | undefined {
  if (stage.kind !== 'coming' || !release.optional?.includes(service) || !isFailingToStart(view, service))
    return undefined
  return `it has failed to start${stage.why && `: ${stage.why}`}`
}

function failureOf(stage: Stage, failed: ReadonlySet<string>, rollsBack: boolean): string | undefined {
  if (stage.kind === 'failed') return stage.next && !rollsBack ? `${stage.reason}. ${stage.next}` : stage.reason
  return failedDependency(stage, failed)
}
