// Detects a stack that runs only part of a release, because the release has failed or a manual change has overtaken it. Such a state must
// not be recorded as a good release, even if its services run well: rollbacks would restore a mix of versions that nobody intended.

import type { Release } from '../../api/objects.ts'
import { differenceOf } from '../../api/revisions/difference.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { StoreView } from '../store/types.ts'
import { hasYetToCreate, lastGood, releasedServices, revisionsIn } from './history.ts'

const MAX_NAMED = 3

/** Why the stack's current state cannot be a good release; undefined if it can. */
export function partialRelease(view: StoreView, stack: string): string | undefined {
  const history = view.releasesOf(stack)
  const last = history.findLast(({ asker, state }) => asker || state === 'live')
  if (!last || last.state === 'live') return undefined
  const services = releasedServices(view, stack)
  const isAsIn = (release: Release | undefined, name: string): boolean => {
    const [service, revision] = [services.get(name), release && revisionsIn(view, release).get(name)]
    return service !== undefined && revision !== undefined && differenceOf(service, revision) !== 'other'
  }
  const earlier = history.filter(({ number }) => number < last.number)
  const named = last.steps.filter(({ action }) => action !== 'remove')
  const hasBegun = named.some(({ service }) => isAsIn(last, service) && !isAsIn(lastGood(history), service))
  // Find the services that lack the release's change. One that a user has given a new spec since the release failed counts as repaired.
  const lacking = named.filter((step) => {
    const { service, action, state } = step
    if (action === 'keep' || isAsIn(last, service)) return false
    if (!services.has(service)) return hasYetToCreate(step)
    return (last.state === 'overtaken' && state === 'waiting') || earlier.some((one) => isAsIn(one, service))
  })
  if (!hasBegun || lacking.length === 0) return undefined
  const names = lacking.map(({ service }) => service)
  return `the stack runs only a part of release ${last.number}, without its change of ${someOf(names, MAX_NAMED)}`
}
