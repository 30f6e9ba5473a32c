// Turns one route into Caddy's routes: its steps, and then the choice between its service and a canary.

import { STICKY_COOKIE } from '../../api/http/route-labels.ts'
import type { Backend, SiteRoute } from '../../api/http/site.ts'
import { logAs } from './caddy-access-log.ts'
import { adoptSharedCookie, type Forwarding, forward, hasCookieOf, plainStickyCookie } from './caddy-forward.ts'
import { lateChanges } from './caddy-headers.ts'
import type { CaddyRoute } from './caddy-routes.ts'
import { stepRoutes } from './caddy-steps.ts'

export function routeHandlers({ url, steps, backend, canary }: SiteRoute): readonly CaddyRoute[] {
  // The main service and the canary must both be sticky if either is. Otherwise all clients would end up at the one that sets a cookie.
  const main = { ...backend, sticky: backend.sticky ?? canary?.backend.sticky }
  const forwarding = { changes: lateChanges(steps), isLastServer: !steps.some(({ kind }) => kind === 'error-pages') }
  return [
    { handle: [logAs(backend, url)] },
    ...steps.flatMap((step, index) => stepRoutes(step, index)),
    ...adoptSharedCookie(main),
    ...plainStickyCookie(main),
    ...(canary ? canaryRoutes(main, canary, forwarding) : []),
    { handle: forward(main, forwarding) },
  ]
}

/**
 * Routes that send `percent` of the requests to the canary, or with a sticky cookie, `percent` of the new clients. At 100 %, clients with
 * the main service's cookie go to the canary too.
 */
function canaryRoutes(
  main: Backend,
  { backend, percent }: NonNullable<SiteRoute['canary']>,
  forwarding: Forwarding,
): readonly CaddyRoute[] {
  const canary = { ...backend, sticky: main.sticky && STICKY_COOKIE }
  const choose = (isChosen: boolean): readonly object[] => [{ handler: 'vars', canary: isChosen ? 'yes' : 'no' }]
  const byCookie: readonly CaddyRoute[] = [
    { match: [hasCookieOf(canary)], handle: choose(true) },
    { match: [hasCookieOf(main)], handle: choose(false) },
  ]
  return [
    { handle: [{ handler: 'vars', share: shareLimit(percent) }] },
    { match: [{ expression: '{http.request.uuid} < {http.vars.share}' }], handle: choose(true) },
    ...(main.sticky && percent < 100 ? byCookie : []),
    {
      match: [{ vars: { canary: ['yes'] } }],
      handle: [logAs(backend), ...forward(canary, forwarding)],
    },
  ]
}

/** Returns a text such that `percent` of all random UUIDs sort before it. */
export function shareLimit(percent: number): string {
  return percent === 100
    ? 'g'
    : Math.round((percent * 0x1000) / 100)
        .toString(16)
        .padStart(3, '0')
}
