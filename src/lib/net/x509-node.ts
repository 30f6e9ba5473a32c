// Creates and reads the cluster's certificates, which have the same fields as Docker Swarm's. The root `swarm-ca` is valid for 20 years. A
// node's certificate contains the cluster's id in O, the node's role in OU and the node's id in CN. It is valid from an hour before its
// creation, because clocks may differ.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import {
  createCrossCertificate,
  createKey,
  createLeafCertificate,
  createRootCertificate,
  readCertificate,
  type Validity,
} from '../crypto/x509.ts'
import { CodedError, errorMessage } from '../errors.ts'
import type { Random } from '../random.ts'
import type { PeerIdentity } from './connection.ts'

export const BACKDATE_MS = 3_600_000
const ROOT_LIFE_MS = 20 * 365 * 24 * 3_600_000
/** 2026-01-01: a clock that shows an earlier time is wrong. */
const EARLIEST_MS = 1_767_225_600_000
const SERIAL_BYTES = 16

/** The field OU in a node's certificate, for each role. */
export const OU_OF_ROLE = { manager: 'swarm-manager', worker: 'swarm-worker' } as const

/** Valid ids in certificates. The ids that swarmd creates have 25 characters of 0-9a-z. */
const ID = /^[0-9A-Za-z][0-9A-Za-z_-]{0,63}$/

/** Creates a root certificate and its private key (PKCS#8 in PEM). */
export function createRootCa(options: { readonly wallMs: number; readonly random: Random }): {
  readonly certPem: string
  readonly keyPem: string
} {
  const keyPem = createKey()
  const certPem = createRootCertificate({
    keyPem,
    commonName: 'swarm-ca',
    serial: newSerial(options.random),
    ...rootValidity(options.wallMs),
  })
  return { certPem, keyPem }
}

/** The validity of a new root certificate. It starts in 1970 and ends late, because the clock may be wrong and a root is never renewed. */
export function rootValidity(wallMs: number): Validity {
  return { notBeforeMs: 0, notAfterMs: Math.max(wallMs, EARLIEST_MS) + ROOT_LIFE_MS }
}

/**
 * Signs the next root with the current root. The result is an intermediate certificate: with it, nodes that trust only the current root can
 * verify certificates that the next root has signed. It is valid for the same time as the next root.
 */
export function crossSign(options: {
  readonly root: { readonly certPem: string; readonly keyPem: string }
  readonly nextPem: string
  readonly random: Random
}): string {
  const { root, nextPem, random } = options
  const { fromMs, untilMs } = validityOf(parse(nextPem))
  return createCrossCertificate({
    rootPem: nextPem,
    issuerPem: root.certPem,
    issuerKeyPem: root.keyPem,
    serial: newSerial(random),
    notBeforeMs: fromMs,
    notAfterMs: untilMs,
  })
}

/** Returns the wall time of the first and of the last moment at which the certificate is valid. */
export function validityOf(certificate: X509Certificate): { readonly fromMs: number; readonly untilMs: number } {
  return { fromMs: Date.parse(certificate.validFrom), untilMs: Date.parse(certificate.validTo) }
}

/**
 * Finds the root that has signed a node's certificate.
 * @throws {CodedError} CERTIFICATE_INVALID if none of the roots has signed it
 */
export function issuerOf(certPem: string, rootsPem: readonly string[]): string {
  const certificate = parse(certPem)
  const found = rootsPem.find((pem) => {
    const root = parse(pem)
    return certificate.checkIssued(root) && certificate.verify(root.publicKey)
  })
  if (found !== undefined) return found
  throw new CodedError('CERTIFICATE_INVALID', "the certificate is not signed by the cluster's root")
}

