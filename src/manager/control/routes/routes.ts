// Describes routes and their certificates for `swarmctl route`, `swarmctl why` and the metrics.

import { httpSettings } from '../../../api/http/proxy-settings.ts'
import type { RouteJson } from '../../../api/http/route-json.ts'
import type { Service } from '../../../api/objects.ts'
import { blocksClients, limitText, PROXY_SERVICE, routeFeatures, routeUrl } from '../../../api/routes/route.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { misplacedLabels, unreadLabels } from '../../../traefik/label-mistakes.ts'
import { type CertificateState, certificateState } from '../../http/certificate-state.ts'
import { overruledCertificates } from '../../http/overruled-certificates.ts'
import { lostProxyNodes, proxyNodes, proxyObstacle } from '../../http/proxy-service.ts'
import { routeErrors, routeErrorsText } from '../../http/route-errors.ts'
import { limitsObstacle, sendsLimits } from '../../http/route-limits.ts'
import { routeTable } from '../../http/route-table.ts'
import { middlewareFinder, routeReader } from '../../http/service-routes.ts'
import { shortUrl } from '../../http/sites.ts'
import { isScoped, redactedAnswer, storedObject, wholeView } from '../../rbac/scoped-view.ts'
import { redactedAcmeText } from '../../rbac/shown-texts.ts'
import type { StoreView } from '../../store/types.ts'
import { getsTraffic } from '../../tasks/serving.ts'

const MAX_LINES = 8

/** The routes of the services that the view shows. They are computed from the whole store, because hidden services may share a host. */
export function listRoutes(view: StoreView, nowMs: number): readonly RouteJson[] {
  if (!isScoped(view)) return allRoutes(view, nowMs, 'in full')
  return allRoutes(wholeView(view), nowMs, 'briefly').flatMap((route) => {
    const service = view.get('service', route.ServiceID)
    if (!service) return []
    const { Options, Certificate, Problems } = route
    return { ...route, ...redactedAnswer(view, { Options, ...(Certificate && { Certificate }), Problems }, service) }
  })
}

/**
 * How much the texts of problems say. `briefly` leaves out the messages of proxies and of the DNS hook, which may quote other users' routes
 * or credentials.
 */
type Verbosity = 'in full' | 'briefly'

function allRoutes(view: StoreView, nowMs: number, verbosity: Verbosity): readonly RouteJson[] {
  const read = routeReader(view)
  const general = proxyProblems(view, verbosity)
  const lost = lostProxies(view)
  const shared = middlewareFinder(view)
  const failing = routeErrors(view)
  const unlimited = limitsObstacle(view)
  const unread = new Map(view.httpBackends().map(({ id, spec }) => [id, unreadLabels(spec.Labels, shared)]))
  return [...routeTable(view)].flatMap(([host, routes]) => {
    const state = told(certificateState(view, host, routes, nowMs), verbosity)
    const overruled = new Map(overruledCertificates(view, routes).map(({ loser, text }) => [loser, [text]]))
    return routes.entries.map((entry): RouteJson => {
      const { service, route, steps, external, port, problems } = entry
      const secure = route.scheme === 'https' ? state : undefined
      // If the route restricts access, the warning about proxies on down nodes comes early in `Problems`, because `route ls` shows only the
      // first problem.
      const isGuarded = steps.some(blocksClients)
      const { limits } = route.options
      const errors = failing.get(service.spec.Name ?? '')?.find((one) => one.route === shortUrl(route))
      return {
        URL: routeUrl(route),
        Host: host,
        Service: service.spec.Name ?? '',
        ServiceID: service.id,
        Port: port,
        Options: routeFeatures(route),
        ...(limits && !sendsLimits(view) && { ComingLimits: limits.map(limitText) }),
        Tasks: view.tasksOfService(service.id).filter((task) => task.httpRole && getsTraffic(task)).length,
        ...(external && { External: external }),
        ...(secure && { Certificate: secure.json }),
        ...(errors && { Errors: errors.json }),
        Problems: [
          ...general,
          ...(isGuarded ? lost : []),
          ...(unread.get(service.id) ?? []),
          ...problems,
          ...(secure?.problems ?? []),
          ...(overruled.get(entry) ?? []),
          ...read(service.spec).problems.slice(0, MAX_LINES),
          ...(errors ? [routeErrorsText(errors)] : []),
          ...(limits && unlimited ? [unlimited] : []),
          ...(isGuarded ? [] : lost),
        ],
      }
    })
  })
}

/** The sentences of `swarmctl why` about a service's routes, problems first. */
export function whyRoutes(view: StoreView, service: Service, nowMs: number): readonly string[] {
  const whole = wholeView(view)
  if (service.httpRole === 'proxy')
    return [
      ...loadProblems(whole, isScoped(view) ? 'briefly' : 'in full'),
      ...lostProxies(whole),
      'the cluster runs this proxy while services have routes',
    ]
  const routes = service.httpRole ? listRoutes(view, nowMs).filter(({ ServiceID }) => ServiceID === service.id) : []
  const problems = [...new Set(routes.flatMap(({ Problems }) => Problems))].slice(0, MAX_LINES)
  const lines = routes.slice(0, MAX_LINES).map(({ URL, Port, External, Certificate }) => {
    const certificate = Certificate
      ? `; its certificate (${Certificate.Issuer}) is valid until ${Certificate.Expires}`
      : ''
    return `${URL} leads to port ${Port}${External ? ` of ${External}` : ''}${certificate}`
  })
  const { spec } = storedObject(view, service)
  const misplaced = misplacedLabels(spec, httpSettings(whole.cluster()?.spec).readsTraefik)
  const all = [...misplaced, ...problems, ...routeReader(whole)(spec).problems, ...lines]
  return [...new Set(redactedAnswer(view, all, service))]
}

function proxyProblems(view: StoreView, verbosity: Verbosity): readonly string[] {
  const obstacle = proxyObstacle(view)
  if (obstacle) return [obstacle]
  return proxyNodes(view).length === 0
    ? [`no proxy runs yet: see "swarmctl why ${PROXY_SERVICE}"`]
    : loadProblems(view, verbosity).slice(0, 1)
}

function lostProxies(view: StoreView): readonly string[] {
  const names = lostProxyNodes(view).map(({ id, description }) => description.Hostname ?? id)
  if (names.length === 0) return []
  return [`down, but a proxy there may still serve old routes without newer guards: ${someOf(names.sort(), MAX_LINES)}`]
}

function loadProblems(view: StoreView, verbosity: Verbosity): readonly string[] {
  return proxyNodes(view).flatMap(({ description: { Hostname, Proxy: report } }) =>
    typeof report?.Problem === 'string' && report.Problem
      ? [
          `the proxy on ${Hostname}: ${verbosity === 'briefly' ? 'it has a problem, which admins can read' : report.Problem}`,
        ]
      : [],
  )
}

function told(state: CertificateState | undefined, verbosity: Verbosity): CertificateState | undefined {
  if (!state || verbosity === 'in full') return state
  return {
    json: { ...state.json, Issuer: redactedAcmeText(state.json.Issuer) },
    problems: state.problems.map(redactedAcmeText),
  }
}
