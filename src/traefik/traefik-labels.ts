// Translates the Traefik labels of a service (versions 2 and 3) into routes, and reports what it cannot translate. If an untranslated label
// may restrict access, the routes answer 503: dropping them would pass their requests to a broader route.

import { tlsOptions } from '../api/http/route-labels.ts'
import {
  isFallback,
  isGuard,
  MAX_ROUTES,
  type Route,
  type RouteOptions,
  type ServiceRoutes,
  UNAVAILABLE,
} from '../api/routes/route.ts'
import { itemsOf, numberOf, orElse, switchOf } from '../api/routes/route-values.ts'
import { HTTP_LABEL } from '../api/settings/routes.ts'
import { SERVICE } from '../api/settings/services.ts'
import { settingOf } from '../api/settings/table.ts'
import type { Labels } from '../api/spec.ts'
import { ValueError } from '../lib/go-text/strconv.ts'
import { parseAddress } from '../lib/ip/cidr.ts'
import { printable } from '../lib/text/escape-units.ts'
import { isLimit, type LimitUse, traefikLimits } from './traefik-limits.ts'
import {
  type Fields,
  type Middleware,
  middlewareSteps,
  referenced,
  type Sections,
  sectionsOf,
  sharedMiddlewares,
} from './traefik-middlewares.ts'
import { ifValid } from './traefik-options.ts'
import { includesHost, parseRule } from './traefik-rule.ts'
import { traefikService } from './traefik-services.ts'

/** Labels that are translated, or that the proxy does not need. */
const KNOWN: readonly RegExp[] = [
  /^traefik\.(enable|constraint(-label)?|tags|(docker|swarm)\.(network|lbswarm))$/,
  /^traefik\.http\.routers\.[^.]+\.(rule|rulesyntax|entrypoints|middlewares|service|priority)$/,
  /^traefik\.http\.routers\.[^.]+\.tls(\.(certresolver|options|domains\[\d+\]\.(main|sans(\[\d+\])?)))?$/,
  /^traefik\.http\.services\.[^.]+\.(middlewares|loadbalancer\.(server\.(port|scheme)|passhostheader))$/,
  /^traefik\.http\.services\.[^.]+\.loadbalancer\.sticky(\.cookie(\.(name|path|domain|maxage|httponly|secure|samesite))?)?$/,
  /^traefik\.http\.middlewares\./,
]
/** Matches unknown labels whose ending suggests that they are meant to restrict access to a router. */
const GUARDING =
  /^traefik\.(?!tcp|udp|frontend)[^.]+\..*\.(middlewares?|parentrefs|tls\.(options?|clientauth.*))(\[\d+\])?$/
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^traefik\.http\.services\..*healthcheck/i, "the service's own health check decides which tasks get requests"],
  [/\.serverstransport$/i, `use ${HTTP_LABEL}.tls-ca, tls-name or tls-verify`],
  [
    /^traefik\.http\.services\..*\.server\.url$/i,
    `for a server outside the cluster, set ${SERVICE.external.label} to its host on a service with 0 replicas, and use server.port and server.scheme`,
  ],
  [/^traefik\.(tcp|udp)\./i, 'publish the port instead'],
]
const SECURE_WORD = /https|(?<!in|un)secured?|ssl|tls|443/i
const PUBLIC_NAME =
  /^(?!.*\d{4})(?=.*(web|http|secure|ssl|tls|80|443))(web|https?|(in|un)?secured?|ssl|tls|public|ext(ernal)?|entrypoint|port|80|443|[-_]){1,6}$/i

interface Reading {
  readonly services: Sections
  readonly middleware: (name: string) => Middleware | undefined
  /** the TLS options that `io.swarmctl` labels set for tasks that serve HTTPS */
  readonly tls: () => RouteOptions
  readonly problems: Set<string>
}