/** Creates a node's certificate in PEM, valid from an hour ago until `lifeMs` from now. */
export function createNodeCertificate(options: {
  readonly root: { readonly certPem: string; readonly keyPem: string }
  readonly identity: PeerIdentity
  /** SubjectPublicKeyInfo (DER) from the node's request */
  readonly publicKey: Uint8Array
  readonly wallMs: number
  readonly lifeMs: number
  readonly random: Random
}): string {
  const { root, identity, wallMs } = options
  return createLeafCertificate({
    issuerPem: root.certPem,
    issuerKeyPem: root.keyPem,
    subject: {
      organization: identity.clusterId,
      organizationalUnit: OU_OF_ROLE[identity.role],
      commonName: identity.nodeId,
    },
    publicKey: options.publicKey,
    dnsNames: [OU_OF_ROLE[identity.role], identity.nodeId],
    serial: newSerial(options.random),
    notBeforeMs: wallMs - BACKDATE_MS,
    notAfterMs: wallMs + options.lifeMs,
  })
}

export function newSerial(random: Random): Uint8Array {
  const bytes = Uint8Array.from(random.bytes(SERIAL_BYTES))
  bytes[0] = (bytes[0]! & 0x7f) | 0x40 // positive and always of full length
  return bytes
}

/**
 * Returns the identity in a certificate, without checking the signature.
 * @throws {CodedError} CERTIFICATE_INVALID if the certificate does not belong to a node
 */
export function nodeIdentity(certificate: X509Certificate): PeerIdentity {
  const [clusterId, unit, nodeId] = ['O', 'OU', 'CN'].map((name) => subjectField(certificate, name))
  const role = unit === OU_OF_ROLE.manager ? 'manager' : unit === OU_OF_ROLE.worker ? 'worker' : undefined
  if (certificate.ca || !role || !isId(clusterId) || !isId(nodeId))
    throw new CodedError('CERTIFICATE_INVALID', "this is not a cluster node's certificate")
  return { nodeId, clusterId, role }
}

/** A field of the subject, if it occurs exactly once. OpenSSL escapes line breaks and `+` in values, so no value can forge a field. */
function subjectField(certificate: X509Certificate, name: string): string | undefined {
  const subject: string | undefined = certificate.subject // undefined for an empty subject, despite the declared type
  const found = (subject ?? '').split(/\n| \+ /).filter((field) => field.startsWith(`${name}=`))
  return found.length === 1 ? found[0]?.slice(name.length + 1) : undefined
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && ID.test(value)
}

export interface NodeCertificate {
  readonly identity: PeerIdentity
  /** wall time at which the certificate was issued; it is valid from an hour earlier */
  readonly issuedMs: number
  readonly expiresMs: number
}

export function isValidAt({ issuedMs, expiresMs }: NodeCertificate, wallMs: number): boolean {
  return issuedMs - BACKDATE_MS <= wallMs && wallMs < expiresMs
}

/**
 * Reads this node's current or renewed certificate, and checks that one of `rootsPem` has signed it and that `keyPem` belongs to it. An
 * expired certificate is accepted, so that its node can still report the expiry.
 * @throws {CodedError} CERTIFICATE_INVALID
 */
export function readNodeCertificate(options: {
  readonly certPem: string
  readonly keyPem: string
  readonly rootsPem: readonly string[]
}): NodeCertificate {
  const certificate = parse(options.certPem)
  issuerOf(options.certPem, options.rootsPem)
  if (!certificate.checkPrivateKey(createPrivateKey(options.keyPem)))
    throw new CodedError('CERTIFICATE_INVALID', 'the certificate belongs to another key')
  return {
    identity: nodeIdentity(certificate),
    issuedMs: validityOf(certificate).fromMs + BACKDATE_MS,
    expiresMs: validityOf(certificate).untilMs,
  }
}

/** Returns the TLSInfo of Docker's API: the trusted root (PEM), and the issuer's subject and public key (DER in base64). */
export function tlsInfo(
  rootPem: string,
  issuerPem: string = rootPem,
): {
  readonly TrustRoot: string
  readonly CertIssuerSubject: string
  readonly CertIssuerPublicKey: string
} {
  const issuer = readCertificate(issuerPem)
  return {
    TrustRoot: rootPem,
    CertIssuerSubject: issuer.subject.toString('base64'),
    CertIssuerPublicKey: issuer.publicKey.toString('base64'),
  }
}

function parse(pem: string): X509Certificate {
  try {
    return new X509Certificate(pem)
  } catch (error) {
    throw new CodedError('CERTIFICATE_INVALID', `malformed certificate: ${errorMessage(error)}`, { cause: error })
  }
}
