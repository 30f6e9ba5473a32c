// Derives the routes of the whole cluster from the store, by host. Routes are not stored: the labels are their only
// source, so they follow every update and rollback of a service.

import type { GivenCertificate } from '../../api/http/route-uses.ts'
import type { Service } from '../../api/objects.ts'
import {
  blocksClients,
  isGuard,
  type Peer,
  type PeerName,
  type Route,
  routeUrl,
  type Step,
  type Trust,
  UNAVAILABLE,
} from '../../api/routes/route.ts'
import { orElse } from '../../api/routes/route-values.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { guardGaps } from '../../traefik/guard-gaps.ts'
import { portMistakes } from '../../traefik/label-mistakes.ts'
import type { StoreView } from '../store/types.ts'
import { rankOf } from '../tasks/contests.ts'
import { servingHost } from '../tasks/external.ts'
import { getsTraffic } from '../tasks/serving.ts'
import type { AcmeChoice } from './acme-settings.ts'
import { exposedPorts, type LiveRoute, liveRoutes } from './live-routes.ts'
import { chooseVersion, givenCertificate, resolvedSteps, taskTrust } from './route-objects.ts'
import { RoutePeers } from './route-peers.ts'
import { DEFAULT_PORT, portOfRoute, routeClaim, routeReader } from './service-routes.ts'

export interface RouteEntry<Server = Peer> extends Pick<LiveRoute, 'wanted'> {
  readonly service: Service
  readonly route: Route
  readonly steps: readonly Step<Server>[]
  /** the host outside the cluster that gets the requests in place of tasks */
  readonly external: string | undefined
  readonly port: number
  readonly tls: Trust | undefined
  /** Whether the route gets requests; false if an older service has the same route. */
  readonly isActive: boolean
  /** true: the proxy must match this route by Traefik's stricter rules, because a later route has different access checks */
  readonly isStrict?: boolean
  readonly given: GivenCertificate | undefined
  readonly problems: readonly string[]
}

export interface HostRoutes {
  /** The host's routes, the one with the highest priority first. */
  readonly entries: readonly RouteEntry[]
  /** Who provides the host's certificate. `acme`: an ACME server if one is named, otherwise the cluster. */
  readonly certificate: 'none' | 'cluster' | 'acme' | GivenCertificate
  /** the ACME server that a service has chosen for this host; undefined if the cluster's server is used */
  readonly acme: AcmeChoice | undefined
}

export type RouteTable = ReadonlyMap<string, HostRoutes>

/** Caches the route table of the store's latest index. Several controllers need it after each change, and deriving it blocks the leader. */
const latest = new WeakMap<StoreView, { readonly index: number; readonly table: RouteTable }>()

export function routeTable(view: StoreView): RouteTable {
  const known = latest.get(view)
  if (known?.index === view.index) return known.table
  const table = derive(view)
  latest.set(view, { index: view.index, table })
  return table
}

function derive(view: StoreView): RouteTable {
  const read = routeReader(view)
  // The oldest service owns a route. The API refuses a route that another service has, but two requests at once or an automatic rollback
  // can still cause such a clash.
  const owners = new Map<string, Service>()
  const claims = view
    .httpBackends()
    .toSorted((a, b) => compareText(a.meta.createdAt, b.meta.createdAt))
    .flatMap((service) =>
      liveRoutes(view, service, read).map((live) => ({ service, live, claim: routeClaim(live.route) })),
    )
  // When a route moves between services, the old service's outdated tasks keep it until a task of the new service serves it.
  const left = new Set(claims.flatMap(({ live, claim }) => (live.wanted ? [] : claim)))
  const rank = ({ live: { wanted, serves }, claim }: (typeof claims)[number]): number =>
    left.has(claim) ? rankOf({ isWanted: wanted !== undefined, serves }) : 0
  for (const { service, claim } of claims.toSorted((a, b) => rank(a) - rank(b)))
    if (claim && !owners.has(claim)) owners.set(claim, service)
  const named = claims.map(({ service, live, claim }) =>
    entryOf(view, service, live, owners.get(claim ?? '') ?? service),
  )
  named.sort((a, b) => b.route.priority - a.route.priority)
  const peers = new RoutePeers(view)
  const active = groupBy(
    named.filter(({ isActive }) => isActive),
    ({ route }) => route.host,
  )
  const resolved = named.map((entry) =>
    withPeers(view, entry, (name, uri) => peers.resolve(name, uri, entry.service.spec, active)),
  )
  const served = resolved.filter(({ isActive }) => isActive)
  const strict = strictRoutes(served)
  const gaps = groupBy(
    guardGaps(served.map(({ service, route }) => ({ service: service.spec.Name ?? '', route }))).flatMap(
      ({ routes, text }) => routes.map(({ route }) => ({ route, text })),
    ),
    ({ route }) => route,
  )
  const all = resolved.map((entry) => ({
    ...entry,
    isStrict: strict.has(entry.route),
    problems: [...entry.problems, ...(gaps.get(entry.route) ?? []).map(({ text }) => text)],
  }))
  const table = new Map<string, HostRoutes>()
  for (const [host, entries] of groupBy(all, ({ route }) => route.host))
    table.set(host, {
      entries,
      certificate: host === '' ? 'none' : certificateOf(entries),
      acme: acmeChoice(view, entries),
    })
  return table
}

