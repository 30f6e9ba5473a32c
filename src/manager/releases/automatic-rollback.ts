// Rolls back a failed release. The rollback changes only the release's services, and keeps numbers of replicas that a user or an autoscaler
// has chosen. It never leads a service's names into or out of the cluster, because the side that they lead to may have taken writes.

import type { Release, Revision, Service } from '../../api/objects.ts'
import { restoredNames } from '../../api/projects/stored-names.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { differenceOf } from '../../api/revisions/difference.ts'
import { isSameVersion } from '../../api/revisions/update-of.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { ServiceMode } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { Decision, ReconcileContext } from '../loop/controller.ts'
import type { StoreView } from '../store/types.ts'
import { outdatedSideOf } from '../tasks/carried-data.ts'
import { hasRolledBackItself, lastGood, lastingRevisions, lastingServices, rollbackRevisions } from './history.ts'
import { type Draft, nextTransaction } from './new-release.ts'
import { restoringSteps } from './release-steps.ts'

const MAX_NAMED = 3
const WHY_UNCHANGED = `because only a manual rollback changes ${SERVICE.external.label}: writes since the move would be left behind`
const WHY_CARRIED = 'because the earlier version mounts a place that the data has left'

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
  const { stack, number, user, asker, isDetached, stopGraceMs } = failed
  const named = new Set(failed.steps.flatMap((step) => (isHotfixed(view, failed, step) ? [] : step.service)))
  const services = lastingServices(view, stack)
  const points = returnPoints(view, failed, base)
  const moved = [...named].filter((name) => services.has(name) && hasOtherHost(services.get(name), points.get(name)))
  const carried = [...named].filter((name) => services.has(name) && outdatedSideOf(view, points.get(name)?.spec))
  const unchanged = [...new Set([...moved, ...carried])]
  const isReturned = (name: string): boolean => named.has(name) && !unchanged.includes(name)
  const revisions = rollbackRevisions(view, stack, new Map([...points].filter(([name]) => isReturned(name))))
  const others = [...services].flatMap(([name, service]) => (isReturned(name) ? [] : [service]))
  const contents = [...revisions.values(), ...others]
  const newer = contents.filter(({ spec }) => {
    const old = lastingRevisions(view, base).get(spec.Name ?? '')
    return !old || !isSameVersion(old.spec, spec)
  })
  const kept = newer.map(({ spec }) => spec.Name ?? '').filter((name) => !unchanged.includes(name))
  const message = [
    ...(kept.length > 0 ? [`keeps later changes of ${someOf(kept, MAX_NAMED)}`] : []),
    ...(moved.length > 0 ? [`leaves ${someOf(moved, MAX_NAMED)} unchanged, ${WHY_UNCHANGED}`] : []),
    ...(carried.length > 0 ? [`leaves ${someOf(carried, MAX_NAMED)} unchanged, ${WHY_CARRIED}`] : []),
  ].join(', and ')
  const draft: Draft = {
    id: context.random.id(),
    stack,
    cause: 'take-back',
    restores: base.number,
    message,
    user,
    ...(asker && { asker }),
    isDetached,
    ...(stopGraceMs !== undefined && { stopGraceMs }),
    steps: [
      ...restoringSteps(view, stack, revisions).filter(({ service }) => isReturned(service)),
      // Without a step, the rollback would become a good release although such a service fails.
      ...unchanged.map((service): ReleaseStep => ({ service, action: 'keep', state: 'applied' })),
    ],
    contents,
    containerNames: restoredNames(failed.containerNames, base.containerNames, revisions.keys()),
  }
  return {
    transactions: [nextTransaction(view, draft, context, failed)],
    done: { message: 'release is taken back', fields: { stack, number, to: base.number } },
  }
}

/** Whether the two differ in the host outside the cluster. A missing one has none. */
function hasOtherHost(one: Service | Revision | undefined, other: Revision | undefined): boolean {
  return externalHost(one?.spec) !== externalHost(other?.spec)
}

/** Whether a service that the release does not change was updated from outside during the release. */
function isHotfixed(view: StoreView, failed: Release, { action, service: name }: ReleaseStep): boolean {
  const [service, revision] = [view.byName('service', name), lastingRevisions(view, failed).get(name)]
  if (action !== 'keep' || !service || !revision || hasRolledBackItself(service)) return false
  return differenceOf(service, revision) === 'other'
}

function returnPoints(view: StoreView, failed: Release, base: Release): ReadonlyMap<string, Revision> {
  const [services, asked] = [lastingServices(view, failed.stack), lastingRevisions(view, failed)]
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
      // A service that the release has removed returns on the side on which it was last.
      const last = service ? undefined : lastingRevisions(view, since.at(-1) ?? base).get(name)
      const point = last && hasOtherHost(last, revision) ? last : revision
      return point ? [[name, point] as const] : []
    }),
  )
}

/** The oldest release that an automatic rollback considers: the last good one or, if there is none, the last record of outside changes. */
export function returnBase(history: readonly Release[]): Release | undefined {
  return lastGood(history) ?? history.findLast(({ asker }) => !asker)
}

/**
 * Chooses the spec that a service gets in an automatic rollback: its last spec that ran well or that a user chose. The stack's last good
 * release is not enough, because a hotfix does not become a good release while another service is down.
 * @param since the releases between `base` and the failed one, oldest first
 * @returns undefined if the service did not exist, so the rollback removes it
 */
function returnPoint(
  view: StoreView,
  base: Release,
  since: readonly Release[],
  name: string,
  service: Service | undefined,
): Revision | undefined {
  const revisionIn = (release: Release): Revision | undefined => lastingRevisions(view, release).get(name)
  const stepIn = (release: Release) => release.steps.find((step) => step.service === name)
  let scale: ServiceMode | undefined
  for (const [at, release] of [...since.entries()].reverse()) {
    const [revision, state] = [revisionIn(release), stepIn(release)?.state]
    if (release.asker) {
      if (state === 'done' && isSettled(release)) return withScale(revision, scale)
      continue
    }
    if (!revision) return undefined
    // A release that records manual changes also contains specs that earlier, failed deployments have left behind. Those are no user's
    // choice.
    const deployed = since
      .slice(0, at)
      .flatMap((one) => (one.asker && stepIn(one) && revisionIn(one)) || [])
      .findLast(({ spec }) => isSameVersion(spec, revision.spec))
    const isKept = service !== undefined && differenceOf(service, revision) !== 'other'
    const mayBeGood = state === 'done' || (state === 'applied' && at === since.length - 1)
    if (!deployed && (isKept || mayBeGood)) return withScale(revision, scale)
    if (!specsEqual(revision.spec.Mode, deployed?.spec.Mode)) scale ??= revision.spec.Mode
  }
  return withScale(revisionIn(base), scale)
}

/**
 * The revision with the number of replicas in `Mode`. A rollback keeps a later scale even if it never became part of a good release,
 * because the scale was chosen for the load, and the failure has not changed the load.
 */
function withScale(revision: Revision | undefined, Mode: ServiceMode | undefined): Revision | undefined {
  if (!revision?.spec.Mode?.Replicated || !Mode?.Replicated || specsEqual(Mode, revision.spec.Mode)) return revision
  return externalHost(revision.spec) ? revision : { ...revision, spec: { ...revision.spec, Mode } }
}

/**
 * Whether the release's changes were meant to stay. They were not if it failed and had to roll back, or if a later change overtook it
 * before its steps were done.
 */
function isSettled({ state, steps, rollsBackOnFailure }: Release): boolean {
  if (state === 'failed') return !rollsBackOnFailure
  return steps.every((step) => step.action === 'keep' || step.state === 'done')
}
