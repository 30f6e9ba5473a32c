// Applies the newest release of each stack, records what was changed without one, and keeps the history short. The keys are names of
// stacks.

import type { Release, Service, StoreObject } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import type { Change, StoreEvent, StoreView } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { holdingReads } from '../tasks/backup-hold.ts'
import { hasEnded, isDown, isLive, mayRun } from '../tasks/slots.ts'
import { applyRelease } from './apply-release.ts'
import { cleanUpRelease } from './clean-up.ts'
import { nextTransaction } from './new-release.ts'
import { outsideChanges, recordOf } from './outside-changes.ts'
import { hasCompletedLate } from './pre-start.ts'
import { StepWatches } from './step-watches.ts'
import { trimHistory } from './trim-history.ts'

/** Wait this long after the last change: `docker stack deploy` changes services one by one, and they should form one release. */
const QUIET_MS = 2_000
const MAX_UNRECORDED_MS = 30_000

interface Unrecorded {
  readonly sinceMs: number
  /** Since when no service of the stack has changed; undefined if one has changed since the last reconciliation. */
  quietSinceMs: number | undefined
}

export class ReleaseController implements Controller {
  readonly name = 'releases'
  readonly #watches = new Map<string, StepWatches>()
  readonly #unrecorded = new Map<string, Unrecorded>()

  start(view: StoreView): Iterable<string> {
    this.#watches.clear()
    this.#unrecorded.clear()
    return allStacks(view)
  }

  *affected({ old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    if (old?.kind === 'repository') {
      const reads = [...holdingReads(old), ...holdingReads(view.get('repository', old.id))]
      yield* reads.flatMap(({ heldStacks }) => heldStacks).filter((stack) => this.#watches.has(stack))
      return
    }
    if (old?.kind === 'node' && isDown(old) !== isDown(view.get('node', old.id))) {
      for (const task of view.tasksOfNode(old.id)) if (this.#watches.has(stackOf(task) ?? '')) yield stackOf(task)!
      return
    }
    const object = next ?? old
    if (object?.kind === 'stack') {
      if (this.#watches.has(object.name)) yield object.name
      return
    }
    const stack = stackOf(object)
    if (object?.kind === 'task') {
      const watches = this.#watches.get(stack ?? '')
      // A waiting step has no watch yet, but may be waiting for a migration to end. So every task that ends or is stopped counts.
      const mayFreeStep = watches !== undefined && (hasEnded(object) || !isLive(object))
      const isOfStep = object.standsFor ?? object.origin?.followsStep
      if (stack && (watches?.touch(object.serviceId) || isOfStep || mayFreeStep)) yield stack
      return
    }
    const before = stackOf(old)
    if (before && before !== stack) yield before
    if (!stack) return
    if (object?.kind === 'service') {
      this.#watches.get(stack)?.touch(object.id)
      const unrecorded = this.#unrecorded.get(stack)
      const isSameSpec = old?.kind === 'service' && next?.kind === 'service' && old.specVersion === next.specVersion
      if (unrecorded && !isSameSpec) unrecorded.quietSinceMs = undefined
    }
    yield stack
  }

  reconcile(view: StoreView, stack: string, context: ReconcileContext): Decision {
    const parts = [
      () => this.#record(view, stack, context),
      () => removeLeftovers(view, stack),
      () => this.#apply(view, stack, context),
      () => trimHistory(view, stack, context.nowMs),
      () => cleanUpRelease(view, stack, context),
    ]
    let requeueAtMs: number | undefined
    // Stop at the first part that writes, because each part must see the changes of the previous one.
    for (const part of parts) {
      const decision = part()
      if (decision.transactions.length > 0) return decision
      if (decision.requeueAtMs !== undefined) requeueAtMs = Math.min(requeueAtMs ?? Infinity, decision.requeueAtMs)
    }
    return { transactions: [], requeueAtMs }
  }

  #apply(view: StoreView, stack: string, context: ReconcileContext): Decision {
    const newest = view.releasesOf(stack).at(-1)
    // After an outside change, a failed release can no longer recover. Nor may it start what a user has stopped since.
    const mayRecover =
      newest?.state === 'failed' &&
      !this.#unrecorded.has(stack) &&
      !view.servicesOfStack(stack).some(({ stopped }) => stopped && stopped.index > newest.baseIndex)
    if (!newest || (newest.state !== 'running' && !mayRecover)) {
      this.#watches.delete(stack)
      return NOTHING
    }
    const known = this.#watches.get(stack)
    const watches = known?.releaseId === newest.id ? known : new StepWatches(newest.id)
    this.#watches.set(stack, watches)
    return applyRelease(view, newest, watches, context)
  }

  #record(view: StoreView, stack: string, context: ReconcileContext): Decision {
    const { nowMs, random } = context
    const changes = outsideChanges(view, stack)
    if (!changes) {
      this.#unrecorded.delete(stack)
      return NOTHING
    }
    const unrecorded = this.#unrecorded.get(stack) ?? { sinceMs: nowMs, quietSinceMs: nowMs }
    this.#unrecorded.set(stack, unrecorded)
    unrecorded.quietSinceMs = Math.min(nowMs, unrecorded.quietSinceMs ?? nowMs)
    const dueMs = Math.min(unrecorded.quietSinceMs + QUIET_MS, unrecorded.sinceMs + MAX_UNRECORDED_MS)
    if (dueMs > nowMs) return { transactions: [], requeueAtMs: dueMs }
    return { transactions: [nextTransaction(view, recordOf(view, stack, changes, random.id()), context)] }
  }
}

function allStacks(view: StoreView): ReadonlySet<string> {
  const objects = [...view.list('service'), ...view.list('release'), ...view.list('revision')]
  return new Set(objects.flatMap((object) => stackOf(object) || []))
}

function stackOf(object: StoreObject | undefined): string | undefined {
  if (object?.kind === 'service') return object.spec.Labels?.[STACK_LABEL]
  if (object?.kind === 'task') return object.serviceLabels[STACK_LABEL]
  return object?.kind === 'release' || object?.kind === 'revision' ? object.stack : undefined
}

// Removes the jobs of `pre_start` steps that are no longer needed. A job stays as long as its task may be running.

function removeLeftovers(view: StoreView, stack: string): Decision {
  const history = view.releasesOf(stack)
  const units = view
    .servicesOfStack(stack)
    .filter((service) => isLeftOver(view, history, service))
    .map(({ id, meta }): readonly Change[] => [
      // Check the tasks' versions, because the scheduler may be assigning a waiting task right now.
      ...view.tasksOfService(id).map(unchanged),
      { kind: 'remove', objectKind: 'service', id, expectedVersion: meta.version },
    ])
  return { transactions: packChanges(units) }
}

function isLeftOver(view: StoreView, history: readonly Release[], { id, preStartOf: job }: Service): boolean {
  if (!job) return false
  const [task] = view.tasksOfService(id)
  if (task && mayRun(task)) return false
  const at = history.findIndex((release) => release.id === job.releaseId)
  const release = history[at]
  if (!release) return true
  const step = release.steps.find(({ service }) => service === job.service)
  const goesOn = step !== undefined && (step.state === 'waiting' || hasCompletedLate(view, step))
  if (release === history.at(-1) && release.state !== 'overtaken' && goesOn) return false
  const hasFailed = task !== undefined && hasEnded(task) && !(task.status.state === 'complete' && isLive(task))
  // Keep a failed job for its logs until a user's next deployment or rollback. An automatic rollback does not remove it.
  return !hasFailed || history.slice(at + 1).some(({ cause }) => cause === 'deploy' || cause === 'rollback')
}
