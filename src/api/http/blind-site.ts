// Adapts a site for a proxy that cannot see the client's address behind an upstream proxy (an older worker, or Caddy 2.6).

import { UNAVAILABLE } from '../routes/route.ts'
import type { Site } from './site.ts'

/** A route with an IP allow list answers 503, because the list might allow the upstream proxy, and so every client. */
export function blindSite(site: Site): Site {
  const routes = site.routes.map((route) =>
    route.steps.some(({ kind }) => kind === 'allow') ? { ...route, steps: [UNAVAILABLE] } : route,
  )
  return { ...site, routes }
}
