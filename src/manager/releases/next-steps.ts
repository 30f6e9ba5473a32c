// Decides which waiting steps of a release are applied now, and says for the others what they wait for.

import type { ReleaseStep } from '../../api/releases/records.ts'
import { withoutGrpcPrefix } from '../../api/validation/refusal.ts'
import { CodedError } from '../../lib/errors.ts'
import { givingWay } from '../addresses/giving-way.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { type Transaction, updateTo } from '../store/types.ts'
import { isReturning } from '../tasks/server-gap.ts'
import { afterBackup, awaitingBackup, unlessHeld } from './backup-wait.ts'
import { inState, type Observation } from './evaluate-steps.ts'
import { awaitsPort, handOverIn } from './hand-over.ts'
import { revisionsIn } from './history.ts'
import { awaitedByPreStart, preStartOf } from './pre-start.ts'
import { stepJobCreation } from './pre-start-job.ts'
import { removalOrder } from './removal-order.ts'
import { earlierMigration, runningMigration, startsMigration } from './running-migration.ts'
import { isRestoring, stepWrite } from './step-writes.ts'

/** Limits the writes in one pass, because checking a spec takes time and blocks the leader's other loops. */
const MAX_WRITES_PER_PASS = 50

export interface NextSteps {
  readonly steps: readonly ReleaseStep[]
  readonly transactions: readonly Transaction[]
  /** the services that wait for another step */
  readonly held: ReadonlySet<string>
}

export function nextSteps(
  observation: Observation,
  evaluated: readonly ReleaseStep[],
  context: ReconcileContext,
): NextSteps {
  const { view, release, services } = observation
  const transactions: Transaction[] = []
  const [held, refused] = [new Set<string>(), new Set<string>()]
  if (!evaluated.some(isWaiting)) return { steps: evaluated, transactions, held }
  const revisions = revisionsIn(view, release)
  const handOver = handOverIn(view, release, evaluated)
  const specOf = (name: string) => (isRestoring(release.cause) ? undefined : revisions.get(name)?.spec)
  const order = removalOrder(observation, evaluated, specOf, handOver, context.nowMs)
  const writes = new Map<string, Transaction>()
  const failed = evaluated.filter(({ state }) => state === 'failed')
  const starts = (step: ReleaseStep): boolean => step.runsPreStart === true || startsMigration(view, release, step)
  const earlier = evaluated.some((step) => isWaiting(step) && starts(step))
    ? earlierMigration(view, release)
    : undefined

  const judged = evaluated.map((known): ReleaseStep => {
    const step = afterBackup(known, context.nowMs)
    if (!isWaiting(step) || order.yields(step)) return step
    // A step normally does not wait for a service that the release leaves unchanged. But if that service has failed and the step's
    // `pre_start` job depends on it, hold the step back, or the job would wait until its timeout.
    const awaited = awaitedByPreStart(view, step, context.nowMs)
    const others = [...order.holders(step), ...failed.filter(({ service }) => awaited.includes(service))]
    if (others.length > 0) {
      held.add(step.service)
      return inState(step, 'waiting', waitText(others))
    }
    const current = services.get(step.service)
    const migration = runningMigration(view, release, step, current)
    if (migration) return inState(step, migration.state, migration.reason)
    const hooks = preStartOf(view, release, step, current, context.nowMs)
    // The report of the failure would call a server down that is only seconds from its return.
    if (hooks.kind === 'failed' && current && isReturning(view, current.id))
      return inState(step, 'waiting', `${hooks.reason}; waiting for the service to start again`)
    if (hooks.kind === 'waiting' || hooks.kind === 'failed')
      return {
        ...inState(step, hooks.kind, hooks.reason),
        ...hooks.ids,
        ...(hooks.kind === 'failed' && { hasFailedPreStart: true }),
      }
    const migrates = hooks.kind === 'next' || startsMigration(view, release, step)
    if (earlier && migrates) return inState(step, earlier.state, earlier.reason)
    const forBackup = migrates ? awaitingBackup(view, release, step, context.nowMs) : undefined
    if (forBackup) return forBackup
    const guard = migrates ? unlessHeld(view) : []
    const circle = handOver.circleOf(step.service)
    const givers = givingWay(
      order.viewFor(step),
      circle.flatMap((name) => revisions.get(name)?.spec ?? []),
    )
    // Old tasks keep their address until this release has replaced them. Do not wait for tasks that it will not replace.
    const serving = evaluated.filter(
      ({ service, state }) => state !== 'done' && givers.some(({ spec }) => spec.Name === service),
    )
    if (serving.length > 0) {
      held.add(step.service)
      return inState(step, 'waiting', waitText(serving))
    }
    if (transactions.length >= MAX_WRITES_PER_PASS) return step
    try {
      // Build the service's transaction even if a `pre_start` job runs first. It throws for an invalid spec, so that no job runs for such a
      // spec.
      const seen = handOver.viewFor(step.service, order.viewFor(step))
      const write = stepWrite(seen, release, step, current && handOver.giving(current), context)
      if (hooks.kind === 'next') transactions.push([...guard, ...stepJobCreation(view, hooks.run, context.nowMs)])
      else {
        writes.set(step.service, [...guard, ...write])
        if (circle.every((name) => writes.has(name)))
          transactions.push([...givers.map(updateTo), ...circle.flatMap((name) => writes.get(name)!)])
      }
      return step
    } catch (error) {
      if (!(error instanceof CodedError)) throw error
      if (!awaitsPort(view, evaluated, revisions.get(step.service)?.spec)) refused.add(step.service)
      // A deployer's route may become allowed once another step has created the server that it asks.
      const mayPassLater =
        error.details?.rule === 'route' &&
        evaluated.some((other) => other !== known && other.action === 'create' && isWaiting(other))
      return inState(
        step,
        step.action === 'remove' || (error.code === 'FORBIDDEN' && !mayPassLater) ? 'failed' : 'waiting',
        withoutGrpcPrefix(error.message),
      )
    }
  })

  const steps = judged.map((step): ReleaseStep => {
    const circle = writes.has(step.service) ? handOver.circleOf(step.service) : []
    const unready = circle.filter((name) => !writes.has(name))
    if (unready.length === 0) return step
    held.add(step.service)
    return inState(step, 'waiting', waitText(judged.filter(({ service }) => unready.includes(service))))
  })

  // A step has just failed. Run again, so that the steps which wait for it say "held back" and name it before the release ends.
  const hasNewFailure = steps.some(({ state }, at) => state === 'failed' && evaluated[at]?.state !== 'failed')
  if (hasNewFailure && transactions.length === 0 && held.size > 0) return nextSteps(observation, steps, context)

  // A step whose write was refused fails only when no other step is in progress, because another step may be about to free the port or
  // route that it needs.
  const isMoving = ({ service, state }: ReleaseStep): boolean =>
    state === 'applied' || (state === 'waiting' && !held.has(service) && !refused.has(service))
  if (steps.some(isMoving)) return { steps, transactions, held }
  const ended = steps.map((step) => (refused.has(step.service) ? inState(step, 'failed', step.reason) : step))
  return { steps: ended, transactions, held }
}

function isWaiting({ state }: ReleaseStep): boolean {
  return state === 'waiting'
}

function waitText(holders: readonly ReleaseStep[]): string {
  const failed = holders.find(({ state }) => state === 'failed')
  if (failed) return `held back, because service ${failed.service} has failed`
  return `waiting for service ${holders[0]?.service}${holders.length > 1 ? ` and ${holders.length - 1} more` : ''}`
}
