// Evaluates a step of a release by what its service's clients see (routes and 5xx responses), in addition to the task states.

import { listenWarning } from '../../api/listening.ts'
import type { Release, Service } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import type { StoreView } from '../store/types.ts'
import { isRunning } from '../tasks/slots.ts'
import { answerTallies, tallyKey } from './answer-tallies.ts'
import { allowedIncrease, errorGate } from './error-gate.ts'
import { lastGood, revisionsIn } from './history.ts'
import { routeGate } from './route-gate.ts'

export interface GateObservation {
  readonly view: StoreView
  readonly release: Release
  readonly service: Service
  /** whether the service's tasks run as its spec says */
  readonly hasConverged: boolean
  readonly nowMs: number
}

/**
 * Returns the step in its next state, or undefined if the states of the tasks alone decide it. If the result is `applied`, the caller must
 * poll, because no event announces a change. If it is `done`, its `reason` is a warning for the user.
 */
export function gatedStep(step: ReleaseStep, observation: GateObservation): ReleaseStep | undefined {
  const { view, release, service, hasConverged, nowMs } = observation
  // A step that failed for its 5xx rate stays failed: responses are not counted after the release has ended, so no recovery could be seen.
  if (step.hasTooMany5xx) return step
  const hasFailed = step.state === 'failed'
  if (hasFailed && !hasConverged) return undefined
  const { reason: _reason, taskId: _task, ...bare } = step

  const good = lastGood(view.releasesOf(release.stack))
  const before = [good && revisionsIn(view, good).get(step.service)?.spec, service.previousSpec]
  const routes = routeGate(
    view,
    service,
    before.filter((spec) => spec !== undefined),
    nowMs,
  )
  if (routes.kind !== 'passed' && hasFailed) return step
  if (routes.kind === 'failed') return { ...bare, state: 'failed', reason: routes.reason, taskId: routes.taskId }

  const allowed = allowedIncrease(view, release, step)
  const tally = answerTallies(view).get(tallyKey(release.id, step.service))
  const errors = allowed !== undefined && tally ? errorGate(tally, allowed) : undefined
  if (errors?.kind === 'failed') return { ...bare, state: 'failed', reason: errors.reason, hasTooMany5xx: true }

  if (!hasConverged) return undefined
  if (routes.kind === 'waits') return { ...bare, state: 'applied', reason: routes.reason }
  if (tally?.isCurrent === false && !hasFailed) return { ...bare, state: 'applied' }
  const silent = view.tasksOfService(service.id).find((task) => isRunning(task) && task.status.missedPorts)
  const warnings = [
    ...(silent ? [listenWarning(silent.status)] : []),
    ...(errors?.kind === 'not-judged' ? [errors.reason] : []),
    ...(allowed !== undefined && !tally ? ['5xx answers not judged: the release had failed before'] : []),
  ]
  return warnings.length > 0 ? { ...bare, state: 'done', reason: warnings.join('; ') } : undefined
}
