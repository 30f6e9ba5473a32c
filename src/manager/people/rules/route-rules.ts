// What a deployer's labels may tell the HTTP proxy. Traefik's labels count even if the cluster ignores them, because a real Traefik may not.

import type { PeerName, Route } from '../../../api/http/route.ts'
import { labelRoutes } from '../../../api/http/route-labels.ts'
import { orElse } from '../../../api/http/route-values.ts'
import { traefikRoutes } from '../../../api/http/traefik-labels.ts'
import { referenced, sectionsOf } from '../../../api/http/traefik-middlewares.ts'
import { parseRule } from '../../../api/http/traefik-rule.ts'
import type { Service } from '../../../api/objects.ts'
import { allowsHost } from '../../../api/people/exceptions.ts'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import { namesIn, versionsOf } from '../../http/route-objects.ts'
import { peerCandidates, shortName } from '../../http/route-peers.ts'
import { middlewareFinder } from '../../http/service-routes.ts'
import type { Breach, Scope } from './breach.ts'
import { isNeighbour } from './network-rules.ts'
import { ownsName, stackIn } from './stack-names.ts'

/** Routers for other protocols, and servers that are not the service's tasks. */
const BEYOND_ROUTES = /^traefik\.(tcp|udp|tls|frontend)\.|\.loadbalancer\.server\.url$/i
const TRAEFIK = /^traefik\./i

/** Parsing the labels of all other services is the larger part of the work. */
const parsed = new WeakMap<ServiceSpec, readonly Route[]>()

export function routeBreaches(spec: ServiceSpec, scope: Scope): readonly Breach[] {
  const foreign = scope.view.list('service').filter((service) => stackIn(service.spec) !== scope.stack)
  const routes = routesOf(spec, scope)
  const labelSets = [spec.Labels ?? {}, spec.TaskTemplate?.ContainerSpec?.Labels ?? {}]
  return [
    ...hostBreaches(routes, labelSets, foreign, scope),
    ...routes.flatMap((route) => objectBreaches(route, spec, scope)),
    ...routes.flatMap(peersOf).flatMap((step) => peerBreaches(step, spec, foreign, scope)),
    ...labelSets.flatMap((labels) => traefikBreaches(labels, foreign, scope)),
    ...impostorBreaches(spec, foreign, scope),
  ]
}

function routesOf(spec: ServiceSpec, { view }: Scope): readonly Route[] {
  const known = parsed.get(spec)
  if (known) return known
  let borrows = false
  const borrowed = traefikRoutes(spec.Labels, (name) => {
    borrows = true
    return middlewareFinder(view)(name)
  })
  const routes = [...labelRoutes(spec.Labels).routes, ...borrowed.routes]
  if (!borrows) parsed.set(spec, routes)
  return routes
}

/** A host belongs to one stack: a longer path, a weight or a certificate would take another's requests. */
function hostBreaches(
  routes: readonly Route[],
  labelSets: readonly Labels[],
  foreign: readonly Service[],
  scope: Scope,
): readonly Breach[] {
  const rules = labelSets.flatMap((labels) =>
    [...sectionsOf(labels, 'routers').values()].flatMap((one) => one.get('rule') ?? []),
  )
  const hostsIn = (rule: string): readonly string[] =>
    orElse(
      () => parseRule(rule).map(({ host }) => host),
      () => [''],
    )
  const hosts = new Set([...routes.map(({ host }) => host), ...rules.flatMap(hostsIn)])
  if (hosts.size === 0) return []
  const taken = new Set(foreign.flatMap(({ spec }) => routesOf(spec, scope).map(({ host }) => host)))
  return [...hosts].flatMap((host): readonly Breach[] => {
    const detail = [routes.filter((route) => route.host === host), rules.filter((rule) => hostsIn(rule).includes(host))]
    if (host === '') return [{ rule: 'host', does: 'has a router that may match any host', detail }]
    const does = `has a route for ${host}`
    if (taken.has(host)) return [{ rule: 'host', does: `${does}, which is in use outside its stack`, detail }]
    return allowsHost(scope.exceptions, host)
      ? []
      : [{ rule: 'host', does, flag: host.includes('*') ? `--host '${host}'` : `--host ${host}` }]
  })
}

