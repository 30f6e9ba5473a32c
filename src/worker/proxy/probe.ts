// The routes and requests with which the worker tries a new proxy. An unknown version of Caddy may accept the configuration and still miss
// routes, so there is a request for each way of looking one up. None needs a task, so a broken service does not make a good proxy fail.

import { PROXY_FOLDER, type Site, type SiteRoute } from '../../api/http/site.ts'
import type { CaddyRoute } from '../caddy/caddy-routes.ts'
import { LINK_LEVELS, NAME_LENGTH } from '../caddy/table-files.ts'

export interface Probe {
  /** what the request asks for, as text for users */
  readonly subject: string
  readonly host: string
  readonly path: string
  /** the answer of a proxy that works */
  readonly status: number
}

export const PROBE_SOCKET = 'probe.sock'
/** An address that no client uses, so that a reload need not block it (delay-connections.ts). */
export const PROBE_ADDRESS = '127.0.0.2'

const DOMAIN = 'probe.swarmctl.invalid'
const WILD = `wild.${DOMAIN}`
const PATHS = `paths.${DOMAIN}`
/** One path for each size of a linked entry. Each is too long for the size before. */
const LINKED_PATHS = [0, ...LINK_LEVELS.slice(0, -1)].map((levels) => '/x'.padEnd(levels * NAME_LENGTH, 'x'))

const SITES: readonly Site[] = [
  siteOf(DOMAIN, ['']),
  siteOf(`*.${WILD}`, ['']),
  siteOf(PATHS, LINKED_PATHS.toReversed()),
]

const ROUTED: readonly Probe[] = [
  { subject: 'a plain host', host: DOMAIN, path: '/' },
  { subject: 'a wildcard host', host: `a.${WILD}`, path: '/' },
  { subject: 'a host with capitals and a final dot', host: `B.${WILD.toUpperCase()}.`, path: '/' },
  ...LINKED_PATHS.map((path) => ({ subject: 'a route with a path', host: PATHS, path: `${path}/below` })),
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

/** Passes the worker's request to port 80, since the worker is outside the container's network. */
export const PROBE_SERVER: object = {
  listen: [`unix/${PROXY_FOLDER}/${PROBE_SOCKET}`],
  protocols: ['h1'],
  automatic_https: { disable: true },
  routes: [
    {
      handle: [
        {
          handler: 'reverse_proxy',
          upstreams: [{ dial: `${PROBE_ADDRESS}:80` }],
          transport: { protocol: 'http', keep_alive: { enabled: false } },
        },
      ],
    },
  ],
}

/** Keeps the worker's request out of the access log and the metrics. */
export const PROBE_UNLOGGED: CaddyRoute = {
  match: [
    {
      vars: { '{http.request.remote.host}': ['127.0.0.1'] },
      host: [...new Set(probesFor([]).map(({ host }) => host))],
    },
  ],
  handle: [{ handler: 'vars', log_skip: true }],
}

/** The routes redirect, because that is one of the kinds that every proxy has loaded anyway (common-site.ts). */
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
