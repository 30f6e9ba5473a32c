// HTTP basic authentication. Caddy checks bcrypt hashes itself, and asks the worker to check other kinds of hash.

import { PROXY_FOLDER } from '../../api/http/site.ts'
import type { Step } from '../../api/routes/route.ts'
import { PASSWORD_SOCKET, USERS_HEADER } from '../proxy/password-sockets.ts'
import { UNPOOLED } from './caddy-forward.ts'
import { literal, removeFromRequest, setInRequest } from './caddy-headers.ts'
import type { CaddyRoute } from './caddy-routes.ts'

export function basicAuthRoutes(step: Extract<Step, { kind: 'basic-auth' }>): readonly CaddyRoute[] {
  const { users, weakUsers, realm, userHeader, removes } = step
  const admit = (user: string): readonly object[] => [
    ...(removes ? [{ handler: 'headers', request: { delete: ['Authorization'] } }] : []),
    ...(userHeader ? [...removeFromRequest([userHeader]), setInRequest(userHeader, user)] : []),
  ]
  const accounts = users.map(({ name, bcrypt }) => ({ username: name, password: btoa(bcrypt) }))
  const byCaddy = [
    { handler: 'authentication', providers: { http_basic: { accounts, realm, hash_cache: {} } } },
    ...admit('{http.auth.user.id}'),
  ]
  if (!weakUsers) return [{ handle: byCaddy }]
  const refusal = {
    handler: 'static_response',
    status_code: 401,
    headers: { 'Www-Authenticate': [literal(`Basic realm="${realm}"`)] },
  }
  const set = {
    Host: ['worker'],
    Authorization: ['{http.request.header.Authorization}'],
    [USERS_HEADER]: [literal(weakUsers.join())],
  }
  const byWorker = {
    handler: 'reverse_proxy',
    upstreams: [{ dial: `unix/${PROXY_FOLDER}/${PASSWORD_SOCKET}` }],
    // Only two connections, so that a flood of password guesses cannot overload the worker.
    transport: { protocol: 'http', max_conns_per_host: 2, keep_alive: UNPOOLED },
    rewrite: { method: 'GET', uri: '/check?' },
    headers: { request: { delete: ['*'], set } },
    handle_response: [
      {
        match: { status_code: [204] },
        routes: [{ handle: [{ handler: 'vars' }, ...admit(`{http.reverse_proxy.header.${USERS_HEADER}}`)] }],
      },
      { routes: [{ handle: users.length > 0 ? byCaddy : [refusal] }] },
    ],
  }
  return [{ handle: [byWorker] }]
}
