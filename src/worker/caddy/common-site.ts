// A dummy site with one route of each common kind. Every proxy loads the chains of these routes in advance, so that the first real route of
// such a kind needs no reload. The values do not matter.

import type { Backend, Site, SiteRoute } from '../../api/http/site.ts'
import { type Step, UNAVAILABLE } from '../../api/routes/route.ts'

const PLAIN: Backend = { serviceId: 'service', service: 'name', port: 80 }
const H2C: Backend = { ...PLAIN, protocol: 'h2c' }
/** A back end without compression, which is the default for routes that come from Traefik's labels. */
const UNCOMPRESSED: Backend = { ...PLAIN, compress: false }

const HSTS: Step = { kind: 'headers', request: [], response: [{ name: 'Strict-Transport-Security', value: 'value' }] }
const ADD: Step = { kind: 'add-prefix', prefix: '/path' }
const strip = (depth: number): Step => ({ kind: 'strip-prefix', prefixes: ['/path'.repeat(depth)] })
const PREFIXES: readonly (readonly Step[])[] = [[], [strip(1)], [strip(2)], [strip(3)], [ADD], [strip(1), ADD]]
const redirect = (host: string, permanent: boolean): Step => ({ kind: 'redirect', scheme: 'https', host, permanent })
/** Redirects to HTTPS on the same host. They let requests pass that already use HTTPS, so the steps after them remain part of the chain. */
const TO_HTTPS: readonly Step[] = [redirect('', true), redirect('', false)]

const route = (steps: readonly Step[], backend: Backend, canaryPort?: number): SiteRoute => ({
  scheme: 'https',
  url: 'url',
  path: '/path',
  match: 'folder',
  steps,
  backend,
  canary: canaryPort
    ? { percent: 10, backend: { ...backend, serviceId: 'canary', service: 'canary', port: canaryPort } }
    : undefined,
})

/** The most common kinds of route: most hosts have exactly one of them. None of them passes a request on to another route. */
export const USUAL_ROUTES: readonly SiteRoute[] = [route([], PLAIN), route([], UNCOMPRESSED), route([HSTS], PLAIN)]

export const COMMON_SITE: Site = {
  host: 'host',
  certificate: undefined,
  passesChallenges: false,
  routes: [
    ...[UNAVAILABLE, redirect('host', true)].map((step) => route([step], PLAIN)),
    ...TO_HTTPS.flatMap((step) => [route([step], PLAIN), route([step], UNCOMPRESSED), route([step, strip(1)], PLAIN)]),
    ...PREFIXES.flatMap((steps) => [route(steps, PLAIN), route(steps, H2C), route(steps, PLAIN, PLAIN.port)]),
    ...PREFIXES.map((steps) => route(steps, UNCOMPRESSED)),
    route([HSTS], PLAIN),
    route([], PLAIN, PLAIN.port + 1),
    route([], H2C, H2C.port),
  ],
}
