// Decides to what a failed release returns: to the last good one, with the scale that people or an autoscaler have chosen since.

import type { Release, Revision } from '../../api/objects.ts'
import type { ServiceMode } from '../../api/spec.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import type { Decision, ReconcileContext } from '../loop/controller.ts'
import type { StoreView } from '../store/types.ts'
import { releasedServices, revisionsIn } from './history.ts'
import { type Draft, nextTransaction } from './new-release.ts'
import { restoringSteps } from './release-steps.ts'

/** One transaction ends the failed release and stores the next one. */
export function takeBack(view: StoreView, failed: Release, target: Release, context: ReconcileContext): Decision {
  const { stack, number, user, asker, isDetached } = failed
  const revisions = withChosenScale(view, failed, target)
  const draft: Draft = {
    id: context.random.id(),
    stack,
    cause: 'take-back',
    restores: target.number,
    user,
    ...(asker && { asker }),
    isDetached,
    steps: restoringSteps(view, stack, revisions),
    contents: [...revisions.values()],
  }
  return {
    transactions: [nextTransaction(view, draft, context, failed)],
    done: { message: 'release is taken back', fields: { stack, number, to: target.number } },
  }
}

/** A scale is no good release before its tasks run, but it was chosen for the load, which the failure has not changed. */
function withChosenScale(view: StoreView, failed: Release, target: Release): ReadonlyMap<string, Revision> {
  const services = releasedServices(view, failed.stack)
  const byHand = view
    .releasesOf(failed.stack)
    .findLast(({ number, cause }) => number > target.number && (cause === 'scale' || cause === 'change'))
  const [asked, recorded] = [revisionsIn(view, failed), byHand && revisionsIn(view, byHand)]
  const chosen = (name: string): ServiceMode | undefined => {
    const service = services.get(name)
    const isScaled =
      service && service.specVersion > failed.baseIndex && !specsEqual(service.spec.Mode, asked.get(name)?.spec.Mode)
    return (isScaled ? service : recorded?.get(name))?.spec.Mode
  }
  return new Map(
    [...revisionsIn(view, target)].map(([name, revision]) => {
      const Mode = chosen(name)
      const isOther = Mode?.Replicated && revision.spec.Mode?.Replicated && !specsEqual(Mode, revision.spec.Mode)
      return [name, isOther ? { ...revision, spec: { ...revision.spec, Mode } } : revision]
    }),
  )
}
