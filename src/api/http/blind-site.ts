// What is left of a site for a proxy that cannot find the client behind a front: that of an older worker, or Caddy 2.6.

import { UNAVAILABLE } from '../routes/route.ts'
import type { Site } from './site.ts'

/** A route that allows some addresses answers 503, because it might allow the front, and with it everybody. */
export function blindSite(site: Site): Site {
  const routes = site.routes.map((route) =>
    route.steps.some(({ kind }) => kind === 'allow') ? { ...route, steps: [UNAVAILABLE] } : route,
  )
  return { ...site, routes }
}
