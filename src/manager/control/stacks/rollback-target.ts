// Decides to which release `stack rollback` returns.

import type { Release } from '../../../api/objects.ts'
import { isSameVersion } from '../../../api/revisions/update-of.ts'
import { specsEqual } from '../../../api/specs/spec-equality.ts'
import { CodedError } from '../../../lib/errors.ts'
import { isInPlace, lastingRevisions, withoutRunReleases } from '../../releases/history.ts'
import type { StoreView } from '../../store/types.ts'

/** @throws {CodedError} NO_SUCH_OBJECT, FAILED_PRECONDITION */
export function rollbackTarget(view: StoreView, history: readonly Release[], number: number | undefined): Release {
  if (number !== undefined) {
    const release = history.find((one) => one.number === number)
    if (release) return release
    const kept = history.map((one) => one.number).join(', ')
    throw new CodedError('NO_SUCH_OBJECT', `the stack has no release ${number}. It has: ${kept}`)
  }
  const versions = withoutRunReleases(view, history)
  const target = defaultTarget(view, versions)
  if (target) return target
  throw new CodedError(
    'FAILED_PRECONDITION',
    `${whyNoTarget(view, versions)}. "swarmctl stack history" lists all releases, and you can roll back to any of them by number`,
  )
}

function whyNoTarget(view: StoreView, history: readonly Release[]): string {
  const live = history.slice(0, -1).filter(({ state }) => state === 'live')
  if (live.length === 0) return 'the stack has no earlier release that was live'
  const numbers = live.map(({ number }) => number).join(', ')
  const how = live.every((one) => isInPlace(view, one))
    ? 'equal what runs now'
    : 'differ from the newest at most in their numbers of replicas'
  return `the stack has no earlier release to return to: those that were live (${numbers}) ${how}`
}

/** Whether the release is a rollback that changes nothing but numbers of replicas. */
export function undoesOnlyScale(view: StoreView, history: readonly Release[], release: Release): boolean {
  const before = history.findLast(({ number }) => number < release.number)
  if (release.cause !== 'rollback' || !before || !hasSameVersions(view, before, release)) return false
  const scaled = lastingRevisions(view, before)
  return [...lastingRevisions(view, release)].some(
    ([name, { spec }]) => !specsEqual(spec.Mode, scaled.get(name)?.spec.Mode),
  )
}

/** The newest release before `release` that became live, and that differs from it by more than the number of replicas. */
export function earlierVersion(view: StoreView, history: readonly Release[], release: Release): Release | undefined {
  return history.findLast(
    (one) => one.state === 'live' && one.number < release.number && !hasSameVersions(view, one, release),
  )
}

function defaultTarget(view: StoreView, history: readonly Release[]): Release | undefined {
  const newest = history.at(-1)
  // Skip releases that differ only in scale, or repeated rollbacks would undo and redo the scaling forever.
  if (newest && undoesOnlyScale(view, history, newest)) return earlierVersion(view, history, newest)
  // Once a version has changed since, the stop is a good state of the other services.
  const isDeadEnd = (one: Release): boolean =>
    hasSameVersions(view, one, newest ?? one) && stopsFailedVersion(view, history, one)
  const good = history.filter((one) => one.state === 'live' && !isDeadEnd(one))
  // If the newest release is not live, the target is the last live one, even if the services have already returned to it.
  return newest?.state === 'live' ? good.findLast((one) => one !== newest && !isInPlace(view, one)) : good.at(-1)
}

/** Whether the release is live only because a service whose version had never converged was scaled to 0. */
function stopsFailedVersion(view: StoreView, history: readonly Release[], release: Release): boolean {
  const stopped = [...lastingRevisions(view, release)].filter(([, { spec }]) => spec.Mode?.Replicated?.Replicas === 0)
  // A later deployment that leaves the service stopped is a good state of the others.
  return (
    !release.asker &&
    stopped.some(([name, { spec }]) => {
      const attempts = history.filter((one) => {
        const tried = one.number < release.number ? lastingRevisions(view, one).get(name)?.spec : undefined
        return tried?.Mode?.Replicated?.Replicas && isSameVersion(tried, spec)
      })
      const hasConverged = ({ state, steps }: Release): boolean =>
        state === 'live' || steps.some((step) => step.service === name && step.state === 'done')
      return attempts.length > 0 && !attempts.some(hasConverged)
    })
  )
}

function hasSameVersions(view: StoreView, a: Release, b: Release): boolean {
  const [ofA, ofB] = [lastingRevisions(view, a), lastingRevisions(view, b)]
  return (
    ofA.size === ofB.size &&
    [...ofA].every(([name, { spec }]) => {
      const other = ofB.get(name)
      return other !== undefined && isSameVersion(spec, other.spec)
    })
  )
}