/** A name also counts without the stack in front, as soon as the stack's own object is gone. */
function objectBreaches(route: Route, spec: ServiceSpec, { view, stack }: Scope): readonly Breach[] {
  return (['secret', 'config'] as const).flatMap((kind) =>
    namesIn(route, kind)
      .filter((name) =>
        [spec, {}].some((user) => versionsOf(view, user, kind, name).some((one) => stackIn(one.spec) !== stack)),
      )
      .map((name): Breach => {
        const does = `names the ${kind} ${name} in a route, which may mean one outside its stack`
        return { rule: 'route', does, detail: roleOf(route, name) }
      }),
  )
}

/** A config that an admin has named as a CA must not become a public page. */
function roleOf({ host, steps, options }: Route, name: string): unknown {
  const inSteps = steps.flatMap((step) => ('name' in step && step.name === name ? [step.kind] : []))
  return [host, inSteps, Object.entries(options).filter(([, value]) => value === name)]
}

interface PeerStep {
  readonly kind: string
  readonly peer: PeerName
  readonly uri: string
}

function peersOf({ steps }: Route): readonly PeerStep[] {
  return steps.flatMap((step) => ('peer' in step ? [step] : []))
}

/** The proxy reaches every service, passes the lists of allowed addresses, and shows the answer to the client. */
function peerBreaches(step: PeerStep, spec: ServiceSpec, foreign: readonly Service[], scope: Scope): readonly Breach[] {
  const { kind, peer, uri } = step
  const name = peer.kind === 'url' ? shortName(peer.host) : peer.name
  const found = peerCandidates(foreign, peer, spec)
  const isShort = peer.kind !== 'url' || /^[^._]+$/.test(name)
  const isOwn = isShort || (ownsName(scope, name) && !name.includes('.'))
  if (found.length > 0 ? found.every((service) => isNeighbour(service, scope)) : isOwn) return []
  return [{ rule: 'route', does: `lets the proxy ask ${name}, which is outside its stack`, detail: [kind, peer, uri] }]
}

/** All services share the names of Traefik's middlewares. */
function traefikBreaches(labels: Labels, foreign: readonly Service[], scope: Scope): readonly Breach[] {
  if (!Object.keys(labels).some((label) => TRAEFIK.test(label))) return []
  const beyond = Object.entries(labels)
    .filter(([label]) => BEYOND_ROUTES.test(label.trim()))
    .map(([label, detail]): Breach => ({ rule: 'route', does: `has the label ${label}`, detail }))
  const own = sectionsOf(labels, 'middlewares')
  const definers = (name: string): readonly Service[] =>
    foreign.filter(({ spec }) => sectionsOf(spec.Labels, 'middlewares').has(name))
  const isUsedOutside = (name: string): boolean =>
    foreign.some((service) => middlewaresUsed(service.spec.Labels).includes(name))
  const defined = [...own]
    .filter(([name]) => definers(name).length > 0 || isUsedOutside(name))
    .map(([name, fields]): Breach => {
      const does = `defines the middleware ${name}, whose name is in use outside its stack`
      return { rule: 'route', does, detail: Object.fromEntries(fields) }
    })
  const borrowed = middlewaresUsed(labels)
    .filter((name) => !own.has(name) && !definers(name).every((service) => isNeighbour(service, scope)))
    .map((name): Breach => ({ rule: 'route', does: `uses the middleware ${name} from outside its stack` }))
  return [...beyond, ...defined, ...borrowed]
}

function middlewaresUsed(labels: Labels = {}): readonly string[] {
  return Object.entries(labels)
    .filter(([label]) => TRAEFIK.test(label.trim()) && /\.middlewares(\[\d+\])?$/i.test(label.trim()))
    .flatMap(([, list]) => list.split(',').map((item) => referenced(item.trim())))
}

/** A route of another stack that names its login server by an alias would ask this service instead. */
function impostorBreaches(spec: ServiceSpec, foreign: readonly Service[], scope: Scope): readonly Breach[] {
  const all = [...foreign, { spec }]
  const isMistaken = ({ peer }: PeerStep, user: Service): boolean => {
    const isMeant = peer.kind === 'url' && shortName(peer.host) === spec.Name?.toLowerCase()
    return !isMeant && peerCandidates(all, peer, user.spec).some((one) => one.spec === spec)
  }
  const users = foreign.filter(({ httpRole }) => httpRole === 'backend')
  if (
    !users.some((user) =>
      routesOf(user.spec, scope)
        .flatMap(peersOf)
        .some((step) => isMistaken(step, user)),
    )
  )
    return []
  const detail = [spec.TaskTemplate?.Networks, [...sectionsOf(spec.Labels, 'services').keys()]]
  return [{ rule: 'route', does: 'has a name by which a route outside its stack asks another service', detail }]
}