function entryOf(
  view: StoreView,
  service: Service,
  { route, ports, wanted }: LiveRoute,
  owner: Service,
): RouteEntry<PeerName> {
  const problems = owner === service ? [] : [`service ${owner.spec.Name} has the same route, and gets its requests`]
  const failed = (message: string): undefined => void problems.push(message)
  const external = servingHost(view, service)
  const resolve = () => ({
    steps: resolvedSteps(view, service.spec, route),
    tls: taskTrust(view, service, route, external),
  })
  const { steps, tls } = orElse(resolve, failed) ?? { steps: [UNAVAILABLE], tls: undefined }
  const port = portOfRoute(route, ports)
  const exposed = route.port === DEFAULT_PORT && !external ? exposedPorts(view.tasksOfService(service.id)) : []
  problems.push(...portMistakes(route, [...new Set([...ports, ...exposed])], external))
  const given = orElse(() => givenCertificate(view, service.spec, route), failed)
  if (route.port === undefined && ports.length > 1 && !ports.includes(port))
    problems.push(`the container has the ports ${ports.join(', ')}: name one of them in the route`)
  return { service, route, wanted, steps, external, port, tls, isActive: owner === service, given, problems }
}

/**
 * Resolves the servers of the route's forward auth and error pages. If the auth server cannot be found, the route answers 503. If the
 * server for error pages cannot be found, the route works without them.
 */
function withPeers(
  view: StoreView,
  entry: RouteEntry<PeerName>,
  find: (name: PeerName, uri: string) => Peer,
): RouteEntry {
  const problems = [...entry.problems]
  const steps = entry.steps.flatMap((step): readonly Step[] => {
    if (!('peer' in step)) return [step]
    const isAuth = step.kind === 'forward-auth'
    const report = (cause: string): undefined =>
      void problems.push(
        `${routeUrl(entry.route)} ${isAuth ? 'answers 503, because forward auth fails' : 'has no error pages'}: ${cause}`,
      )
    const peer = orElse(() => find(step.peer, step.uri), report)
    if (!peer) return isAuth ? [UNAVAILABLE] : []
    const service = view.get('service', peer.serviceId ?? '')
    // If the server has no serving task, report that but keep the step: the proxy notices by itself when a task starts serving.
    if (
      service &&
      !peer.external &&
      !view.tasksOfService(service.id).some((task) => task.httpRole && getsTraffic(task))
    )
      report(`no task of ${service.spec.Name} takes requests of the proxy yet: see "swarmctl why ${service.spec.Name}"`)
    return [{ ...step, peer }]
  })
  return { ...entry, steps, problems }
}

function certificateOf(entries: readonly RouteEntry[]): HostRoutes['certificate'] {
  const secure = entries.filter(({ route, isActive }) => isActive && route.scheme === 'https')
  if (secure.length === 0) return 'none'
  const isPrivate = secure.some(({ route: { options } }) => options.acme === false || options.certificate)
  return secure.find(({ given }) => given)?.given ?? (isPrivate ? 'cluster' : 'acme')
}

/** The ACME server that a host's routes name. If they disagree, the route with the lowest priority wins, usually the one for `/`. */
function acmeChoice(view: StoreView, entries: readonly RouteEntry[]): AcmeChoice | undefined {
  for (const { service, route, isActive } of entries.toReversed()) {
    const { acme, acmeEab } = route.options
    if (!isActive || route.scheme !== 'https' || typeof acme !== 'string') continue
    if (!acmeEab) return { directory: acme, eab: undefined }
    const { used, newest } = chooseVersion(view, service.spec, { option: 'acme.eab', name: acmeEab, host: route.host })
    return { directory: acme, eab: (used ?? newest)?.spec.Name ?? acmeEab }
  }
  return undefined
}

// A route from Traefik labels may exempt a path such as /s/ from the access check of a broader route. The proxy ignores letter case in
// paths, but Traefik does not: it sends /S/x to the protected route. So such routes are marked as strict, and are matched as in Traefik.

interface Guarded {
  readonly route: Route
  readonly steps: readonly Step[]
}

/**
 * The routes that get `SiteRoute.isStrict`. They match paths exactly as Traefik does, so that they do not take a request for which another
 * route has access checks.
 * @param all the routes, highest priority first
 */
function strictRoutes(all: readonly Guarded[]): ReadonlySet<Route> {
  const guards = all.flatMap(({ route, steps }, rank) =>
    steps
      .filter((step) => isGuard(step) || blocksClients(step))
      .map((step) => ({ route, rank, path: route.path.toLowerCase(), step, key: JSON.stringify(step) })),
  )
  const byHost = groupBy(guards, ({ route }) => route.host)
  const strict = all.filter(({ route: { scheme, host, path: given, match, when }, steps }, rank) => {
    // `match: 'folder'` comes only from swarmctl's own labels, whose paths are meant to ignore letter case.
    if (match === 'folder' || (given === '' && !when)) return false
    const path = given.toLowerCase()
    const own = new Set(steps.map((step) => JSON.stringify(step)))
    const isOpen = !steps.some(blocksClients)
    return [...new Set([host, host.replace(/^[^.]+/, '*'), ''])].some((outer) =>
      byHost
        .get(outer)
        ?.some(
          (guard) =>
            (outer !== host || guard.rank > rank) &&
            guard.route.scheme === scheme &&
            (path.startsWith(guard.path) || guard.path.startsWith(path)) &&
            (isOpen || blocksClients(guard.step)) &&
            !own.has(guard.key),
        ),
    )
  })
  return new Set(strict.map(({ route }) => route))
}
