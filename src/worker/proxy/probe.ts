// A route with which the worker tries a new proxy. An unknown version of Caddy may accept the configuration and still serve nothing, for
// example because it cannot read the table. The route needs no task, so a broken service does not make a good proxy fail.

import { PROXY_FOLDER, type Site } from '../../api/http/site.ts'
import type { CaddyRoute } from './caddy-routes.ts'

export const PROBE_SOCKET = 'probe.sock'
export const PROBE_HOST = 'probe.swarmctl.invalid'
/** An address that no client uses, so that a reload need not block it (hold-connections.ts). */
export const PROBE_ADDRESS = '127.0.0.2'
/** The route redirects, because that is one of the kinds that every proxy has loaded anyway (common-site.ts). */
export const PROBE_STATUS = 308

export const PROBE_SITE: Site = {
  host: PROBE_HOST,
  certificate: undefined,
  passesChallenges: true,
  routes: [
    {
      scheme: 'http',
      url: 'probe',
      path: '',
      match: 'prefix',
      steps: [{ kind: 'redirect', scheme: 'https', host: PROBE_HOST, permanent: true }],
      backend: { serviceId: 'probe', service: 'probe', port: 80 },
    },
  ],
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
  match: [{ vars: { '{http.request.remote.host}': ['127.0.0.1'] }, host: [PROBE_HOST] }],
  handle: [{ handler: 'vars', log_skip: true }],
}
