// Builds the routes of all hosts into Caddy's configuration, for a proxy that has no lookup table (see caddy-lookup.ts).

import type { Site, SiteRoute } from '../../api/http/site.ts'
import type { CaddyRoute, Dialect } from './caddy-routes.ts'
import { NO_DOT_SEGMENTS } from './caddy-steps.ts'
import { type Chain, chainOf, withValues } from './chains.ts'
import { PATH_ENDS, siteRules } from './site-rules.ts'

/**
 * Hosts are arranged in a tree, with groups of these sizes on its levels. That speeds up matching: Caddy tries routes one by one, but uses
 * a binary search within a list of more than 100 hosts.
 */
const GROUP_SIZES: readonly number[] = [128, 12]

/** The routes of a site, and the handler chains (chains.ts) that they invoke by id. */
interface Sharing {
  readonly routes: readonly CaddyRoute[]
  readonly chains: readonly Chain[]
}

/** Caches each site's routes and chains, since computing them for all sites at each change would stall the worker. */
const SHARING = { http: new WeakMap<Site, Sharing>(), https: new WeakMap<Site, Sharing>() } as const

/** Builds the routes of one Caddy server. Its sites share equal handlers, because each handler takes much memory and time to load. */
export class HostTree {
  readonly #sites: readonly Site[]
  readonly #dialect: Dialect
  readonly #shared = new Map<string, CaddyRoute>()

  constructor(sites: readonly Site[], dialect: Dialect) {
    this.#sites = sites
    this.#dialect = dialect
  }

  /** The named routes that the results of `routes` invoke. undefined for Caddy 2.6, which has no named routes. */
  get namedRoutes(): object | undefined {
    return this.#dialect === '2.6' ? undefined : Object.fromEntries(this.#shared)
  }

  routes(scheme: SiteRoute['scheme']): readonly CaddyRoute[] {
    const tree = (some: readonly Site[], depth: number): readonly CaddyRoute[] => {
      const size = GROUP_SIZES[depth] ?? 1
      if (size > 1 && some.length <= size) return tree(some, depth + 1)
      return Array.from({ length: Math.ceil(some.length / size) }, (_, at) => {
        const group = some.slice(at * size, (at + 1) * size)
        const routes = size > 1 ? tree(group, depth + 1) : this.#siteRoutes(group[0]!, scheme)
        return nested({ host: group.flatMap(({ host }) => [host, `${host}.`]) }, routes)
      })
    }
    const names = this.#sites.filter(({ host }) => host !== '' && !host.startsWith('*'))
    const wildcards = this.#sites.filter(({ host }) => host.startsWith('*'))
    const everyHost = this.#sites.filter(({ host }) => host === '')
    return [...tree(names, 0), ...tree(wildcards, 0), ...everyHost.flatMap((site) => this.#siteRoutes(site, scheme))]
  }

  #siteRoutes(site: Site, scheme: SiteRoute['scheme']): readonly CaddyRoute[] {
    if (this.#dialect === '2.6') return siteRoutes(site, scheme, '2.6', (handlers) => handlers)
    const known = SHARING[scheme].get(site) ?? sharing(site, scheme)
    SHARING[scheme].set(site, known)
    for (const { id, routes } of known.chains) this.#shared.set(id, { handle: [{ handler: 'subroute', routes }] })
    return known.routes
  }
}

function sharing(site: Site, scheme: SiteRoute['scheme']): Sharing {
  const chains: Chain[] = []
  const routes = siteRoutes(site, scheme, 'current', (handlers) => {
    const { chain, values } = chainOf(handlers)
    chains.push(chain)
    return [{ handle: [withValues(values), { handler: 'invoke', name: chain.id }] }]
  })
  return { routes, chains }
}

function siteRoutes(
  site: Site,
  scheme: SiteRoute['scheme'],
  dialect: Dialect,
  run: (handlers: readonly CaddyRoute[]) => readonly CaddyRoute[],
): readonly CaddyRoute[] {
  const { rules, refusesDots } = siteRules(site, scheme, dialect)
  const each = rules.flatMap(({ path, match, handlers }) =>
    path === '' ? run(handlers) : [nested({ path: [path, path + PATH_ENDS[match]] }, run(handlers))],
  )
  return refusesDots ? [...NO_DOT_SEGMENTS, ...each] : each
}

function nested(matcher: object, routes: readonly CaddyRoute[]): CaddyRoute {
  const [only] = routes
  const isPlain = routes.length === 1 && only && !only.match
  return { match: [matcher], handle: isPlain ? only.handle : [{ handler: 'subroute', routes }] }
}