export function traefikRoutes(
  labels: Labels | undefined,
  shared: (name: string) => Middleware | undefined,
): ServiceRoutes {
  const problems = new Set<string>()
  let isClosed = false
  for (const [label, value] of Object.entries(labels ?? {})) {
    const name = label.toLowerCase().trim()
    if (turnsOff(label, value)) return { routes: [], problems: [] }
    if (!name.startsWith('traefik.') || KNOWN.some((known) => known.test(name))) continue
    const guards = GUARDING.test(name)
    isClosed ||= guards
    problems.add(
      guards ? `label ${label} is unknown and may restrict access, so the service answers 503` : ignored(label),
    )
  }
  const own = sharedMiddlewares([labels])
  const reading: Reading = {
    services: sectionsOf(labels, 'services'),
    middleware: (name) => own.get(name) ?? shared(name),
    tls: () => tlsOptions(labels),
    problems,
  }
  const routes: Route[] = []
  const tooMany = { routes: [], problems: [`the routers have more than ${MAX_ROUTES} routes`] }
  for (const [name, router] of sectionsOf(labels, 'routers')) {
    const failed = (message: string): readonly Route[] => {
      const guards = mayGuard(router, reading)
      isClosed ||= guards
      problems.add(
        `router ${name} has no route${guards ? ' and may restrict access, so the service answers 503' : ''}: ${message}`,
      )
      return []
    }
    routes.push(...orElse(() => routesOf(name, router, reading), failed))
    if (routes.length > MAX_ROUTES) return tooMany
  }
  const all = [...routes, ...guardsOfWiderHosts(routes)]
  if (all.length > MAX_ROUTES) return tooMany
  const ownGuard =
    all.length > 0 && Object.keys(labels ?? {}).find((label) => settingOf('service', label.toLowerCase())?.guards)
  if (ownGuard) {
    const isOpen = !all.some(({ steps }) => steps.some(isGuard))
    isClosed ||= isOpen
    problems.add(`label ${ownGuard} has no effect without ${HTTP_LABEL}${isOpen ? ', so the service answers 503' : ''}`)
  }
  return {
    routes: isClosed ? all.map((route) => ({ ...route, steps: [UNAVAILABLE] })) : withoutForeignIdentities(all),
    problems: [...problems].map(printable),
  }
}

/** The first Traefik label that may restrict access to the service. */
export function guardingLabel(labels: Labels, shared: Reading['middleware']): string | undefined {
  if (Object.entries(labels).some(([label, value]) => turnsOff(label, value))) return undefined
  const own = sharedMiddlewares([labels])
  const middleware = (name: string) => own.get(name) ?? shared(name)
  return Object.entries(labels).find(([label, value]) => {
    const [, field] = /^traefik\.http\.(?:routers|services)\.[^.]+\.(middlewares|tls\.options)$/i.exec(label) ?? []
    return field && value !== 'default' && mayGuard(new Map([[field.toLowerCase(), value]]), { middleware })
  })?.[0]
}

function turnsOff(label: string, value: string): boolean {
  return label.toLowerCase().trim() === 'traefik.enable' && !/^(true|t|1)$/i.test(value.trim())
}

function ignored(label: string): string {
  const hint = HINTS.find(([pattern]) => pattern.test(label))?.[1]
  return `label ${label} has no effect${hint ? `: ${hint}` : ''}`
}

function mayGuard(router: Fields, { middleware }: Pick<Reading, 'middleware'>): boolean {
  const steps = () => middlewareSteps(router.get('middlewares') ?? '', 'https', middleware, () => {})
  return router.has('tls.options') || (ifValid(() => steps().some(isGuard)) ?? true)
}

/**
 * Returns copies of the wildcard routes that restrict access, one for each host that has a route with a lower priority. Without the copy,
 * that route would bypass the restriction, because the proxy tries the routes of an exact host first, whatever their priority.
 */
function guardsOfWiderHosts(routes: readonly Route[]): readonly Route[] {
  return routes
    .filter(
      ({ host, steps }) => /^(\*|$)/.test(host) && steps.some((step) => isGuard(step) || step.kind === 'unavailable'),
    )
    .flatMap((wide) => {
      const outranked = routes.filter(
        ({ scheme, host, priority }) =>
          scheme === wide.scheme && host !== wide.host && includesHost(wide.host, host) && priority < wide.priority,
      )
      return [...new Set(outranked.map(({ host }) => host))].map((host) => ({ ...wide, host }))
    })
}

function routesOf(name: string, router: Fields, reading: Reading): readonly Route[] {
  const rule = router.get('rule')
  if (!rule) throw new ValueError('it has no rule')
  const alternatives = parseRule(rule)
  const given = router.get('priority') || '0'
  const size = numberOf('priority', given.replace(/^-/, ''), 0, Number.MAX_SAFE_INTEGER)
  const priority = (given.startsWith('-') ? -size : size) || rule.length
  return schemesOf(name, router, reading).flatMap((scheme) => {
    const named = alternatives.filter(({ host }) => scheme === 'http' || !parseAddress(host))
    if (named.length < alternatives.length) reading.problems.add(`router ${name} serves no HTTPS for IP addresses`)
    const handling = orElse(
      () => handlingOf(name, router, scheme, reading),
      (message) => {
        reading.problems.add(`router ${name} answers 503: ${message}`)
        return { steps: [UNAVAILABLE], port: undefined, options: {} }
      },
    )
    const routes = named.map((alternative): Route => ({ ...alternative, scheme, priority, ...handling }))
    if (!/hostregexp/i.test(rule)) return routes
    if (scheme === 'https' && routes.every(({ host }) => host === ''))
      reading.problems.add(
        `router ${name} serves HTTPS only for hosts that another route names, because it has no certificate`,
      )
    // A catch-all redirect to HTTPS gets the lowest priority. Otherwise it would hide the other routes that name no host, and these cannot
    // be reached over HTTPS, because they have no certificate.
    return routes.map((route) => (isFallback(route) ? { ...route, priority: 0 } : route))
  })
}

