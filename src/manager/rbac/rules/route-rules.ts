// Rules for a deployer's route labels. Traefik's labels are checked even if the cluster ignores them, because a real Traefik may not.

import { labelRoutes } from '../../../api/http/route-labels.ts'
import { specsInUse } from '../../../api/object-facts.ts'
import type { Service } from '../../../api/objects.ts'
import type { PeerName, Route, RouteStep } from '../../../api/routes/route.ts'
import { orElse } from '../../../api/routes/route-values.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { traefikRoutes } from '../../../traefik/traefik-labels.ts'
import { middlewareSteps, referenced, sectionsOf, sharedMiddlewares } from '../../../traefik/traefik-middlewares.ts'
import { parseRule } from '../../../traefik/traefik-rule.ts'
import { namesIn, versionsOf } from '../../http/route-objects.ts'
import { peerCandidates, shortName } from '../../http/route-peers.ts'
import { middlewareFinder } from '../../http/service-routes.ts'
import { allowsHost } from '../exceptions.ts'
import { isNeighbour } from './network-rules.ts'
import { ownsName, stackIn } from './stack-names.ts'
import type { Scope, Violation } from './violation.ts'

/** Matches Traefik labels that a deployer may not set: those for other protocols, and those that send requests to an arbitrary URL. */
const BEYOND_ROUTES = /^traefik\.(tcp|udp|tls|frontend)\.|\.loadbalancer\.server\.url$/i
const TRAEFIK = /^\s*traefik\./i
/** Maximum number of auth and error-page servers that a service's routes may name. Looking up each one blocks the leader. */
const MAX_PEERS = 100

/** The parsed routes of each spec. They are cached, because parsing the labels of all other services is most of the work. */
const parsed = new WeakMap<ServiceSpec, readonly Route[]>()

/** The services outside the stack. */
interface Outside {
  readonly services: readonly Service[]
  readonly routes: ReadonlyMap<Service, readonly Route[]>
  readonly hosts: ReadonlySet<string>
  /** without the hosts that only old tasks have, which another stack may take */
  readonly wantedHosts: ReadonlySet<string>
}

type FindMiddleware = ReturnType<typeof middlewareFinder>

export function routeViolations(spec: ServiceSpec, scope: Scope): readonly Violation[] {
  const find = middlewareFinder(scope.view)
  const services = scope.view.list('service').filter((service) => stackIn(service.spec) !== scope.stack)
  const theirs = new Map(
    services.map((service) => [service, specsInUse(service).flatMap((one) => routesOf(one, find))]),
  )
  const hosts = new Set([...theirs.values()].flat().map(({ host }) => host))
  const wantedHosts = new Set(services.flatMap((service) => routesOf(service.spec, find)).map(({ host }) => host))
  const outside = { services, routes: theirs, hosts, wantedHosts }
  const routes = routesOf(spec, find)
  const labelSets = [spec.Labels ?? {}, spec.TaskTemplate?.ContainerSpec?.Labels ?? {}]
  const peers = peersIn([...routes.flatMap(({ steps }) => steps), ...middlewareStepsIn(spec.Labels)])
  return [
    ...hostViolations(routes, labelSets, outside, scope),
    ...objectViolations(routes, spec, scope),
    ...(peers.length > MAX_PEERS
      ? [{ rule: 'route', does: `lets the proxy ask more than ${MAX_PEERS} URLs`, detail: peers } as const]
      : peers.flatMap((step) => peerViolations(step, spec, outside, scope))),
    ...labelSets.flatMap((labels) => traefikViolations(labels, outside, scope)),
    ...traefikNameViolations(spec, services, scope),
    ...impostorViolations(spec, outside),
  ]
}

function routesOf(spec: ServiceSpec, find: FindMiddleware): readonly Route[] {
  const known = parsed.get(spec)
  if (known) return known
  let borrows = false
  const ofTraefik = traefikRoutes(spec.Labels, (name) => {
    borrows = true
    return find(name)
  })
  const routes = [...labelRoutes(spec.Labels).routes, ...ofTraefik.routes]
  if (!borrows) parsed.set(spec, routes)
  return routes
}

/** The steps of all middlewares that the labels define, even unused ones: a router of another service may refer to them. */
function middlewareStepsIn(labels: Labels | undefined): readonly RouteStep[] {
  const own = sharedMiddlewares([labels])
  const stepsOf = (name: string) =>
    middlewareSteps(
      name,
      'https',
      (one) => own.get(one),
      () => {},
    )
  return [...own.keys()].flatMap((name) =>
    orElse(
      () => stepsOf(name),
      () => [],
    ),
  )
}

