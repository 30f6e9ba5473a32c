// Finds the servers that the proxy calls besides a route's own tasks: for forward auth and for error pages. The proxy is not on any
// service's network, so a service that it calls becomes a back end, like a service with routes.

import { urlHost } from '../../api/http/url-host.ts'
import { specsInUse } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import { type Peer, type PeerName, type PeerUrl, type Route, routeUrl } from '../../api/routes/route.ts'
import { orElse } from '../../api/routes/route-values.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { sectionsOf } from '../../traefik/traefik-middlewares.ts'
import { traefikService } from '../../traefik/traefik-services.ts'
import type { StoreView } from '../store/types.ts'
import { servingHost } from '../tasks/external.ts'
import { type RouteReader, usesHostOrNoNetwork } from './service-routes.ts'

/** Matches hosts that mean the proxy itself (localhost, 127.x, 0.x) or the tasks behind it (240.x, the default back-end subnet). */
const OWN_ADDRESS = /^(127|0|240)\.[\d.]+$|(^|\.)localhost$/
/** The kinds of route steps that may be skipped when the proxy calls a route's tasks directly, for forward auth or error pages. */
const PASSABLE: readonly string[] = ['allow', 'allow-hosts', 'headers', 'cors', 'cookie', 'max-body', 'error-pages']

/** A route, and how the proxy reaches its tasks. */
export interface Served extends Pick<Peer, 'external' | 'port' | 'tls'> {
  readonly service: Service
  readonly route: Route
}

/**
 * Resolves the servers that routes name for forward auth or error pages. An instance caches its results, so use it only until the store
 * changes.
 */
export class RoutePeers {
  readonly #view: StoreView
  readonly #services = new Map<string, readonly Service[]>()

  constructor(view: StoreView) {
    this.#view = view
  }

  /** The ids of the services that any route uses for forward auth or error pages. */
  asked(read: RouteReader): ReadonlySet<string> {
    const ids = this.#view
      .list('service')
      .flatMap(specsInUse)
      .flatMap((spec) => {
        const names = read(spec).routes.flatMap(({ steps }) =>
          steps.flatMap((step) => ('peer' in step ? [step.peer] : [])),
        )
        return names.flatMap((name) =>
          orElse(
            () => this.#service(name, spec)?.id ?? [],
            () => [],
          ),
        )
      })
    return new Set(ids)
  }

  /**
   * Decides how the proxy reaches the server `name`.
   * @param user the spec of the service whose route names the server
   * @param served the routes of the cluster by host, highest priority first
   * @throws {ValueError} with the reason why the proxy cannot call that server
   */
  resolve(name: PeerName, uri: string, user: ServiceSpec, served: ReadonlyMap<string, readonly Served[]>): Peer {
    const service = this.#service(name, user)
    const external = service && servingHost(this.#view, service)
    if (name.kind === 'traefik-service') {
      if (!service) throw new ValueError(`no label defines the service ${name.name}`)
      const { port = 80, options } = traefikService(sectionsOf(service.spec.Labels, 'services').get(name.name)!)
      const tls = options.protocol === 'https' ? { name: '', verifies: true } : undefined
      return { serviceId: service.id, ...(external && { external }), port, protocol: options.protocol, tls, origin: '' }
    }
    const { isSecure, port, verifies } = name
    // A server outside the cluster knows no service's short name, and has no certificate for it.
    const host = external && !shortName(name.host).includes('.') ? external : name.host
    const direct: Peer = {
      port: port ?? (isSecure ? 443 : 80),
      tls: isSecure ? { name: host, verifies } : undefined,
      origin: `${isSecure ? 'https' : 'http'}://${host === external ? urlHost(host) : host}${port ? `:${port}` : ''}`,
    }
    if (service) return { ...direct, serviceId: service.id, ...(external && { external }) }
    const own = [80, 443].includes(direct.port) ? ownRoute(name, uri, served.get(host) ?? []) : undefined
    if (own)
      return {
        ...direct,
        serviceId: own.service.id,
        ...(own.external && { external: own.external }),
        port: own.port,
        protocol: own.route.options.protocol,
        tls: own.tls,
      }
    if (OWN_ADDRESS.test(host)) throw new ValueError(`${host} is the proxy itself: name a service`)
    if (!shortName(host).includes('.')) throw new ValueError(`no service has the name ${shortName(host)}`)
    return direct
  }

  #service(name: PeerName, user: ServiceSpec): Service | undefined {
    const key = JSON.stringify([name, networksOf(user)])
    const found = this.#services.get(key) ?? peerCandidates(this.#view.list('service'), name, user)
    this.#services.set(key, found)
    const [service, second] = found
    if (second) {
      const names = found.map(({ spec }) => spec.Name ?? '').sort()
      throw new ValueError(`the name fits several services: ${names.slice(0, 3).join(', ')}`)
    }
    if (service && usesHostOrNoNetwork(service.spec))
      throw new ValueError(`the proxy cannot reach ${service.spec.Name} on the network host or none`)
    return service
  }
}

