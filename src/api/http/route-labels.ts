// Reads the routes in the service label io.swarmctl.http, and their options in the labels below it.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { durationMs, parseBytes } from '../../lib/go-text/units.ts'
import type { Labels } from '../spec.ts'
import { STACK_LABEL } from '../stack-plan.ts'
import { ACCESS_OPTIONS, accessSteps, type GivenAccess, withoutHsts } from './access-labels.ts'
import { acmeOptionOf } from './acme-servers.ts'
import { fewHeaders, headerNameOf, headerValueOf } from './header-values.ts'
import { type Header, type Route, type RouteOptions, routeUrl, type ServiceRoutes, UNAVAILABLE } from './route.ts'
import { type Address, addressOf, wwwTwin } from './route-address.ts'
import { folderOf, hostOf, invalid, itemsOf, nameOf, numberOf, orElse, switchOf, wordOf } from './route-values.ts'

export const HTTP_LABEL = 'io.swarmctl.http'
export const STICKY_COOKIE = 'swarmctl_task'

const MAX_TIMEOUT_MS = 24 * 3_600_000

const OPTIONS = {
  redirect: switchOf,
  www: switchOf,
  'strip-prefix': switchOf,
  'add-prefix': folderOf,
  ...ACCESS_OPTIONS,
  sticky: switchOf,
  compress: switchOf,
  timeout: timeoutOf,
  'max-body': sizeOf,
  weight: (text: string) => numberOf('percentage', text.replace(/%$/, ''), 0, 100),
  maintenance: switchOf,
  'maintenance-page': nameOf,
  protocol: (text: string) => wordOf(text, 'http', 'h2c', 'https'),
  'tls-ca': nameOf,
  'tls-name': hostOf,
  'tls-verify': switchOf,
  'proxy-protocol': (text: string) => wordOf(text, 'v1', 'v2'),
  certificate: nameOf,
  acme: acmeOptionOf,
  'acme.eab': nameOf,
} as const

export const OPTION_NAMES: readonly string[] = [...Object.keys(OPTIONS), 'request-header.NAME', 'response-header.NAME']

type Given = { readonly [Name in keyof typeof OPTIONS]?: ReturnType<(typeof OPTIONS)[Name]> } & GivenAccess

/** One invalid label gives no routes at all, because it may be the one that restricts access. */
export function labelRoutes(labels: Labels = {}): ServiceRoutes {
  return orElse(
    () => {
      const given = optionsOf(labels)
      const text = labels[HTTP_LABEL]
      return { routes: text === undefined ? [] : inLabel(HTTP_LABEL, () => routesOf(text, given)), problems: [] }
    },
    (problem) => ({ routes: [], problems: [problem] }),
  )
}

/** The options for tasks that speak HTTPS, which also apply beside Traefik's labels. @throws {ValueError} */
export function tlsOptions(labels: Labels = {}): RouteOptions {
  return tlsOf(optionsOf(labels))
}

function tlsOf(given: Given): RouteOptions {
  return { tlsCa: given['tls-ca'], tlsName: given['tls-name'], tlsVerify: given['tls-verify'] }
}

function inLabel<T>(label: string, parse: () => T): T {
  return orElse(parse, (message) => {
    throw new ValueError(`label ${label}: ${message}`)
  })
}

function optionsOf(labels: Labels): Given {
  const given: Record<string, unknown> = {}
  const headers = { request: [] as Header[], response: [] as Header[] }
  for (const [label, text] of Object.entries(labels)) {
    if (!label.toLowerCase().startsWith(`${HTTP_LABEL}.`)) continue
    const name = label.slice(HTTP_LABEL.length + 1)
    const [, side, header = ''] = /^(request|response)-header\.(.*)$/s.exec(name) ?? []
    if (side === 'request' || side === 'response') {
      inLabel(label, () => {
        headers[side].push({ name: headerNameOf(header), value: headerValueOf(text.trim()) })
        fewHeaders(headers[side])
      })
      continue
    }
    if (!Object.hasOwn(OPTIONS, name))
      throw new ValueError(`label ${label}: there is no such option; the options are ${OPTION_NAMES.join(', ')}`)
    given[name] = inLabel(label, () => OPTIONS[name as keyof typeof OPTIONS](text.trim()))
  }
  for (const name of Object.keys(given)) {
    const [main = ''] = name.split('.')
    if (main in ACCESS_OPTIONS && !(main in given))
      throw new ValueError(`label ${HTTP_LABEL}.${name} needs ${HTTP_LABEL}.${main}`)
  }
  if (given['acme.eab'] && typeof given.acme !== 'string')
    throw new ValueError(`label ${HTTP_LABEL}.acme.eab: ${HTTP_LABEL}.acme must name the server of this account`)
  return { ...given, ...headers, stack: labels[STACK_LABEL] }
}

function routesOf(text: string, given: Given): readonly Route[] {
  if (given.protocol !== 'https' && Object.values(tlsOf(given)).some((value) => value !== undefined))
    throw new ValueError('the options tls-ca, tls-name and tls-verify need the option protocol=https')
  const routes = new Map<string, Route>()
  for (const address of itemsOf(text).map(addressOf)) {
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
    const twin = wwwTwin(host)
    if (twin === undefined) continue
    const headers = route.steps.filter(({ kind }) => kind === 'headers')
    imply({ ...route, host: twin, steps: [...headers, { kind: 'redirect', scheme, host, permanent: true }] })
  }
  if (given.redirect === false)
    for (const route of [...routes.values()]) imply({ ...route, scheme: 'http', steps: withoutHsts(route.steps) })
  return [...routes.values()]
}

function routeOf(address: Address, given: Given): Route {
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
  }
  // Traefik ranks a router by the length of its rule. The same measure lets both kinds of labels share a host.
  const priority = `Host('${host}')${path && ` && PathPrefix('${path}')`}`.length
  return { ...address, match: 'folder', priority, steps, options }
}

function timeoutOf(text: string): number {
  const timeoutMs = durationMs(text) ?? 0
  if (timeoutMs >= 1 && timeoutMs <= MAX_TIMEOUT_MS) return Math.round(timeoutMs)
  throw invalid('duration', text, 'must be from 1ms to 24h, such as 30s')
}

function sizeOf(text: string): number {
  const sizeBytes = orElse(
    () => parseBytes(text),
    () => 0,
  )
  if (Number.isSafeInteger(sizeBytes) && sizeBytes > 0) return sizeBytes
  throw invalid('size', text, 'must be like 512k, 10m or 2g')
}
