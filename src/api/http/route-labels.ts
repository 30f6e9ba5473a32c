// Reads the routes in the service label io.swarmctl.http, and their options in the labels below it.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { fewHeaders } from '../routes/header-values.ts'
import { defaultBurst } from '../routes/limit-values.ts'
import {
  type Header,
  type Limit,
  type Route,
  type RouteOptions,
  type RouteStep,
  routeUrl,
  type ServiceRoutes,
  UNAVAILABLE,
} from '../routes/route.ts'
import { type Address, orElse, wwwCounterpart } from '../routes/route-values.ts'
import { nameProblem } from '../settings/refusals.ts'
import { HTTP_LABEL, ROUTE_HEADERS, ROUTE_OPTIONS, ROUTES } from '../settings/routes.ts'
import { settingValue, type ValueOf } from '../settings/setting.ts'
import { isRouteOption, settingOf } from '../settings/table.ts'
import type { Labels } from '../spec.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'

export const STICKY_COOKIE = 'swarmctl_task'

/** If `A` is in this list, an option `A.B` is valid only together with the option `A`. */
const MAIN_OPTIONS: readonly string[] = ['basic-auth', 'forward-auth', 'cors', 'rate-limit']
const SIDES = ['request', 'response'] as const

/**
 * Reads a service's routes from its labels. If any route label is invalid, the service gets no routes at all, because the invalid label may
 * be the one that restricts access.
 */
export function labelRoutes(labels: Labels = {}): ServiceRoutes {
  return orElse(
    () => {
      const given = optionsOf(labels)
      const text = labels[HTTP_LABEL]
      return { routes: text === undefined ? [] : inLabel(HTTP_LABEL, () => routesOf(text, given)), problems: [] }
    },
    (problem) => ({ routes: [], problems: [printable(problem)] }),
  )
}

/**
 * Reads swarmctl's options for connecting to tasks over HTTPS. They also apply to routes that Traefik's labels define.
 * @throws {ValueError}
 */
export function tlsOptions(labels: Labels = {}): RouteOptions {
  return tlsOf(optionsOf(labels))
}

function tlsOf(given: GivenOptions): RouteOptions {
  return { tlsCa: given['tls-ca'], tlsName: given['tls-name'], tlsVerify: given['tls-verify'] }
}

function inLabel<T>(label: string, parse: () => T): T {
  return orElse(parse, (message) => {
    throw new ValueError(`label ${label}: ${message}`)
  })
}

function optionsOf(labels: Labels): GivenOptions {
  const given: Record<string, unknown> = {}
  const headers = { request: [] as readonly Header[], response: [] as readonly Header[] }
  for (const [label, text] of Object.entries(labels)) {
    if (!isRouteOption(label)) continue
    const setting = settingOf('service', label)
    if (!setting) throw new ValueError(`label ${label}: ${nameProblem('service', label)}`)
    const side = SIDES.find((one) => ROUTE_HEADERS[one] === setting)
    inLabel(label, () => {
      if (side) headers[side] = fewHeaders([...headers[side], ROUTE_HEADERS[side].format.parse(text, label)])
      else given[label.slice(HTTP_LABEL.length + 1)] = setting.format.parse(text, label)
    })
  }
  for (const name of Object.keys(given)) {
    const [main = ''] = name.split('.')
    if (MAIN_OPTIONS.includes(main) && !(main in given))
      throw new ValueError(`label ${HTTP_LABEL}.${name} needs ${HTTP_LABEL}.${main}`)
  }
  if (given['acme.eab'] && typeof given.acme !== 'string')
    throw new ValueError(`label ${HTTP_LABEL}.acme.eab: ${HTTP_LABEL}.acme must name the server of this account`)
  return { ...given, ...headers, stack: labels[STACK_LABEL] }
}

function routesOf(text: string, given: GivenOptions): readonly Route[] {
  if (given.protocol !== 'https' && Object.values(tlsOf(given)).some((value) => value !== undefined))
    throw new ValueError('the options tls-ca, tls-name and tls-verify need the option protocol=https')
  const routes = new Map<string, Route>()
  for (const address of ROUTES.format.parse(text, HTTP_LABEL)) {
    const key = routeUrl(address).toLowerCase()
    if (routes.has(key)) throw new ValueError(`${routeUrl(address)} is listed twice`)
    routes.set(key, routeOf(address, given))
  }
  const imply = (route: Route): void => {
    const key = routeUrl(route).toLowerCase()
    if (!routes.has(key)) routes.set(key, route)
  }
  for (const route of given.www ? [...routes.values()] : []) {
    const { scheme, host } = route
    const twin = wwwCounterpart(host)
    if (twin === undefined) continue
    const headers = route.steps.filter(({ kind }) => kind === 'headers')
    imply({ ...route, host: twin, steps: [...headers, { kind: 'redirect', scheme, host, permanent: true }] })
  }
  if (given.redirect === false)
    for (const route of [...routes.values()]) imply({ ...route, scheme: 'http', steps: withoutHsts(route.steps) })
  return [...routes.values()]
}