/**
 * The services that `name` may mean. The route's own stack is searched first. A network alias counts only on a network of the route's
 * service or stack, because an unrelated service may have the same alias, and forward auth would admit everybody if that service answers
 * 200.
 */
export function peerCandidates<S extends Pick<Service, 'spec' | 'httpRole'>>(
  services: readonly S[],
  name: PeerName,
  user: ServiceSpec,
): readonly S[] {
  const all = services.filter(({ httpRole }) => httpRole !== 'proxy')
  if (name.kind === 'traefik-service')
    return all.filter(({ spec }) => sectionsOf(spec.Labels, 'services').has(name.name))
  const wanted = shortName(name.host)
  const stack = name.stack ? all.filter(({ spec }) => spec.Labels?.[STACK_LABEL] === name.stack) : []
  const near = new Set([user, ...stack.map(({ spec }) => spec)].flatMap(networksOf))
  const named = (text: string) => all.filter(({ spec }) => spec.Name?.toLowerCase() === text.toLowerCase())
  const hasAlias = ({ spec }: S): boolean =>
    (spec.TaskTemplate?.Networks ?? []).some(
      ({ Target = '', Aliases = [] }) => near.has(Target) && Aliases.some((alias) => alias.toLowerCase() === wanted),
    )
  const inStack = name.stack ? [named(`${name.stack}_${wanted}`), stack.filter(hasAlias)] : []
  return [...inStack, named(wanted), all.filter(hasAlias)].find(({ length }) => length > 0) ?? []
}

export function shortName(host: string): string {
  return host.replace(/^tasks\.(?=[^.]+$)/, '')
}

function networksOf({ TaskTemplate }: ServiceSpec): readonly string[] {
  return (TaskTemplate?.Networks ?? []).flatMap(({ Target }) => Target ?? [])
}

/**
 * Finds the cluster's own route for this URL, so that the proxy can call the route's tasks directly. If the proxy sent the request through
 * itself, it would replace the forwarded headers, and the auth server would check its own host instead of the protected one. Wildcard
 * routes are ignored, because some of their host names may point elsewhere.
 */
function ownRoute({ host, isSecure }: PeerUrl, uri: string, ofHost: readonly Served[]): Served | undefined {
  if (ofHost.length === 0) return undefined
  const path = uri.replace(/\?.*/, '').toLowerCase()
  const rank = ({ route }: Served): number =>
    Number(route.options.weight !== undefined) * 2 + Number((route.scheme === 'https') !== isSecure)
  const [own] = ofHost.filter(({ route }) => takes(route, path)).sort((a, b) => rank(a) - rank(b))
  if (!own) throw new ValueError(`no route of ${host} takes ${path}`)
  const step = own.route.steps.find(({ kind }) => !PASSABLE.includes(kind))
  if (step || own.route.when)
    throw new ValueError(`${routeUrl(own.route)} has rules of its own: name the service ${own.service.spec.Name}`)
  return own
}

function takes({ match, path: given }: Route, path: string): boolean {
  const own = given.toLowerCase()
  return path === own || (match !== 'exact' && path.startsWith(match === 'folder' ? `${own}/` : own))
}
