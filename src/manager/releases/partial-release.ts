// Finds out whether a stack runs only a part of a release, because that has failed or a change by hand has overtaken it. The record of such
// a state must not become a good release, however well its services run: rollbacks would return to versions that nobody meant to combine.

import type { Release } from '../../api/objects.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { StoreView } from '../store/types.ts'
import { differenceOf, lastGood, releasedServices, revisionsIn } from './history.ts'

const MAX_NAMED = 3

/** Why the stack's present state is no good release; undefined if it may be one. */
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
  // A spec that somebody has given the service after the release's failure is his repair.
  const lacking = named.filter(({ service, action, state }) => {
    if (action === 'keep' || isAsIn(last, service)) return false
    if (!services.has(service)) return action === 'create' && state !== 'applied' && state !== 'done'
    return (last.state === 'overtaken' && state === 'waiting') || earlier.some((one) => isAsIn(one, service))
  })
  if (!hasBegun || lacking.length === 0) return undefined
  const names = lacking.map(({ service }) => service)
  return `the stack runs only a part of release ${last.number}, without its change of ${someOf(names, MAX_NAMED)}`
}
