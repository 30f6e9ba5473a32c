// Finds routes that are less protected than their author expects, because an access check (guard) in the labels of one service does not
// apply to the routes of another service.

import { checksClient, type Route, routeUrl } from '../api/routes/route.ts'
import { groupBy } from '../lib/collections/group-by.ts'
import { someOf } from '../lib/text/some-of.ts'
import { includesHost } from './traefik-rule.ts'

export interface NamedRoute {
  readonly service: string
  readonly route: Route
}

export interface GuardGap {
  /** the routes that `text` is about */
  readonly routes: readonly NamedRoute[]
  readonly text: string
}

const MAX_NAMES = 3

export function guardGaps(all: readonly NamedRoute[]): readonly GuardGap[] {
  const byHost = groupBy(all, ({ route }) => route.host)
  return all.flatMap((one) => {
    const { host, steps, options } = one.route
    if (options.weight !== undefined) return canaryGaps(one, byHost.get(host) ?? [])
    return /^(\*|$)/.test(host) && steps.some(checksClient) ? hostGaps(one, byHost) : []
  })
}

/**
 * Compares the guards of a canary, which is a route with a weight, with those of the main service on the same path. A guard that the canary
 * lacks is reported while the main service still exists, because that service's guards are unknown once it is removed.
 */
function canaryGaps(canary: NamedRoute, ofHost: readonly NamedRoute[]): readonly GuardGap[] {
  if (canary.route.steps.some(({ kind }) => kind === 'redirect')) return []
  const url = routeUrl(canary.route)
  const own = guardsOf(canary)
  const mains = ofHost.filter(
    ({ route: { options, when, path } }) =>
      options.weight === undefined && !when && path.toLowerCase() === canary.route.path.toLowerCase(),
  )
  if (mains.length === 0) {
    const text = `the canary ${canary.service} has no main service and no guard, so ${url} is open to everybody: add a guard, or remove its weight`
    return own.length === 0 ? [{ routes: [canary], text }] : []
  }
  return mains.flatMap((main) => {
    if (main.route.steps.some(({ kind }) => kind === 'redirect')) return []
    const theirs = guardsOf(main)
    const lacked = theirs.filter((guard) => !own.includes(guard)).join(' and ')
    const unused = own.filter((guard) => !theirs.includes(guard)).join(' and ')
    const texts = [
      lacked &&
        `${url} loses ${lacked} when ${main.service} is removed or leaves this route: give the canary ${canary.service} the same guard`,
      unused &&
        `${unused} of the canary ${canary.service} has no effect on ${url}: the guards of ${main.service} apply`,
    ]
    return texts.filter(Boolean).map((text) => ({ routes: [canary, main], text }))
  })
}

function guardsOf({ route }: NamedRoute): readonly string[] {
  const kinds = route.steps.filter(checksClient).map(({ kind }) => (kind === 'users-secret' ? 'basic-auth' : kind))
  return [...new Set(kinds)]
}

/**
 * Finds the routes of single hosts that the guarded wildcard route `wide` would outrank in Traefik, but does not protect here. Traefik
 * compares priorities across hosts. Our proxy tries exact host names first, so that no service can take over another's host.
 */
function hostGaps(wide: NamedRoute, byHost: ReadonlyMap<string, readonly NamedRoute[]>): readonly GuardGap[] {
  const { scheme, path, priority, match } = wide.route
  // Only routes from `io.swarmctl` labels match by `folder`, and for those routes an exact host name takes precedence by design.
  if (match === 'folder') return []
  const isCopy = ({ service, route }: NamedRoute): boolean =>
    service === wide.service && route.scheme === scheme && route.priority === priority && route.path === path
  const isOutranked = ({ route }: NamedRoute): boolean =>
    route.scheme === scheme && route.priority < priority && (path.startsWith(route.path) || route.path.startsWith(path))
  const mayTake = hostTest(wide.route)
  const missed = [...byHost].flatMap(([host, routes]) =>
    mayTake(host) && !routes.some(isCopy) ? routes.filter(isOutranked) : [],
  )
  if (missed.length === 0) return []
  const names = [...new Set(missed.map(({ service, route }) => `${route.host} of ${service}`))].sort()
  const text = `the guard of ${wide.service} on ${routeUrl(wide.route)} does not cover ${someOf(names, MAX_NAMES)}, whatever its priority: name each host in its rule`
  return [{ routes: [wide, ...missed], text }]
}

/**
 * Returns a test of whether the route may match a host other than its own. Of a host's regular expression, only the literal domain at the
 * end is compared, because evaluating a user's expression could stall a manager.
 */
function hostTest({ host: outer, when = [] }: Route): (host: string) => boolean {
  const domains = when.flatMap((condition) => {
    if (condition.kind !== 'host' || condition.regex.includes('|')) return []
    const [, domain = ''] = /((?:\\\.[\w-]+)+)(?:\\\.\?\$)?$/.exec(condition.regex) ?? []
    return domain.replaceAll('\\', '').toLowerCase()
  })
  return (host) => host !== outer && includesHost(outer, host) && domains.every((domain) => host.includes(domain))
}