function routeOf(address: Address, given: GivenOptions): Route {
  const { host, path } = address
  const steps = [...accessSteps(given, address.scheme)]
  const page = given['maintenance-page']
  if (given.maintenance) steps.push(page ? { kind: 'page-config', name: page } : UNAVAILABLE)
  if (given['max-body']) steps.push({ kind: 'max-body', sizeBytes: given['max-body'] })
  if (given['strip-prefix'] && path) steps.push({ kind: 'strip-prefix', prefixes: [path] })
  if (given['add-prefix']) steps.push({ kind: 'add-prefix', prefix: given['add-prefix'] })
  const options: RouteOptions = {
    weight: given.weight,
    sticky: given.sticky ? STICKY_COOKIE : undefined,
    compress: given.compress,
    timeoutMs: given.timeout,
    protocol: given.protocol,
    proxyProtocol: given['proxy-protocol'],
    ...tlsOf(given),
    certificate: given.certificate,
    acme: given.acme,
    acmeEab: given['acme.eab'],
    limits: limitsOf(given),
  }
  // Traefik's default priority is the length of a router's rule. This route gets the length of the equivalent rule, so that routes from our
  // labels and from Traefik's labels are ranked alike when they share a host.
  const priority = `Host('${host}')${path && ` && PathPrefix('${path}')`}`.length
  return { ...address, match: 'folder', priority, steps, options }
}

function limitsOf(given: GivenOptions): readonly Limit[] | undefined {
  const { 'rate-limit': rate, 'rate-limit.burst': burst, 'max-concurrent': requests } = given
  const counted = { scope: '', source: 'client' } as const
  const limits: Limit[] = []
  if (rate) limits.push({ kind: 'rate', ...rate, burst: burst ?? defaultBurst(rate), ...counted })
  if (requests) limits.push({ kind: 'concurrent', requests, ...counted })
  return limits.length > 0 ? limits : undefined
}

const HSTS_HEADER = 'Strict-Transport-Security'
const HSTS: Readonly<Record<string, string>> = {
  on: 'max-age=31536000',
  subdomains: 'max-age=31536000; includeSubDomains',
  preload: 'max-age=63072000; includeSubDomains; preload',
}
const CORS_MAX_AGE_SECONDS = 600

/** The options that a service's labels set, without defaults. */
export type GivenOptions = {
  readonly [Name in keyof typeof ROUTE_OPTIONS]?: ValueOf<(typeof ROUTE_OPTIONS)[Name]>
} & {
  readonly request: readonly Header[]
  readonly response: readonly Header[]
  readonly stack: string | undefined
}

/**
 * Builds the route steps for access control and headers. The steps for headers and CORS come before authentication, because a response that
 * refuses the client needs those headers too, and because a CORS preflight request carries no password.
 * @throws {ValueError}
 */
function accessSteps(given: GivenOptions, scheme: Route['scheme']): readonly RouteStep[] {
  const { allow, cors, request, stack, 'basic-auth': secret, 'forward-auth': server } = given
  const steps: RouteStep[] = []
  const hsts = scheme === 'https' && HSTS[given.hsts ?? '']
  const response = [...(hsts ? [{ name: HSTS_HEADER, value: hsts }] : []), ...given.response]
  if (allow) steps.push({ kind: 'allow', ranges: allow })
  if (request.length + response.length > 0) steps.push({ kind: 'headers', request, response })
  if (cors?.includes('*') && given['cors.credentials'])
    throw new ValueError('browsers send no credentials to the origin *: list the origins in the option cors')
  if (cors)
    steps.push({
      kind: 'cors',
      origins: cors,
      originRegexes: [],
      methods: given['cors.methods'] ?? settingValue(ROUTE_OPTIONS['cors.methods'], {}),
      headers: given['cors.headers'] ?? settingValue(ROUTE_OPTIONS['cors.headers'], {}),
      exposed: given['cors.expose'] ?? [],
      credentials: given['cors.credentials'] ?? false,
      varies: !cors.includes('*'),
      maxAgeSeconds: CORS_MAX_AGE_SECONDS,
    })
  if (secret)
    steps.push({
      kind: 'users-secret',
      name: secret,
      userHeader: given['basic-auth.user-header'],
      removes: given['basic-auth.remove-header'],
      realm: given['basic-auth.realm'],
    })
  if (server)
    steps.push({
      kind: 'forward-auth',
      peer: { ...server.peer, stack },
      uri: server.uri,
      copied: given['forward-auth.headers'] ?? [],
      signIn: given['forward-auth.sign-in'],
    })
  return steps
}

/** Removes the HSTS header from the steps, because responses over plain HTTP must not carry it (RFC 6797 §7.2). */
function withoutHsts(steps: readonly RouteStep[]): readonly RouteStep[] {
  return steps.map((step) =>
    step.kind === 'headers' ? { ...step, response: step.response.filter(({ name }) => name !== HSTS_HEADER) } : step,
  )
}
