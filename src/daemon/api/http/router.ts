// Finds the route for a request's method and path. Each route says where the request is answered: on this node, on any manager, or on the
// leader.

import type { ManagerState } from '../node-state.ts'
import type { Call } from './call.ts'
import type { RequestName } from './request-name.ts'

type Handle<Context extends unknown[]> = (call: Call, ...context: Context) => Promise<void>

export type Route = RequestName &
  PlacedRoute & {
    /** The handler reads the request's body itself. */
    readonly streamsBody?: boolean
  }

type PlacedRoute =
  /** answered on this node, even if it is not in a cluster */
  | {
      readonly place: 'node'
      /** size limit of the request's body; default: MAX_BODY_BYTES */
      readonly maxBodyBytes?: number
      readonly handle: Handle<[]>
    }
  /** answered by any manager from its own state, once that state is current */
  | { readonly place: 'manager'; readonly handle: Handle<[ManagerState]> }
  /** answered by the leader; other managers forward the request */
  | { readonly place: 'leader'; readonly handle: Handle<[ManagerState]> }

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
