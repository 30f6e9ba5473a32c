// Reads the secrets and configs that routes name: basic-auth users, maintenance pages, external ACME accounts and the user's own
// certificates.

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import type { KeyPair } from '../../api/http/site.ts'
import type { Config, Secret, Service } from '../../api/objects.ts'
import type { PeerName, Route, Step, Trust } from '../../api/routes/route.ts'
import { orElse, usersOf } from '../../api/routes/route-values.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL, VERSION_OF_LABEL } from '../../api/stack-plan.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { validityOf } from '../../lib/net/x509-node.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { routeReader } from './service-routes.ts'

type Kind = 'secret' | 'config'

export interface GivenCertificate extends KeyPair {
  readonly name: string
  readonly leaf: X509Certificate
  readonly expiresMs: number
}

/** What binds an ACME account to a customer of the CA (RFC 8555 §7.3.4). */
export interface ExternalAccount {
  readonly kid: string
  /** in base64url */
  readonly hmacKey: string
}

/** The size limit for a secret or config that a route names, because each route that uses it sends a copy to the proxies. */
const MAX_BYTES = 64 * 1024
const CURVES: readonly string[] = ['prime256v1', 'secp384r1', 'secp521r1']

const certificates = new WeakMap<Secret | Config, GivenCertificate>()

/** All versions of the secret or config `name`, newest first. If the service's stack has its own (`<stack>_<name>`), only those count. */
export function versionsOf(view: StoreView, spec: ServiceSpec, kind: Kind, name: string): readonly (Secret | Config)[] {
  const stack = spec.Labels?.[STACK_LABEL]
  const all: readonly (Secret | Config)[] = view.list(kind)
  const named = (wanted: string) =>
    all.filter(({ spec: { Name, Labels } }) => Name === wanted || Labels?.[VERSION_OF_LABEL] === wanted)
  const own = stack ? named(`${stack}_${name}`) : []
  return (own.length > 0 ? own : named(name)).sort((a, b) => compareText(b.meta.createdAt, a.meta.createdAt))
}

export function namesIn({ steps, options }: Route, kind: Kind): readonly string[] {
  const wanted = kind === 'secret' ? 'users-secret' : 'page-config'
  const names = steps.flatMap((step) => (step.kind === wanted ? [step.name] : []))
  const ofOptions = kind === 'secret' ? [options.certificate, options.acmeEab] : [options.tlsCa]
  return [...names, ...ofOptions.flatMap((name) => name ?? [])]
}

/** Leaves out a certificate that is set for all routes of a service if this route does not need it. */
export function neededNames(route: Route, kind: Kind): readonly string[] {
  const { scheme, options } = route
  const { certificate, tlsCa, ...rest } = options
  const used = { ...(scheme === 'https' && { certificate }), ...(options.protocol === 'https' && { tlsCa }) }
  return namesIn({ ...route, options: { ...rest, ...used } }, kind)
}

/** The ids of the secrets and configs that the routes of these services read. */
export function routedObjects(view: StoreView, specs: readonly ServiceSpec[]): ReadonlySet<string> {
  const routesOf = routeReader(view)
  const idsIn = (spec: ServiceSpec, kind: Kind): readonly string[] =>
    routesOf(spec)
      .routes.flatMap((route) => namesIn(route, kind))
      .flatMap((name) => versionsOf(view, spec, kind, name)[0]?.id ?? [])
  return new Set(specs.flatMap((spec) => [...idsIn(spec, 'secret'), ...idsIn(spec, 'config')]))
}

/** @throws {ValueError} */
export function resolvedSteps(view: StoreView, spec: ServiceSpec, route: Route): readonly Step<PeerName>[] {
  return route.steps.map((step): Step<PeerName> => {
    if (step.kind === 'page-config') return { kind: 'unavailable', html: read(view, spec, 'config', step.name, textOf) }
    if (step.kind !== 'users-secret') return step
    const { name, ...login } = step
    return {
      ...login,
      kind: 'basic-auth',
      users: read(view, spec, 'secret', name, (secret) => usersOf(textOf(secret))),
    }
  })
}

/**
 * How the proxy verifies the TLS certificates of the route's tasks; undefined if the tasks speak plain HTTP.
 * @throws {ValueError}
 */
export function taskTrust(view: StoreView, spec: ServiceSpec, { host, options }: Route): Trust | undefined {
  const { protocol, tlsCa, tlsName = host, tlsVerify = true } = options
  if (protocol !== 'https') return undefined
  const roots = tlsCa === undefined ? undefined : read(view, spec, 'config', tlsCa, (config) => rootsOf(textOf(config)))
  return { name: tlsName.startsWith('*') ? '' : tlsName, roots, verifies: tlsVerify }
}

