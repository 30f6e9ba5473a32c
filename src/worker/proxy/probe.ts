// The routes and requests with which the worker tries a new proxy. An unknown image may accept the configuration and still miss routes, so
// there is a request for each way of looking one up. None needs a task, so a broken service does not make a good proxy fail.

import type { Site, SiteRoute } from '../../api/http/site.ts'

export interface Probe {
  /** what the request asks for, as text for users */
  readonly subject: string
  readonly host: string
  readonly path: string
  /** the answer of a proxy that works */
  readonly status: number
}

export const PROBE_SOCKET = 'probe.sock'

const DOMAIN = 'probe.swarmctl.invalid'
const WILD = `wild.${DOMAIN}`
const PATHS = `paths.${DOMAIN}`
const TRIED_PATHS: readonly string[] = [0, 254, 508].map((length) => '/x'.padEnd(length, 'x'))

const SITES: readonly Site[] = [
  siteOf(DOMAIN, ['']),
  siteOf(`*.${WILD}`, ['']),
  siteOf(PATHS, TRIED_PATHS.toReversed()),
]

const ROUTED: readonly Probe[] = [
  { subject: 'a plain host', host: DOMAIN, path: '/' },
  { subject: 'a wildcard host', host: `a.${WILD}`, path: '/' },
  { subject: 'a host with capitals and a final dot', host: `B.${WILD.toUpperCase()}.`, path: '/' },
  ...TRIED_PATHS.map((path) => ({ subject: 'a route with a path', host: PATHS, path: `${path}/below` })),
].map((probe) => ({ ...probe, status: 308 }))

/** These pass all lookups, of which the last is that for every host. */
const UNROUTED: readonly Probe[] = [
  { subject: 'a host without a route', host: `none.${DOMAIN}`, path: '/', status: 404 },
  { subject: 'a path without a route', host: PATHS, path: '/none', status: 404 },
]

/** Adds the trial routes. A site in their domain is left out, because its answers could make every new proxy fail. */
export function withProbeSites(sites: readonly Site[]): readonly Site[] {
  return [...sites.filter(({ host }) => !`.${host}`.endsWith(`.${DOMAIN}`)), ...SITES]
}

/** The requests for a proxy with these sites. A site for every host would pass the unrouted ones to a user's task. */
export function probesFor(sites: readonly Site[]): readonly Probe[] {
  return sites.some(({ host }) => host === '') ? ROUTED : [...ROUTED, ...UNROUTED]
}

function siteOf(host: string, paths: readonly string[]): Site {
  const routes = paths.map(
    (path): SiteRoute => ({
      scheme: 'http',
      url: 'probe',
      path,
      match: 'folder',
      steps: [{ kind: 'redirect', scheme: 'https', host: DOMAIN, permanent: true }],
      backend: { serviceId: 'probe', service: 'probe', port: 80 },
    }),
  )
  return { host, certificate: undefined, passesChallenges: true, routes }
}
