// Chooses and reads the secrets and configs that routes name. Of the versions of a name, a route gets the newest that it can use.

import {
  type ExternalAccount,
  faultOf,
  type GivenCertificate,
  kindOf,
  meantNames,
  type ObjectOption,
  type ParsedAs,
  type PayloadKind,
  parseFor,
  type RouteUse,
  usesOf,
} from '../../api/http/route-uses.ts'
import type { Config, Secret, Service } from '../../api/objects.ts'
import type { PeerName, Route, Step, Trust } from '../../api/routes/route.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL, VERSION_OF_LABEL } from '../../api/stacks/stack-plan.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { mayTrustFormerTasks, routeReader } from './service-routes.ts'

type Payload = Secret | Config

export interface VersionChoice {
  /** undefined if the name has no version */
  readonly newest: Payload | undefined
  /** the version that the route gets; undefined if it can use none */
  readonly used: Payload | undefined
  /** why the route does not get the newest version; undefined if it does */
  readonly fault: string | undefined
}

/** All versions of the secret or config `name`, newest first. If the service's stack has its own (`<stack>_<name>`), only those count. */
export function versionsOf(view: StoreView, spec: ServiceSpec, kind: PayloadKind, name: string): readonly Payload[] {
  const all: readonly Payload[] = view.list(kind)
  for (const meant of meantNames(spec.Labels?.[STACK_LABEL], name)) {
    const versions = all.filter(({ spec: { Name, Labels } }) => Name === meant || Labels?.[VERSION_OF_LABEL] === meant)
    if (versions.length > 0) return versions.sort((a, b) => compareText(b.meta.createdAt, a.meta.createdAt))
  }
  return []
}

export function chooseVersion(view: StoreView, spec: ServiceSpec, use: RouteUse): VersionChoice {
  const [newest, ...older] = versionsOf(view, spec, kindOf(use), use.name)
  const fault = newest ? faultOf(use, newest.spec) : `${kindOf(use)} not found: ${use.name}`
  return { newest, fault, used: fault ? older.find((one) => !faultOf(use, one.spec)) : newest }
}

export function usesIn(view: StoreView, spec: ServiceSpec | undefined): readonly RouteUse[] {
  return routeReader(view)(spec).routes.flatMap(usesOf)
}

export function namesIn({ steps, options }: Route, kind: PayloadKind): readonly string[] {
  const wanted = kind === 'secret' ? 'users-secret' : 'page-config'
  const names = steps.flatMap((step) => (step.kind === wanted ? [step.name] : []))
  const ofOptions = kind === 'secret' ? [options.certificate, options.acmeEab] : [options.tlsCa]
  return [...names, ...ofOptions.flatMap((name) => name ?? [])]
}

/** The ids of the secrets and configs that the routes of these services read: of each name the newest version, and the one in use. */
export function routedObjects(view: StoreView, specs: readonly ServiceSpec[]): ReadonlySet<string> {
  const routesOf = routeReader(view)
  const newestIn = (spec: ServiceSpec, kind: PayloadKind): readonly string[] =>
    routesOf(spec)
      .routes.flatMap((route) => namesIn(route, kind))
      .flatMap((name) => versionsOf(view, spec, kind, name)[0]?.id ?? [])
  const usedIn = (spec: ServiceSpec): readonly string[] =>
    routesOf(spec)
      .routes.flatMap(usesOf)
      .flatMap((use) => chooseVersion(view, spec, use).used?.id ?? [])
  return new Set(specs.flatMap((spec) => [...newestIn(spec, 'secret'), ...newestIn(spec, 'config'), ...usedIn(spec)]))
}

