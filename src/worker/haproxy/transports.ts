// The ways in which HAProxy connects to a server. Each is a back end of the configuration, which all services share: the script gives
// every request its address (scripts/forward.lua). So a new service needs no reload, which a back end of its own would.

import { createHash, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { Backend } from '../../api/http/site.ts'
import type { Trust } from '../../api/routes/route.ts'
import { PROGRAM_FOLDER } from './config-words.ts'

export interface Transport {
  readonly id: string
  readonly isH2c: boolean
  readonly proxyProtocol: 'v1' | 'v2' | undefined
  /** undefined: no TLS; a list: the trusted roots, each as DER in base64 */
  readonly trust: undefined | 'any' | 'public' | readonly string[]
  /** set if HAProxy cannot verify the certificate alone (config-gate.ts), with those of `trust` that count without their issuer */
  readonly gate?: { readonly ownCertificates: readonly string[]; readonly hasIssuers: boolean } | undefined
}

const PUBLIC_ROOTS = '/etc/ssl/certs/ca-certificates.crt'

export function transportOf({
  protocol,
  proxyProtocol,
  tls,
}: Pick<Backend, 'protocol' | 'proxyProtocol' | 'tls'>): Transport {
  const facts = {
    isH2c: protocol === 'h2c',
    proxyProtocol: (['v1', 'v2'] as const).find((version) => version === proxyProtocol),
    trust: tls && (tls.verifies ? (tls.roots ?? ('public' as const)) : ('any' as const)),
    gate: tls?.verifies ? gateFor(tls) : undefined,
  }
  return { id: digestOf(JSON.stringify(facts)), ...facts }
}

/** Every proxy has these from its start, so that nearly no route needs a reload. */
export const USUAL_TRANSPORTS: readonly Transport[] = [
  transportOf({}),
  transportOf({ protocol: 'h2c' }),
  ...[true, false].map((verifies) => transportOf({ tls: { name: '', verifies } })),
]

export function rootsPath({ id, trust }: Transport): string {
  return trust === 'public' ? PUBLIC_ROOTS : `${PROGRAM_FOLDER}/roots-${id}.pem`
}

export function proxyProtocolOption({ proxyProtocol }: Transport): string {
  return proxyProtocol ? { v1: 'send-proxy', v2: 'send-proxy-v2' }[proxyProtocol] : ''
}

export function digestOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 24)
}

/**
 * HAProxy compares only names. And OpenSSL judges a server's own certificate by its issuer, or by another of the same subject, even if it
 * is listed. It is sure to accept only one that has signed itself and stands alone.
 */
function gateFor({ name, roots = [] }: Trust): Transport['gate'] {
  const certificates = roots.map((der) => new X509Certificate(Buffer.from(der, 'base64')))
  // Some tools mark a server's certificate as a CA, and some CAs have names. Such a certificate counts as both.
  const isOfServer = ({ subjectAltName = '' }: X509Certificate): boolean =>
    /(^|, )(DNS|IP Address):/.test(subjectAltName)
  const ownCertificates = roots.filter((_, at) => isOfServer(certificates[at]!))
  const hasIssuers = ownCertificates.length === 0 || certificates.some((one) => one.ca || !isOfServer(one))
  const isUsual = ownCertificates.length === 0 || (roots.length === 1 && isSelfSigned(certificates[0]!))
  return isUsual && isIP(name) === 0 ? undefined : { ownCertificates, hasIssuers }
}

function isSelfSigned(one: X509Certificate): boolean {
  try {
    return one.subject === one.issuer && one.verify(one.publicKey)
  } catch {
    // A key of an unknown type must not fail the routes of other services.
    return false
  }
}
