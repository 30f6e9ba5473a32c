// Decides which spec a service gets in an automatic rollback: its last spec that ran well or that a user chose. The stack's last good
// release is not enough, because a hotfix does not become a good release while another service is down.

import type { Release, Revision, Service } from '../../api/objects.ts'
import type { ServiceMode } from '../../api/spec.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { isSameVersion } from '../rbac/update-of.ts'
import type { StoreView } from '../store/types.ts'
import { differenceOf, lastGood, revisionsIn } from './history.ts'

/** The oldest release that an automatic rollback considers: the last good one or, if there is none, the last record of outside changes. */
export function returnBase(history: readonly Release[]): Release | undefined {
  return lastGood(history) ?? history.findLast(({ asker }) => !asker)
}

/**
 * @param since the releases between `base` and the failed one, oldest first
 * @returns undefined if the service did not exist, so the rollback removes it
 */
export function returnPoint(
  view: StoreView,
  base: Release,
  since: readonly Release[],
  name: string,
  service: Service | undefined,
): Revision | undefined {
  const revisionIn = (release: Release): Revision | undefined => revisionsIn(view, release).get(name)
  const stepIn = (release: Release) => release.steps.find((step) => step.service === name)
  let scale: ServiceMode | undefined
  for (const [at, release] of [...since.entries()].reverse()) {
    const [revision, state] = [revisionIn(release), stepIn(release)?.state]
    if (release.asker) {
      if (state === 'done' && isSettled(release)) return withScale(revision, scale)
      continue
    }
    if (!revision) return undefined
    // A record of manual changes also contains specs that earlier deployments have left behind.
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
export function withScale(revision: Revision | undefined, Mode: ServiceMode | undefined): Revision | undefined {
  if (!revision?.spec.Mode?.Replicated || !Mode?.Replicated || specsEqual(Mode, revision.spec.Mode)) return revision
  return { ...revision, spec: { ...revision.spec, Mode } }
}

/**
 * Whether the release's changes were meant to stay. They were not if it failed and had to roll back, or if a later change overtook it
 * before its steps were done.
 */
function isSettled({ state, steps, rollsBackOnFailure }: Release): boolean {
  if (state === 'failed') return !rollsBackOnFailure
  return steps.every((step) => step.action === 'keep' || step.state === 'done')
}
