// Adapts a site for a proxy that cannot see the client's address behind an upstream proxy (Caddy 2.6).

import { UNAVAILABLE } from '../routes/route.ts'
import type { Site } from './site.ts'

/**
 * Makes each route with an IP allow list answer 503. The proxy sees only the upstream proxy's address, so a list that allows this address
 * would let every client in.
 */
export function withClosedAllowLists(site: Site): Site {
  const routes = site.routes.map((route) =>
    route.steps.some(({ kind }) => kind === 'allow') ? { ...route, steps: [UNAVAILABLE] } : route,
  )
  return { ...site, routes }
}
