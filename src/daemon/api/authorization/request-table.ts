// Classifies every request: as a route of swarmd, as a known request for the engine, or as an unknown one that only admins may send.

import type { NamedRequest } from '../http/authorized-request.ts'
import type { RequestName } from '../http/request-name.ts'
import type { Routed } from '../http/router.ts'
import { decodePart, type Route, Router } from '../http/router.ts'

/** The known requests that go to an engine. */
const ENGINE_REQUESTS: readonly RequestName[] = [
  { method: 'GET', path: '/containers/{id}/logs', action: 'logs', object: 'container' },
  { method: 'GET', path: '/containers/{id}/stats', action: 'read', object: 'container' },
  { method: 'POST', path: '/containers/{id}/exec', action: 'exec', object: 'container', recorded: true },
  { method: 'POST', path: '/exec/{id}/start', action: 'exec', object: 'exec', recorded: true },
  { method: 'POST', path: '/exec/{id}/resize', action: 'exec', object: 'exec' },
  { method: 'GET', path: '/exec/{id}/json', action: 'exec', object: 'exec' },
  { method: 'POST', path: '/containers/{id}/attach', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/containers/{id}/attach/ws', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/containers/{id}/archive', action: 'administer', object: 'container', recorded: true },
  { method: 'PUT', path: '/containers/{id}/archive', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/containers/{id}/export', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/images/{id}/json', action: 'read', object: 'image' },
  { method: 'GET', path: '/images/get', action: 'administer', object: 'image', recorded: true },
  { method: 'GET', path: '/images/{id}/get', action: 'administer', object: 'image', recorded: true },
]

/** As in the engine, `{id}` may contain slashes: the cluster-wide view has `node/name`, and images have `repository/name`. */
const ENGINE_PATTERNS = ENGINE_REQUESTS.map((name) => ({
  name,
  pattern: new RegExp(`^${name.path.replace('{id}', '(.+)')}$`, 's'),
}))

export class RequestTable {
  readonly rows: readonly RequestName[]
  readonly #router: Router

  constructor(routes: readonly Route[]) {
    this.rows = [...routes, ...ENGINE_REQUESTS]
    this.#router = new Router(routes)
  }

  /** Finds the request's row in the table. `path` has no version and no query, and is still percent-encoded. */
  find(method: string, path: string): NamedRequest & Routed {
    const match = this.#router.match(method, path)
    if (match) return { name: match.route, id: match.id, route: match.route }
    // An engine decodes the whole path before it looks for a route.
    const decoded = decodePart(path)
    for (const { name, pattern } of ENGINE_PATTERNS) {
      const found = name.method === method ? pattern.exec(decoded) : null
      if (found) return { name, id: found[1] ?? '', route: undefined }
    }
    return { name: { method, path, action: 'administer', object: 'machine' }, id: '', route: undefined }
  }
}
