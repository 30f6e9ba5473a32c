// What a route uses a secret or config for, and which contents each use accepts: basic-auth users, a maintenance page, the tasks' CA, an
// external ACME account or the user's own certificate. Managers and swarmctl share it, so that both refuse the same contents.

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { validityOf } from '../../lib/net/x509-node.ts'
import type { Route, User } from '../routes/route.ts'
import { orElse, usersOf } from '../routes/route-values.ts'
import { ROUTE_OPTIONS } from '../settings/routes.ts'
import type { Labels, SecretSpec } from '../spec.ts'
import type { KeyPair } from './site.ts'

export type PayloadKind = 'secret' | 'config'
export type Contents = Pick<SecretSpec, 'Name' | 'Data' | 'Driver' | 'Templating'>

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

interface Parsed {
  readonly 'basic-auth': readonly User[]
  readonly 'maintenance-page': string
  readonly 'tls-ca': readonly string[]
  readonly certificate: GivenCertificate
  readonly 'acme.eab': ExternalAccount
}

/** The options of a route that name a secret or config. */
export type ObjectOption = keyof Parsed
export type ParsedAs<O extends ObjectOption> = Parsed[O]

export interface RouteUse<O extends ObjectOption = ObjectOption> {
  readonly option: O
  /** the name in the label, which stands for all versions */
  readonly name: string
  readonly host: string
}

/** The size limit for a secret or config that a route names, because each route that uses it sends a copy to the proxies. */
const MAX_BYTES = 64 * 1024
const CURVES: readonly string[] = ['prime256v1', 'secp384r1', 'secp521r1']

const OPTIONS: { readonly [O in ObjectOption]: { readonly kind: PayloadKind; parse(contents: Contents): Parsed[O] } } =
  {
    'basic-auth': { kind: 'secret', parse: (secret) => usersOf(textOf(secret)) },
    'maintenance-page': { kind: 'config', parse: textOf },
    'tls-ca': { kind: 'config', parse: (config) => rootsOf(textOf(config)) },
    certificate: { kind: 'secret', parse: cachedCertificate },
    'acme.eab': { kind: 'secret', parse: parseAccount },
  }

/** A text is the cause of a refusal. */
const certificates = new WeakMap<Contents, GivenCertificate | string>()

export function kindOf({ option }: Pick<RouteUse, 'option'>): PayloadKind {
  return OPTIONS[option].kind
}

/** Leaves out a certificate that is set for all routes of a service if this route does not need it. */
export function usesOf({ scheme, host, steps, options }: Route): readonly RouteUse[] {
  const use = (option: ObjectOption, name: string | undefined): readonly RouteUse[] =>
    name ? [{ option, name, host }] : []
  return [
    ...steps.flatMap((step) => (step.kind === 'users-secret' ? use('basic-auth', step.name) : [])),
    ...steps.flatMap((step) => (step.kind === 'page-config' ? use('maintenance-page', step.name) : [])),
    ...(options.protocol === 'https' ? use('tls-ca', options.tlsCa) : []),
    ...(scheme === 'https' ? use('certificate', options.certificate) : []),
    ...use('acme.eab', options.acmeEab),
  ]
}

export function isSameUse(a: RouteUse, b: RouteUse): boolean {
  return a.option === b.option && a.name === b.name && a.host === b.host
}

/** The names in the cluster that a label's `name` can mean, in the order of precedence. */
export function meantNames(stack: string | undefined, name: string): readonly string[] {
  return stack ? [`${stack}_${name}`, name] : [name]
}

/**
 * The names in the cluster that a service's route labels can mean. A label without effect counts too, such as the page of a maintenance
 * that is switched on later.
 */
export function namesInLabels(stack: string, labels: Labels | undefined, kind: PayloadKind): readonly string[] {
  return (Object.keys(OPTIONS) as readonly ObjectOption[])
    .filter((option) => kindOf({ option }) === kind)
    .flatMap((option) => labels?.[ROUTE_OPTIONS[option].label] ?? [])
    .flatMap((name) => meantNames(stack, name))
}

/** @throws {ValueError} whose text never quotes the contents */
export function parseFor<O extends ObjectOption>({ option, host }: RouteUse<O>, contents: Contents): Parsed[O] {
  if (option === 'certificate' && !covers(cachedCertificate(contents).leaf, host))
    throw new ValueError(`its certificate is not valid for ${host}`)
  return OPTIONS[option].parse(contents)
}

/** Why the route cannot use the contents: "secret shop_cert.2: it has no certificate for its private key". */
export function faultOf(use: RouteUse, contents: Contents): string | undefined {
  return orElse(
    () => void parseFor(use, contents),
    (cause) => `${kindOf(use)} ${contents.Name}: ${cause}`,
  )
}

/** Whether the contents would be usable for some host. */
export function isWellFormed({ option }: RouteUse, contents: Contents): boolean {
  return orElse(
    () => OPTIONS[option].parse(contents) !== undefined,
    () => false,
  )
}

export function covers(leaf: X509Certificate, host: string): boolean {
  const names = (leaf.subjectAltName ?? '').toLowerCase().split(', ')
  return names.includes(`dns:${host}`) || names.includes(`dns:${host.replace(/^[^.]+/, '*')}`)
}

function textOf(spec: Contents): string {
  if (spec.Driver || spec.Templating?.Name) throw new ValueError('routes support neither drivers nor templates')
  if (!spec.Data) throw new ValueError('it is empty')
  const bytes = Buffer.from(spec.Data, 'base64')
  if (bytes.length > MAX_BYTES) throw new ValueError(`it has ${bytes.length} bytes, ${MAX_BYTES} at most`)
  try {
    return new TextDecoder(bytes[0] === 0xff ? 'utf-16le' : 'utf-8', { fatal: true }).decode(bytes)
  } catch {
    throw new ValueError('it is not text in UTF-8')
  }
}

function parseAccount(secret: Contents): ExternalAccount {
  const [, kid, hmacKey] = /^([!-~]{1,256}?)\s*[:\s]\s*([\w+/-]{16,1024}={0,2})$/.exec(textOf(secret).trim()) ?? []
  if (!kid || !hmacKey) throw new ValueError('it must be KEY_ID:HMAC_KEY, with the key in base64url')
  return { kid, hmacKey }
}

function cachedCertificate(secret: Contents): GivenCertificate {
  const known =
    certificates.get(secret) ??
    orElse(
      () => parseCertificate(secret),
      (cause) => cause,
    )
  certificates.set(secret, known)
  if (typeof known === 'string') throw new ValueError(known)
  return known
}

/** Parses a user's certificate and key. Refuses what the kept Caddy cannot load, because it would then reject the routes of all services. */
function parseCertificate(secret: Contents): GivenCertificate {
  const { key, chain } = parsePem(textOf(secret))
  const leaf = chain.find((one) => one.checkPrivateKey(key))
  if (!leaf) throw new ValueError('it has no certificate for its private key')
  const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {}
  if (key.asymmetricKeyType === 'rsa' ? modulusLength < 2048 : !CURVES.includes(namedCurve))
    throw new ValueError('its key must be RSA with at least 2048 bits, or ECDSA on P-256, P-384 or P-521')
  if (leaf.serialNumber.startsWith('-')) throw new ValueError('its certificate has a negative serial number')
  return {
    name: secret.Name ?? '',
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
