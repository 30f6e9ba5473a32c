// How Caddy takes the worker's trial requests (proxy/probe.ts).

import { PROXY_FOLDER } from '../../api/http/site.ts'
import { PROBE_SOCKET, probesFor } from '../proxy/probe.ts'
import type { CaddyRoute } from './caddy-routes.ts'

/** An address that no client uses, so that a reload need not block it (delay-connections.ts). */
export const PROBE_ADDRESS = '127.0.0.2'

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