/** @throws {ValueError} */
export function givenCertificate(view: StoreView, spec: ServiceSpec, route: Route): GivenCertificate | undefined {
  const { scheme, host, options } = route
  if (scheme !== 'https' || !options.certificate) return undefined
  return read(view, spec, 'secret', options.certificate, (secret) => {
    const given = certificates.get(secret) ?? parseCertificate(secret)
    certificates.set(secret, given)
    if (!covers(given.leaf, host)) throw new ValueError(`its certificate is not valid for ${host}`)
    return given
  })
}

/** @throws {ValueError} whose text never quotes the secret */
export function externalAccount(view: StoreView, spec: ServiceSpec, name: string): ExternalAccount {
  return read(view, spec, 'secret', name, (secret) => {
    const [, kid, hmacKey] = /^([!-~]{1,256}?)\s*[:\s]\s*([\w+/-]{16,1024}={0,2})$/.exec(textOf(secret).trim()) ?? []
    if (!kid || !hmacKey) throw new ValueError('it must be KEY_ID:HMAC_KEY, with the key in base64url')
    return { kid, hmacKey }
  })
}

export function covers(leaf: X509Certificate, host: string): boolean {
  const names = (leaf.subjectAltName ?? '').toLowerCase().split(', ')
  return names.includes(`dns:${host}`) || names.includes(`dns:${host.replace(/^[^.]+/, '*')}`)
}

function read<T>(
  view: StoreView,
  spec: ServiceSpec,
  kind: Kind,
  name: string,
  parse: (object: Secret | Config) => T,
): T {
  const [object] = versionsOf(view, spec, kind, name)
  if (!object) throw new ValueError(`${kind} not found: ${name}`)
  return orElse(
    () => parse(object),
    (message) => {
      throw new ValueError(`${kind} ${object.spec.Name}: ${message}`)
    },
  )
}

function textOf({ spec }: Secret | Config): string {
  if (!spec.Data || spec.Templating?.Name) throw new ValueError('routes support neither drivers nor templates')
  const bytes = Buffer.from(spec.Data, 'base64')
  if (bytes.length > MAX_BYTES) throw new ValueError(`it has ${bytes.length} bytes, ${MAX_BYTES} at most`)
  try {
    return new TextDecoder(bytes[0] === 0xff ? 'utf-16le' : 'utf-8', { fatal: true }).decode(bytes)
  } catch {
    throw new ValueError('it is not text in UTF-8')
  }
}

/** Parses a user's certificate and key. Refuses any that Caddy cannot load, because Caddy would then reject the routes of all services. */
function parseCertificate(secret: Secret | Config): GivenCertificate {
  const { key, chain } = parsePem(textOf(secret))
  const leaf = chain.find((one) => one.checkPrivateKey(key))
  if (!leaf) throw new ValueError('it has no certificate for its private key')
  const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {}
  if (key.asymmetricKeyType === 'rsa' ? modulusLength < 2048 : !CURVES.includes(namedCurve))
    throw new ValueError('its key must be RSA with at least 2048 bits, or ECDSA on P-256, P-384 or P-521')
  if (leaf.serialNumber.startsWith('-')) throw new ValueError('its certificate has a negative serial number')
  return {
    name: secret.spec.Name ?? '',
    leaf,
    expiresMs: validityOf(leaf).untilMs,
    certPem: [leaf, ...chain.filter((one) => one !== leaf)].map((one) => one.toString()).join(''),
    keyPem: String(key.export({ type: 'pkcs8', format: 'pem' })),
  }
}

function rootsOf(text: string): readonly string[] {
  const blocks: readonly string[] = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  try {
    const roots = blocks.map((block) => new X509Certificate(block))
    if (roots.length > 0 && !roots.some(({ serialNumber }) => serialNumber.startsWith('-')))
      return roots.map(({ raw }) => raw.toString('base64'))
  } catch {
    // A certificate that cannot be parsed gets the error below.
  }
  throw new ValueError('it must contain certificates in PEM, with positive serial numbers')
}

function parsePem(text: string): { readonly key: KeyObject; readonly chain: readonly X509Certificate[] } {
  const blocks: readonly string[] = text.match(/-----BEGIN [A-Z ]+-----[^-]+-----END [A-Z ]+-----/g) ?? []
  try {
    return {
      key: createPrivateKey({ key: blocks.find((block) => block.includes('PRIVATE KEY')) ?? '', passphrase: '' }),
      chain: blocks.filter((block) => block.includes('BEGIN CERTIFICATE-')).map((block) => new X509Certificate(block)),
    }
  } catch {
    throw new ValueError('it must contain certificates and an unencrypted private key in PEM')
  }
}

/** The services whose routes name this secret or config, and have no other version of it to fall back on. */
export function servicesRoutingWith(view: StoreView, { kind, id }: Secret | Config): readonly Service[] {
  const read = routeReader(view)
  return view.list('service').filter(({ spec }) => {
    const names = new Set(read(spec).routes.flatMap((route) => namesIn(route, kind)))
    return [...names]
      .map((name) => versionsOf(view, spec, kind, name))
      .some((all) => all.length === 1 && all[0]!.id === id)
  })
}
