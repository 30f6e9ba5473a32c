// Decides whether a deployment creates a release. Both the plan and the deployment call this, so they always agree.

import type { Release } from '../../../api/objects.ts'
import type { DeployRequest, ReleaseAnswer } from '../../../api/releases/json.ts'
import type { ReleaseStep } from '../../../api/releases/records.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { isSameSpec } from '../../../api/specs/spec-equality.ts'
import { revisionsIn } from '../../releases/history.ts'
import { plannedSteps } from '../../releases/release-steps.ts'
import type { StoreView } from '../../store/types.ts'
import { isRefilled } from '../../tasks/stack-copies.ts'

type Options = Pick<DeployRequest, 'Prune' | 'RollbackOnFailure' | 'StartEnded' | 'FirstStartMs'>

export interface DeployOutcome {
  readonly outcome: ReleaseAnswer['Outcome']
  /** the steps of the release that the deployment needs; empty if the outcome is `unchanged` */
  readonly steps: readonly ReleaseStep[]
}

/** @param specs the wanted specs, in the form in which services store them */
export function deployOutcome(
  view: StoreView,
  stack: string,
  specs: readonly ServiceSpec[],
  options: Options,
): DeployOutcome {
  const newest = view.releasesOf(stack).at(-1)
  if (newest && leadsTo(view, newest, specs, options)) return { outcome: 'unchanged', steps: [] }
  const { steps, makesRelease } = plannedSteps(view, stack, specs, options.Prune ?? false, options.StartEnded)
  if (newest && mustEndFirst(newest, steps)) return { outcome: 'busy', steps }
  const overtakes = newest?.state === 'running' && newest.asker !== undefined
  return makesRelease || overtakes ? { outcome: 'new', steps } : { outcome: 'unchanged', steps: [] }
}

/** Whether the release is still running and will produce what the request asks for. */
function leadsTo(
  view: StoreView,
  release: Release,
  specs: readonly ServiceSpec[],
  { Prune, RollbackOnFailure, FirstStartMs }: Options,
): boolean {
  if (release.state !== 'running' || release.steps.some(({ state }) => state === 'failed')) return false
  if (isRefilled(view, release.stack)) return false
  if (!release.asker || (RollbackOnFailure && !release.rollsBackOnFailure)) return false
  if (FirstStartMs !== undefined && FirstStartMs !== release.firstStartMs) return false
  const revisions = revisionsIn(view, release)
  const stepped = new Set(release.steps.map(({ service }) => service))
  const hasSpec = (spec: ServiceSpec): boolean => {
    const revision = revisions.get(spec.Name ?? '')
    return revision !== undefined && stepped.has(spec.Name ?? '') && isSameSpec(revision.spec, spec)
  }
  return specs.every(hasSpec) && (!Prune || revisions.size === specs.length)
}

/**
 * Whether the running release must end before a release with the steps `next` may start. It must if it is still changing services that
 * `next` does not include, because the new release would cancel those changes.
 */
function mustEndFirst(
  { state, asker, steps, isDetached, rollsBackOnFailure }: Release,
  next: readonly ReleaseStep[],
): boolean {
  if (state !== 'running' || !asker) return false
  const named = new Set(next.map(({ service }) => service))
  const isAwaited = !isDetached || rollsBackOnFailure
  return steps.some(
    (step) =>
      step.action !== 'keep' &&
      !named.has(step.service) &&
      (step.state === 'waiting' || (isAwaited && step.action !== 'remove')),
  )
}