/**
 * Refuses hosts that lack an exception, or that another stack uses. Stacks cannot share a host, because with a longer path, a weight or a
 * certificate, a route could take another stack's requests.
 */
function hostViolations(
  routes: readonly Route[],
  labelSets: readonly Labels[],
  outside: Outside,
  { exceptions }: Scope,
): readonly Violation[] {
  const routers = labelSets.flatMap((labels) => [...sectionsOf(labels, 'routers').values()])
  const ofRules = routers.flatMap((router) => {
    const rule = router.get('rule')
    return rule
      ? orElse<readonly { host: string }[], readonly { host: string }[]>(
          () => parseRule(rule),
          () => [{ host: '', rule }],
        )
      : []
  })
  return [...groupBy([...routes, ...ofRules], ({ host }) => host)].flatMap(([host, detail]): readonly Violation[] => {
    if (host === '') return [{ rule: 'host', does: 'has a router that may match any host', detail }]
    const does = `has a route for ${host}`
    if (outside.wantedHosts.has(host))
      return [{ rule: 'host', does: `${does}, which is in use outside its stack`, detail }]
    if (allowsHost(exceptions, host)) return []
    return [{ rule: 'host', does, flag: host.includes('*') ? `--host '${host}'` : `--host ${host}` }]
  })
}

/**
 * Refuses routes that name a secret or config outside the stack. Each name is checked with and without the stack's prefix, because a route
 * falls back to the name without it once the stack's own object is gone.
 */
function objectViolations(
  routes: readonly Route[],
  spec: ServiceSpec,
  { view, stack, exceptions }: Scope,
): readonly Violation[] {
  return (['secret', 'config'] as const).flatMap((kind) => {
    const uses = routes.flatMap((route) => namesIn(route, kind).map((name) => ({ route, name })))
    return [...groupBy(uses, ({ name }) => name)].flatMap(([name, ofName]): readonly Violation[] => {
      const meant = [spec, {}].flatMap((user) => versionsOf(view, user, kind, name))
      if (
        meant.every(
          (object) => stackIn(object.spec) === stack || exceptions[`${kind}s`].includes(object.spec.Name ?? ''),
        )
      )
        return []
      const does = `names the ${kind} ${name} in a route, which may mean one outside its stack`
      return ofName.map(({ route }) => ({ rule: 'route', does, detail: roleOf(route, name) }))
    })
  })
}

/**
 * How the route uses the secret or config `name`. A changed use counts as a new violation, so that a deployer cannot, for example, serve a
 * config as a public page that an admin has named as a CA.
 */
function roleOf({ host, steps, options }: Route, name: string): unknown {
  const inSteps = steps.flatMap((step) => ('name' in step && step.name === name ? [step.kind] : []))
  return [host, inSteps, Object.entries(options).filter(([, value]) => value === name)]
}

interface PeerStep {
  readonly kind: string
  readonly peer: PeerName
  readonly uri: string
}

function peersIn(steps: readonly RouteStep[]): readonly PeerStep[] {
  const all = steps.flatMap((step) => ('peer' in step ? [{ kind: step.kind, peer: step.peer, uri: step.uri }] : []))
  return [...new Map(all.map((step) => [JSON.stringify(step), step])).values()]
}

/**
 * Limits which servers a route may call for forward auth or error pages. Otherwise a deployer could read from any service, because the
 * proxy reaches them all, bypasses their address allowlists, and shows the answer to the client.
 */
function peerViolations(step: PeerStep, spec: ServiceSpec, outside: Outside, scope: Scope): readonly Violation[] {
  const { peer } = step
  const name = peer.kind === 'url' ? shortName(peer.host) : peer.name
  // The admin has chosen which ports and paths of an outside host the proxy reaches.
  if (mayMeanExternal(peer, spec, scope)) {
    const first = firstChoice(peer, scope)
    const stored = first === undefined ? undefined : scope.view.byName('service', first)?.spec
    const isMeant = (one = ''): boolean => one.toLowerCase() === first
    const isInside = stored ? stackIn(stored) === scope.stack && !externalHost(stored) : scope.planned?.some(isMeant)
    if (isInside) return []
    const advice = first && !stored ? `For a service of your stack, write its full name ${first}` : undefined
    return [{ rule: 'route', does: `lets the proxy ask ${name}, which is outside the cluster`, detail: step, advice }]
  }
  const found = peerCandidates(outside.services, peer, spec)
  const isOwnName = !name.includes('.') && (!name.includes('_') || ownsName(scope, name))
  const isOwn = peer.kind !== 'url' || (isOwnName && !outside.hosts.has(peer.host))
  if (found.length > 0 ? found.every((service) => isNeighbour(service, scope)) : isOwn) return []
  return [{ rule: 'route', does: `lets the proxy ask ${name}, which is outside its stack`, detail: step }]
}

