// Turns sites into the files that HAProxy's script reads (scripts/routes.lua). Each host has one file, so a request sees all old routes of
// its host or all new ones.

import { hasUpstreamProxy } from '../../api/http/proxy-settings.ts'
import { STICKY_COOKIE } from '../../api/http/route-labels.ts'
import type { Backend, Site, SiteRoute } from '../../api/http/site.ts'
import { urlHost } from '../../api/http/url-host.ts'
import {
  BACKEND_SUFFIX,
  CHANGE_PREFIX,
  CHANGE_WAIT_MS,
  externalBackend,
  HELD_PREFIX,
} from '../../api/networks/backend-address.ts'
import { HOLD_MAX_MS } from '../../api/networks/data-plane.ts'
import type { Peer } from '../../api/routes/route.ts'
import { answersChallenges, type RequestTest, routeTests, servedRoutes } from '../proxy/route-rules.ts'
import type { Frame } from '../proxy-driver.ts'
import { SHORTCUT_HEADERS } from './config-shortcut.ts'
import { type LuaValue, luaFile } from './lua-value.ts'
import { pcreOf } from './pcre.ts'
import { rangesData, stepsData } from './step-data.ts'
import { type Transport, transportOf } from './transports.ts'

export interface SiteFile {
  readonly text: string
  /** what its routes need in the configuration */
  readonly transports: readonly Transport[]
}

const PEER_TIMEOUT_MS = 30_000

export function siteFile(site: Site): SiteFile {
  const transports: Transport[] = []
  const target = (backend: Omit<Backend, 'service'>): Readonly<Record<string, LuaValue>> => {
    const transport = transportOf(backend)
    transports.push(transport)
    return targetData(backend, transport)
  }
  const peer = ({ serviceId = '', origin, ...server }: Peer): LuaValue => ({
    ...target({ ...server, serviceId, timeoutMs: PEER_TIMEOUT_MS }),
    ...(!serviceId && { name: new URL(origin).hostname, isOutside: true }),
    origin,
  })
  const backendData = (backend: Backend, route: SiteRoute, sticky: string | undefined): LuaValue => ({
    ...target(backend),
    // fields of the access log, each after a comma
    logged: JSON.stringify({
      route: route.url,
      service: backend.external ? `${backend.service} ${backend.external}` : backend.service,
    }).replace(/^\{(.*)\}$/, ',$1'),
    compresses: (backend.compress ?? true) && !forbidsTransform(route),
    hidesHost: backend.hidesHost,
    outsideHost: backend.external && ownHost(backend.external, backend),
    // Services can share a host, so each gets its own cookie, unless the user has chosen a name.
    cookie: sticky === STICKY_COOKIE ? `${sticky}_${backend.serviceId.slice(0, 12)}` : sticky,
  })
  const routeData = (route: SiteRoute): object => {
    const { backend, canary } = route
    // Both must be sticky if either is. Otherwise all clients would end up at the one that sets a cookie.
    const sticky = backend.sticky ?? canary?.backend.sticky
    return {
      steps: stepsData(route, peer),
      backend: backendData(backend, route, sticky),
      canary: canary && {
        percent: canary.percent,
        backend: backendData(canary.backend, route, sticky && STICKY_COOKIE),
      },
    }
  }
  const rulesFor = (scheme: SiteRoute['scheme']): LuaValue => {
    const { routes, refusesDots } = servedRoutes(site, scheme)
    const rules = routes.map((route) => ({
      ...matchData(route),
      ...(route.scheme === scheme ? routeData(route) : { steps: [{ kind: 'to-https' }] }),
    }))
    return { refusesDots, rules }
  }
  const text = luaFile({ answersChallenges: answersChallenges(site), http: rulesFor('http'), https: rulesFor('https') })
  return { text, transports }
}

export function frameFile({ thumbprint, settings }: Frame): string {
  const { trustedProxies, clientHeader } = settings
  return luaFile({
    thumbprint: thumbprint || undefined,
    // A CDN or load balancer may redirect the ACME server to HTTPS.
    answersChallengesOnHttps: hasUpstreamProxy(settings),
    trustedProxies: trustedProxies.length > 0 ? rangesData(trustedProxies) : undefined,
    clientHeader: clientHeader.toLowerCase(),
    shortcutHeaders: SHORTCUT_HEADERS,
    names: {
      suffix: BACKEND_SUFFIX,
      held: HELD_PREFIX,
      change: CHANGE_PREFIX,
      changeWaitMs: CHANGE_WAIT_MS,
      holdMs: HOLD_MAX_MS,
    },
  })
}

/**
 * The proxy dials no address from the label of an external service: the node's name server leaves out the addresses that would lead into
 * the node or another stack.
 */
function targetData(
  { serviceId, external, port, timeoutMs, tls }: Omit<Backend, 'service'>,
  { id, isH2c, proxyProtocol, gate }: Transport,
): Readonly<Record<string, LuaValue>> {
  return {
    name: `${external ? externalBackend(serviceId, port) : serviceId}${BACKEND_SUFFIX}`,
    isOutside: external !== undefined,
    serviceId,
    port,
    transport: id,
    timeoutMs: timeoutMs || undefined,
    tlsName: tls?.name,
    isH2c,
    isGated: gate && true,
    namesClient: proxyProtocol !== undefined,
  }
}

/** HAProxy decides on compression before the script sets the route's headers. */
function forbidsTransform({ steps }: SiteRoute): boolean {
  const headers = steps.flatMap((step) => (step.kind === 'headers' ? step.response : []))
  return headers.some(({ name, value }) => name.toLowerCase() === 'cache-control' && /\bno-transform\b/i.test(value))
}

/** The Host header that names an outside host itself. */
function ownHost(external: string, { port, tls }: Backend): string {
  return port === (tls ? 443 : 80) ? urlHost(external) : `${urlHost(external)}:${port}`
}

function matchData(route: SiteRoute): object {
  const tests = routeTests(route)
  return {
    path: route.path.toLowerCase(),
    match: route.match,
    readings: tests?.readings.map((all) => all.map(testData)),
    ifOnlyOne: tests?.ifOnlyOne,
  }
}

function testData(test: RequestTest): LuaValue {
  switch (test.kind) {
    case 'method':
      return { kind: test.kind, names: Object.fromEntries(test.names.map((name) => [name, true])) }
    case 'client':
      return { kind: test.kind, ranges: rangesData(test.ranges) }
    case 'none':
      return { kind: test.kind, of: test.of.map((all) => all.map(testData)) }
    case 'header':
      return { kind: test.kind, name: test.name.toLowerCase(), regex: pcreOf(test.regex) }
    case 'host':
    case 'path':
    case 'uri':
    case 'query':
      return { kind: test.kind, regex: pcreOf(test.regex) }
  }
}
