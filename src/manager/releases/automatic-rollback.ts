// Rolls back a failed release. It changes only the release's services, and keeps a scale that a user or an autoscaler has chosen.

import type { Release, Revision } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { Decision, ReconcileContext } from '../loop/controller.ts'
import { isSameVersion } from '../rbac/update-of.ts'
import type { StoreView } from '../store/types.ts'
import { differenceOf, hasRolledBackItself, releasedServices, revisionsIn } from './history.ts'
import { type Draft, nextTransaction } from './new-release.ts'
import { restoringSteps } from './release-steps.ts'
import { returnPoint, withScale } from './return-point.ts'

const MAX_NAMED = 3

/**
 * One transaction ends the failed release and stores the next one.
 * @param base the release to return to, from `returnBase`
 */
export function startAutomaticRollback(
  view: StoreView,
  failed: Release,
  base: Release,
  context: ReconcileContext,
): Decision {
  const { stack, number, user, asker, isDetached } = failed
  const named = new Set(failed.steps.flatMap((step) => (isHotfixed(view, failed, step) ? [] : step.service)))
  const revisions = new Map([...returnPoints(view, failed, base)].filter(([name]) => named.has(name)))
  const others = [...releasedServices(view, stack)].flatMap(([name, service]) => (named.has(name) ? [] : [service]))
  const contents = [...revisions.values(), ...others]
  const newer = contents.filter(({ spec }) => {
    const old = revisionsIn(view, base).get(spec.Name ?? '')
    return !old || !isSameVersion(old.spec, spec)
  })
  const kept = newer.map(({ spec }) => spec.Name ?? '')
  const draft: Draft = {
    id: context.random.id(),
    stack,
    cause: 'take-back',
    restores: base.number,
    ...(kept.length > 0 && { message: `keeps later changes of ${someOf(kept, MAX_NAMED)}` }),
    user,
    ...(asker && { asker }),
    isDetached,
    steps: restoringSteps(view, stack, revisions).filter(({ service }) => named.has(service)),
    contents,
  }
  return {
    transactions: [nextTransaction(view, draft, context, failed)],
    done: { message: 'release is taken back', fields: { stack, number, to: base.number } },
  }
}

/** Whether a service that the release does not change was updated from outside during the release. */
function isHotfixed(view: StoreView, failed: Release, { action, service: name }: ReleaseStep): boolean {
  const [service, revision] = [view.byName('service', name), revisionsIn(view, failed).get(name)]
  if (action !== 'keep' || !service || !revision || hasRolledBackItself(service)) return false
  return differenceOf(service, revision) === 'other'
}

function returnPoints(view: StoreView, failed: Release, base: Release): ReadonlyMap<string, Revision> {
  const [services, asked] = [releasedServices(view, failed.stack), revisionsIn(view, failed)]
  const since = view.releasesOf(failed.stack).filter(({ number }) => number > base.number && number < failed.number)
  return new Map(
    failed.steps.flatMap(({ service: name }) => {
      const service = services.get(name)
      const isScaled =
        service && service.specVersion > failed.baseIndex && !specsEqual(service.spec.Mode, asked.get(name)?.spec.Mode)
      const revision = withScale(
        returnPoint(view, base, since, name, service),
        isScaled ? service.spec.Mode : undefined,
      )
      return revision ? [[name, revision] as const] : []
    }),
  )
}