/** @throws {ValueError} */
export function resolvedSteps(view: StoreView, spec: ServiceSpec, { host, steps }: Route): readonly Step<PeerName>[] {
  return steps.map((step): Step<PeerName> => {
    if (step.kind === 'page-config')
      return { kind: 'unavailable', html: read(view, spec, { option: 'maintenance-page', name: step.name, host }) }
    if (step.kind !== 'users-secret') return step
    const { name, ...login } = step
    return { ...login, kind: 'basic-auth', users: read(view, spec, { option: 'basic-auth', name, host }) }
  })
}

/**
 * How the proxy verifies the TLS certificates of the route's tasks; undefined if the tasks speak plain HTTP.
 * @throws {ValueError}
 */
export function taskTrust(
  view: StoreView,
  service: Service,
  { host, options }: Route,
  external: string | undefined,
): Trust | undefined {
  // The name follows the Host header, because servers refuse a request in which the two differ.
  const { protocol, hidesHost, tlsCa, tlsName = (hidesHost && external) || host, tlsVerify = true } = options
  if (protocol !== 'https') return undefined
  const roots = tlsCa === undefined ? undefined : trustedRoots(view, service, { option: 'tls-ca', name: tlsCa, host })
  return { name: tlsName.startsWith('*') ? '' : tlsName, roots, verifies: tlsVerify }
}

/** The config may be the tasks' own certificate. So the versions that they mount count too, during an update and after a rollback. */
function trustedRoots(view: StoreView, service: Service, use: RouteUse<'tls-ca'>): readonly string[] {
  const { spec, previousSpec } = service
  const specs = mayTrustFormerTasks(service) ? [spec, previousSpec] : [spec]
  const ids = specs.flatMap((one) => one?.TaskTemplate?.ContainerSpec?.Configs ?? []).map(({ ConfigID }) => ConfigID)
  const mounted = versionsOf(view, spec, 'config', use.name).filter((one) => ids.includes(one.id))
  const others = mounted.flatMap((one) => (faultOf(use, one.spec) ? [] : parseFor(use, one.spec)))
  return [...new Set([...read(view, spec, use), ...others])]
}

/** @throws {ValueError} */
export function givenCertificate(view: StoreView, spec: ServiceSpec, route: Route): GivenCertificate | undefined {
  const { scheme, host, options } = route
  if (scheme !== 'https' || !options.certificate) return undefined
  return read(view, spec, { option: 'certificate', name: options.certificate, host })
}

/** @throws {ValueError} whose text never quotes the secret */
export function externalAccount(view: StoreView, spec: ServiceSpec, name: string): ExternalAccount {
  return read(view, spec, { option: 'acme.eab', name, host: '' })
}

function read<O extends ObjectOption>(view: StoreView, spec: ServiceSpec, use: RouteUse<O>): ParsedAs<O> {
  const { used, fault = '' } = chooseVersion(view, spec, use)
  if (!used) throw new ValueError(fault)
  return parseFor(use, used.spec)
}

/** The services whose routes name this secret or config, and have no other version of it, or no other usable one, to fall back on. */
export function servicesRoutingWith(view: StoreView, { kind, id }: Payload): readonly Service[] {
  const read = routeReader(view)
  const isOnlyThis = (all: readonly Payload[]): boolean => all.length === 1 && all[0]!.id === id
  return view.list('service').filter(({ spec }) => {
    const { routes } = read(spec)
    const versions = (name: string): readonly Payload[] => versionsOf(view, spec, kind, name)
    const usable = (use: RouteUse): readonly Payload[] => versions(use.name).filter((one) => !faultOf(use, one.spec))
    return (
      [...new Set(routes.flatMap((route) => namesIn(route, kind)))].map(versions).some(isOnlyThis) ||
      routes.flatMap(usesOf).some((use) => kindOf(use) === kind && isOnlyThis(usable(use)))
    )
  })
}

/** The services whose routes get this version now. */
export function servicesReading(view: StoreView, object: Payload): readonly Service[] {
  return view
    .httpBackends()
    .filter(({ spec }) => usesIn(view, spec).some((use) => chooseVersion(view, spec, use).used?.id === object.id))
}