/** The name, in lower case, of the stack's service that the proxy prefers to all others for this server. */
function firstChoice(peer: PeerName, { stack }: Scope): string | undefined {
  return peer.kind === 'url' && peer.stack === stack ? `${stack}_${shortName(peer.host)}`.toLowerCase() : undefined
}

/** Whether the name fits an external service. An alias counts on every network that the stack is on or may join. */
function mayMeanExternal(peer: PeerName, user: ServiceSpec, { view, stack, exceptions }: Scope): boolean {
  const all = view.list('service')
  const externals = all.filter(({ spec }) => externalHost(spec))
  if (externals.length === 0) return false
  const own = [user, ...all.map(({ spec }) => spec).filter((spec) => stackIn(spec) === stack)]
  const Networks = [
    ...own.flatMap(({ TaskTemplate }) => TaskTemplate?.Networks ?? []),
    ...exceptions.networks.flatMap((name) => view.byName('network', name) ?? []).map(({ id }) => ({ Target: id })),
  ]
  return peerCandidates(externals, peer, { TaskTemplate: { Networks } }).length > 0
}

/** Refuses to remove a service if a route that asks it would then ask an external service of the same name. */
export function uncoveredHostViolation(removed: Service, scope: Scope): Violation | undefined {
  const all = scope.view.list('service')
  if (externalHost(removed.spec) || !all.some(({ spec }) => externalHost(spec))) return undefined
  const find = middlewareFinder(scope.view)
  const asks = (spec: ServiceSpec | undefined): boolean =>
    spec !== undefined &&
    peersIn([...routesOf(spec, find).flatMap(({ steps }) => steps), ...middlewareStepsIn(spec.Labels)]).some(
      ({ peer }) => firstChoice(peer, scope) === removed.spec.Name?.toLowerCase() && mayMeanExternal(peer, spec, scope),
    )
  // An update that fails may roll back by itself.
  const mayAsk = (user: Service): boolean =>
    specsInUse(user).some(asks) || (user.updateStatus?.State === 'updating' && asks(user.previousSpec))
  if (!all.some((user) => user.id !== removed.id && mayAsk(user))) return undefined
  return {
    rule: 'route',
    does: 'answers for a route that would otherwise ask a host outside the cluster',
    advice: `First remove that route, or write the full name ${removed.spec.Name} in it`,
  }
}

/** Refuses Traefik labels that reach beyond the stack. The names of Traefik's middlewares are global, so stacks must not share them. */
function traefikViolations(labels: Labels, { services }: Outside, scope: Scope): readonly Violation[] {
  if (!Object.keys(labels).some((label) => TRAEFIK.test(label))) return []
  const beyond = Object.entries(labels)
    .filter(([label]) => BEYOND_ROUTES.test(label.trim()))
    .map(([label, detail]): Violation => ({ rule: 'route', does: `has the label ${label}`, detail }))
  const own = sectionsOf(labels, 'middlewares')
  const defining = groupBy(
    services.flatMap((service) =>
      [...sectionsOf(service.spec.Labels, 'middlewares').keys()].map((name) => ({ name, service })),
    ),
    ({ name }) => name,
  )
  const usedOutside = new Set(services.flatMap(({ spec }) => middlewaresUsed(spec.Labels)))
  const defined = [...own]
    .filter(([name]) => defining.has(name) || usedOutside.has(name))
    .map(([name, fields]): Violation => {
      const does = `defines the middleware ${name}, whose name is in use outside its stack`
      return {
        rule: 'route',
        does,
        detail: Object.fromEntries(fields),
        advice: `Use a name that begins with ${scope.stack}-`,
      }
    })
  const borrowed = middlewaresUsed(labels)
    .filter((name) => !own.has(name) && defining.get(name)?.some(({ service }) => !isNeighbour(service, scope)))
    .map((name): Violation => ({ rule: 'route', does: `uses the middleware ${name} from outside its stack` }))
  return [...beyond, ...defined, ...borrowed]
}

