// Finds the route for a request's method and path. Each route says where the request is answered: on this node, on any manager, or on the
// leader.

import type { ManagerState } from '../node-state.ts'
import type { AuthorizedRequest } from './authorized-request.ts'
import type { Call } from './call.ts'
import type { RawRequest } from './raw-request.ts'
import type { RequestName } from './request-name.ts'

export type Route = NodeRoute | ClusterRoute | RawRoute

export interface Routed {
  /** swarmd's route for the request; undefined if swarmd does not answer the request itself */
  readonly route: Route | undefined
}

export type RoutedRequest = AuthorizedRequest & Routed

interface CommonRoute extends RequestName {
  /** The handler reads the request's body itself. */
  readonly streamsBody?: boolean
}

interface NodeRoute extends CommonRoute {
  readonly place: 'node'
  /** size limit of the request's body; default: MAX_BODY_BYTES */
  readonly maxBodyBytes?: number
  readonly handle: (call: Call) => Promise<void>
}

export interface ClusterRoute extends CommonRoute {
  readonly place: 'manager' | 'leader'
  readonly handle: (call: Call, state: ManagerState) => Promise<void>
}

interface RawRoute extends CommonRoute {
  readonly place: 'raw'
  /** Resolves with the status of the response, as soon as the connection has become a raw stream. */
  readonly handle: (authorized: AuthorizedRequest, request: RawRequest) => Promise<number>
}

type RouteMaker<R extends Route> = (
  method: string,
  path: string,
  options: Omit<R, 'place' | 'method' | 'path' | 'handle'>,
  handle: R['handle'],
) => R

/** A route that this node answers, even if it is not in a cluster. */
export const nodeRoute: RouteMaker<NodeRoute> = (method, path, options, handle) => ({
  place: 'node',
  method,
  path,
  ...options,
  handle,
})

/** A route that any manager answers from its own state, once that state is current. */
export const managerRoute: RouteMaker<ClusterRoute> = (method, path, options, handle) => ({
  place: 'manager',
  method,
  path,
  ...options,
  handle,
})

/** A route that the leader answers; other managers forward the request. */
export const leaderRoute: RouteMaker<ClusterRoute> = (method, path, options, handle) => ({
  place: 'leader',
  method,
  path,
  ...options,
  handle,
})

/** A route of this node whose request takes over its connection. */
export const rawRoute: RouteMaker<RawRoute> = (method, path, options, handle) => ({
  place: 'raw',
  method,
  path,
  ...options,
  handle,
})

export interface Match {
  readonly route: Route
  readonly id: string
}

interface Node {
  readonly children: Map<string, Node>
  any: Node | undefined
  readonly routes: Map<string, Route>
}

function newNode(): Node {
  return { children: new Map(), any: undefined, routes: new Map() }
}

/** First segments of paths that are never passed to the engine, even if no route matches. */
const OWN = new Set(['swarm', 'services', 'tasks', 'nodes', 'secrets', 'configs', 'swarmd'])

export class Router {
  readonly #root = newNode()

  constructor(routes: readonly Route[]) {
    for (const route of routes) {
      let node = this.#root
      for (const part of route.path.slice(1).split('/')) {
        if (part.startsWith('{')) {
          node.any ??= newNode()
          node = node.any
          continue
        }
        const next = node.children.get(part) ?? newNode()
        node.children.set(part, next)
        node = next
      }
      node.routes.set(route.method, route)
    }
  }

  /**
   * Finds the route. A fixed segment has priority over `{id}`: /services/create does not match /services/{id}. If a route's path has a
   * second placeholder, its handler must read that value from the path itself.
   */
  match(method: string, path: string): Match | undefined {
    const parts = path.slice(1).split('/')
    return walk(this.#root, parts, 0, '', method)
  }
}

export function isOwnPath(path: string): boolean {
  return OWN.has(path.split('/')[1] ?? '')
}

function walk(node: Node, parts: readonly string[], at: number, id: string, method: string): Match | undefined {
  const part = parts[at]
  if (part === undefined) {
    const route = node.routes.get(method)
    return route === undefined ? undefined : { route, id }
  }
  const child = node.children.get(part)
  const fixed = child === undefined ? undefined : walk(child, parts, at + 1, id, method)
  if (fixed !== undefined || node.any === undefined || part === '') return fixed
  return walk(node.any, parts, at + 1, id || decodePart(part), method)
}

/** Decodes a percent-encoded part of a path. Text with an invalid escape is returned unchanged. */
export function decodePart(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}
