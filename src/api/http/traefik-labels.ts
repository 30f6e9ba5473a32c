// Translates the Traefik labels of a service (versions 2 and 3) into routes, and names what it cannot translate. If
// that part may restrict access, the routes answer 503: leaving them out would pass their requests to a wider route.

import { parseAddress } from '../../lib/cidr.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import type { Labels } from '../spec.ts'
import { MAX_ROUTES, type Route, type ServiceRoutes, UNAVAILABLE } from './route.ts'
import { STICKY_COOKIE } from './route-labels.ts'
import { itemsOf, nameOf, numberOf, orElse, portOf, switchOf, wordOf } from './route-values.ts'
import { type Fields, middlewareSteps, referenced, type Sections, sectionsOf } from './traefik-middlewares.ts'
import { parseRule } from './traefik-rule.ts'

/** Labels that are translated, or that the proxy does not need. */
const KNOWN: readonly RegExp[] = [
  /^traefik\.(enable|constraint-label|(docker|swarm)\.(network|lbswarm))$/,
  /^traefik\.http\.routers\.[^.]+\.(rule|entrypoints|middlewares|service|priority|tls|tls\.certresolver)$/,
  /^traefik\.http\.services\.[^.]+\.loadbalancer\.(server\.(port|scheme)|sticky|sticky\.cookie(\.name)?)$/,
  /^traefik\.http\.middlewares\./,
]

interface Reading {
  readonly services: Sections
  readonly middleware: (name: string) => Fields | undefined
  readonly problems: Set<string>
}

/** The middlewares of all these services, because a router may use those of any service. */
export function sharedMiddlewares(all: readonly (Labels | undefined)[]): Sections {
  return new Map(all.flatMap((labels) => [...sectionsOf(labels, 'middlewares')]))
}

export function traefikRoutes(labels: Labels | undefined, shared: (name: string) => Fields | undefined): ServiceRoutes {
  const problems = new Set<string>()
  for (const [label, value] of Object.entries(labels ?? {})) {
    const name = label.toLowerCase().trim()
    const isTrue = /^(true|t|1)$/i.test(value.trim())
    if (name === 'traefik.enable' && !isTrue) return { routes: [], problems: [] }
    if (name.endsWith('.passhostheader') && isTrue) continue
    if (name.startsWith('traefik.') && !KNOWN.some((known) => known.test(name))) problems.add(ignored(label))
  }
  const own = sectionsOf(labels, 'middlewares')
  const reading: Reading = {
    services: sectionsOf(labels, 'services'),
    middleware: (name) => own.get(name) ?? shared(name),
    problems,
  }
  const routes: Route[] = []
  let isClosed = false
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
    if (routes.length > MAX_ROUTES) return { routes: [], problems: [`the routers have more than ${MAX_ROUTES} routes`] }
  }
  return {
    routes: isClosed ? routes.map((route) => ({ ...route, steps: [UNAVAILABLE] })) : routes,
    problems: [...problems],
  }
}

function ignored(label: string): string {
  return `label ${label} has no effect`
}

function mayGuard(router: Fields, { middleware }: Reading): boolean {
  const steps = () => middlewareSteps(router.get('middlewares') ?? '', 'https', middleware, () => {})
  return (
    router.has('tls.options') ||
    orElse(
      () => steps().some(({ kind }) => kind === 'allow' || kind === 'basic-auth'),
      () => true,
    )
  )
}

function routesOf(name: string, router: Fields, reading: Reading): readonly Route[] {
  const rule = router.get('rule')
  if (!rule) throw new ValueError('it has no rule')
  const alternatives = parseRule(rule)
  const priority = numberOf('priority', router.get('priority') ?? '0', 0, Number.MAX_SAFE_INTEGER) || rule.length
  return schemesOf(router).flatMap((scheme) => {
    const named = alternatives.filter(({ host }) => scheme === 'http' || !parseAddress(host))
    if (named.length < alternatives.length) reading.problems.add(`router ${name} serves no HTTPS for IP addresses`)
    const handling = orElse(
      () => handlingOf(router, scheme, reading),
      (message) => {
        reading.problems.add(`router ${name} answers 503: ${message}`)
        return { steps: [UNAVAILABLE], port: undefined, options: {} }
      },
    )
    return named.map((alternative): Route => ({ ...alternative, scheme, priority, ...handling }))
  })
}

/** Traefik's own configuration defines the entry points, so only their usual names tell their ports. */
function schemesOf(router: Fields): readonly Route['scheme'][] {
  const hasTls = switchOf(router.get('tls') || String([...router.keys()].some((field) => field.startsWith('tls'))))
  // A router that names no entry point listens on all of them.
  const schemes = itemsOf(router.get('entrypoints') || 'web,websecure').map((name): Route['scheme'] => {
    if (/^(https|(web|http)?[-_]?(secured?|ssl|tls))$/i.test(name)) return 'https'
    if (/^(web|http|(web)?[-_]?(in|un)secured?)$/i.test(name)) return hasTls ? 'https' : 'http'
    throw new ValueError(`the entry point ${name} may be a private port: name it web or websecure`)
  })
  return [...new Set(schemes)]
}

function handlingOf(
  router: Fields,
  scheme: Route['scheme'],
  reading: Reading,
): Pick<Route, 'steps' | 'port' | 'options'> {
  const { services, middleware, problems } = reading
  if ((router.get('tls.options') ?? 'default') !== 'default')
    throw new ValueError('its tls.options may ask for client certificates')
  const steps = middlewareSteps(router.get('middlewares') ?? '', scheme, middleware, (label) =>
    problems.add(ignored(label)),
  )
  if (steps.some(({ kind }) => kind === 'redirect')) return { steps, port: undefined, options: {} }
  const name = router.get('service')
  if (name === 'noop@internal') return { steps: [...steps, UNAVAILABLE], port: undefined, options: {} }
  if (!name && services.size > 1) throw new ValueError('it names none of the services in the labels')
  const service = name ? services.get(referenced(name)) : ([...services.values()][0] ?? new Map<string, string>())
  if (!service) throw new ValueError(`the labels of this service do not define the service ${name}`)
  const field = (key: string): string | undefined => service.get(`loadbalancer.${key}`)
  const [port, protocol] = [field('server.port'), field('server.scheme')]
  const isSticky = [...service].some(([key, value]) => key.startsWith('loadbalancer.sticky') && value !== 'false')
  return {
    steps,
    port: port === undefined ? undefined : portOf(port),
    options: {
      protocol: protocol && wordOf(protocol, 'http', 'h2c'),
      sticky: isSticky ? nameOf(field('sticky.cookie.name') ?? STICKY_COOKIE) : undefined,
    },
  }
}
