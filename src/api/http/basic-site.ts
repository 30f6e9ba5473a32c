// Adapts a site for a proxy that supports only the basic route steps (Caddy 2.6). Cosmetic steps are dropped. A route
// answers 503 if it would lose an access check or send requests to the wrong place.

import { isGuard, type Step, UNAVAILABLE } from '../routes/route.ts'
import type { Site, SiteRoute } from './site.ts'

export function basicSite(site: Site): Site {
  // Such a proxy cannot evaluate conditions, so routes with conditions are dropped, and their requests match a broader route. If a
  // dropped route restricts access, the other routes of its service answer 503, so that clients cannot bypass the restriction.
  const exposed = site.routes.filter(
    ({ when, steps }) => when && steps.some((step) => isGuard(step) || step.kind === 'unavailable'),
  )
  const routes = site.routes
    .filter(({ when }) => !when)
    .map((route): SiteRoute => {
      const isExposed = exposed.some(({ backend }) => backend.serviceId === route.backend.serviceId)
      const isClosed = isExposed || route.backend.tls || route.canary?.backend.tls
      return { ...route, steps: isClosed ? [UNAVAILABLE] : route.steps.flatMap(basicSteps) }
    })
  return { ...site, routes }
}

function basicSteps(step: Step): readonly Step[] {
  switch (step.kind) {
    case 'basic-auth':
      return [step.userHeader || step.weakUsers ? UNAVAILABLE : step]
    case 'headers':
      return isGuard(step) ? [UNAVAILABLE] : []
    case 'cors':
    case 'cookie':
    case 'error-pages':
      return []
    case 'allow-hosts':
    case 'forward-auth':
    case 'replace-path':
    case 'strip-regex':
      return [UNAVAILABLE]
    case 'allow':
    case 'max-body':
    case 'strip-prefix':
    case 'add-prefix':
    case 'redirect':
    case 'redirect-regex':
    case 'unavailable':
      return [step]
  }
}