function middlewaresUsed(labels: Labels = {}): readonly string[] {
  return Object.entries(labels)
    .filter(([label]) => TRAEFIK.test(label) && /\.middlewares(\[\d+\])?$/i.test(label.trim()))
    .flatMap(([, list]) => list.split(',').map((item) => referenced(item.trim())))
}

/** Refuses a service whose name or alias would make another stack's route call this service instead of the intended auth server. */
function impostorViolations(spec: ServiceSpec, { services, routes }: Outside): readonly Violation[] {
  const all = [...services, { spec }]
  const isMistaken = ({ peer }: PeerStep, user: Service): boolean => {
    const isMeant = peer.kind === 'url' && shortName(peer.host) === spec.Name?.toLowerCase()
    return !isMeant && peerCandidates(all, peer, user.spec).some((one) => one.spec === spec)
  }
  const isImpostor = [...routes].some(([user, own]) =>
    peersIn(own.flatMap(({ steps }) => steps)).some((step) => isMistaken(step, user)),
  )
  if (!isImpostor) return []
  const detail = [spec.TaskTemplate?.Networks, [...sectionsOf(spec.Labels, 'services').keys()]]
  return [{ rule: 'route', does: 'has a name by which a route outside its stack asks another service', detail }]
}

// In a real Traefik, all stacks share one namespace. Traefik merges services with the same name, and drops conflicting routers.

const SECTION = /^traefik\.(http|tcp|udp)\.(router|service)s\.([^.]+)\.(.*)$/
const NAMES_SERVICE = /(^|\.)(service|fallback|(services|mirrors)\[\d+\]\.name)$/
/** Matches services of other providers, such as `api@internal`, the dashboard with all routes. `noop@internal` is harmless. */
const OF_OTHER_PROVIDER = / service (?!noop@internal$).*@/

function traefikNameViolations(spec: ServiceSpec, outside: readonly Service[], { stack }: Scope): readonly Violation[] {
  const labels = traefikLabels(spec)
  if (labels.length === 0) return []
  const taken = new Set(outside.flatMap((service) => namesOf(service.spec)))
  const advice = `Use a name that begins with ${stack}-`
  return namesOf(spec).flatMap((name): readonly Violation[] => {
    if (OF_OTHER_PROVIDER.test(name)) return [{ rule: 'route', does: `names Traefik's ${name}, which is of no stack` }]
    if (!taken.has(name)) return []
    return [{ rule: 'route', does: `names Traefik's ${name}, which is in use outside its stack`, advice }]
  })
}

/** The routers and services that the labels define or refer to, such as "http router shop". */
function namesOf(spec: ServiceSpec): readonly string[] {
  const sections = traefikLabels(spec).flatMap(([label, value]) => {
    const [, protocol, kind, name, field = ''] = SECTION.exec(label) ?? []
    return protocol ? [{ protocol, kind, name, field, value }] : []
  })
  const defined = sections.map(({ protocol, kind, name }) => `${protocol} ${kind} ${name}`)
  // Traefik names a missing router or service after the Swarm service.
  const fallback = (spec.Name?.toLowerCase().match(/[a-z0-9]+/g) ?? []).join('-')
  const defaults = [...new Set(['http', ...sections.map(({ protocol }) => protocol)])]
    .flatMap((protocol) => [`${protocol} router `, `${protocol} service `])
    .filter((prefix) => !defined.some((name) => name.startsWith(prefix)))
    .map((prefix) => `${prefix}${fallback}`)
  const referred = sections
    .filter(({ field }) => NAMES_SERVICE.test(field))
    .map(({ protocol, value }) => `${protocol} service ${value.replace(/@(docker|swarm)$/, '')}`)
  return [...new Set([...defined, ...defaults, ...referred])]
}

function traefikLabels({ Labels, TaskTemplate }: ServiceSpec): readonly (readonly [string, string])[] {
  return [Labels, TaskTemplate?.ContainerSpec?.Labels]
    .flatMap((labels) => Object.entries(labels ?? {}))
    .map(([label, value]) => [label.trim().toLowerCase(), value.trim().toLowerCase()] as const)
    .filter(([label]) => label.startsWith('traefik.'))
}