/** Entry points are defined in Traefik's own configuration, not in labels, so their scheme is guessed from conventional names. */
function schemesOf(name: string, router: Fields, { problems }: Reading): readonly Route['scheme'][] {
  const hasTls = switchOf(router.get('tls') || String([...router.keys()].some((field) => field.startsWith('tls'))))
  // A router that names no entry point listens on all of them.
  const all = itemsOf(router.get('entrypoints') || 'web,websecure')
  const known = all.filter((one) => PUBLIC_NAME.test(one))
  const other = all.find((one) => !known.includes(one))
  if (known.length === 0)
    throw new ValueError(`the entry point ${other} may be a private port: name it web or websecure`)
  if (other) problems.add(`router ${name} has no route for the entry point ${other}`)
  return [...new Set(known.map((one) => (hasTls || SECURE_WORD.test(one) ? 'https' : 'http')))]
}

function handlingOf(
  name: string,
  router: Fields,
  scheme: Route['scheme'],
  { services, middleware, tls, problems }: Reading,
): Pick<Route, 'steps' | 'port' | 'options'> {
  if ((router.get('tls.options') || 'default') !== 'default')
    throw new ValueError('its tls.options may ask for client certificates')
  const types = new Set<string>()
  const uses: LimitUse[] = []
  const stepsOf = (fields: Fields, scope: string) =>
    middlewareSteps(
      fields.get('middlewares') ?? '',
      scheme,
      middleware,
      (label) => problems.add(ignored(label)),
      (options) => {
        types.add(options.type)
        if (isLimit(options)) uses.push({ options, scope })
      },
    )
  const steps = stepsOf(router, name)
  if (steps.some(({ kind }) => kind === 'redirect')) return { steps, port: undefined, options: {} }
  const wanted = router.get('service')
  if (wanted === 'noop@internal') return { steps: [...steps, UNAVAILABLE], port: undefined, options: {} }
  if (wanted?.endsWith('@internal')) throw new ValueError(`${wanted} is a part of Traefik itself: remove the router`)
  if (!wanted && services.size > 1) throw new ValueError('it names none of the services in the labels')
  const serviceName = wanted ? referenced(wanted) : ([...services.keys()][0] ?? '')
  const fields = services.get(serviceName) ?? (wanted ? undefined : new Map<string, string>())
  if (!fields) throw new ValueError(`the labels of this service do not define the service ${wanted}`)
  const service = traefikService(fields)
  const trust = service.options.protocol === 'https' ? tls() : undefined
  if (trust && Object.values(trust).every((value) => value === undefined))
    problems.add(
      `router ${name} needs a public certificate for its host in the tasks: otherwise set ${HTTP_LABEL}.tls-ca, tls-name or tls-verify`,
    )
  // No router's name has a dot.
  const all = [...steps, ...stepsOf(fields, `services.${serviceName}`), ...service.steps]
  const identities = identitiesOf({ steps: all }).filter((header) => !CREDENTIALS.includes(header))
  const limits = traefikLimits(uses, identities, (problem) => problems.add(problem))
  return {
    steps: all,
    port: service.port,
    options: { ...service.options, ...trust, compress: types.has('compress'), limits },
  }
}

// An authentication step passes the user's name to the task in a header. The task trusts that header on every route, so the routes without
// this step must remove it.

/** These headers are never removed from a request, because a client may send its own credentials on a route without authentication. */
const CREDENTIALS: readonly string[] = ['Authorization', 'Cookie']

/** Makes each route remove the identity headers that only the service's other routes set, so that clients cannot forge them. */
function withoutForeignIdentities(routes: readonly Route[]): readonly Route[] {
  const all = [...new Set(routes.flatMap(identitiesOf))].filter((name) => !CREDENTIALS.includes(name))
  return routes.map((route) => {
    const own = identitiesOf(route)
    const request = all.filter((name) => !own.includes(name)).map((name) => ({ name, value: '' }))
    if (request.length === 0 || !reachesTasks(route)) return route
    return { ...route, steps: [{ kind: 'headers', request, response: [] }, ...route.steps] }
  })
}

function reachesTasks({ steps }: Route): boolean {
  return !steps.some(({ kind }) => kind === 'redirect' || kind === 'unavailable')
}

function identitiesOf({ steps }: Pick<Route, 'steps'>): readonly string[] {
  return steps.flatMap((step) => {
    if (step.kind === 'forward-auth') return step.copied
    return step.kind === 'basic-auth' || step.kind === 'users-secret' ? (step.userHeader ?? []) : []
  })
}
