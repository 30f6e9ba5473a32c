// Creates the keys and certificates for HTTPS that need no ACME server. They have a root of their own, which no node and no API trusts.
// Anyone who can set a label chooses the names in these certificates, and every proxy has their keys. If the cluster's root signed them, a
// certificate for the host "swarm-manager" could impersonate a manager.

import { createHash, createPublicKey } from 'node:crypto'
import type { Certificate } from '../../api/objects.ts'
import { createKey, createLeafCertificate, createRootCertificate, publicKeyOf } from '../../lib/crypto/x509.ts'
import { BACKDATE_MS, newSerial, rootValidity } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'
import type { ReconcileContext } from '../loop/controller.ts'

export const ROOT_ID = 'root'
export const ACCOUNT_ID = 'account'
export const HOST_PREFIX = 'host:'

const DAY_MS = 24 * 3_600_000
const HOST_LIFE_MS = 90 * DAY_MS

/** A certificate object that has a new private key, and no certificate yet. */
export function newKey(id: string): Certificate {
  const meta = { version: 0, createdAt: '', updatedAt: '' }
  return { kind: 'certificate', id, meta, keyPem: createKey(), certPem: '', issuer: '', expiresMs: 0, renewMs: 0 }
}

export function newWebRoot(clusterId: string, { nowMs, random }: ReconcileContext): Certificate {
  const key = newKey(ROOT_ID)
  const validity = rootValidity(nowMs)
  const certPem = createRootCertificate({
    keyPem: key.keyPem,
    commonName: `swarmctl web CA ${clusterId}`,
    serial: newSerial(random),
    ...validity,
  })
  return { ...key, certPem, expiresMs: validity.notAfterMs }
}

export function newHostCertificate(root: Certificate, host: string, { nowMs, random }: ReconcileContext): Certificate {
  const key = newKey(`${HOST_PREFIX}${host}`)
  const expiresMs = nowMs + HOST_LIFE_MS
  const certPem = createLeafCertificate({
    issuerPem: root.certPem,
    issuerKeyPem: root.keyPem,
    subject: { commonName: 'swarmctl web server' },
    publicKey: publicKeyOf(key.keyPem),
    dnsNames: [host],
    usage: 'server',
    serial: newSerial(random),
    notBeforeMs: nowMs - BACKDATE_MS,
    notAfterMs: expiresMs,
  })
  return { ...key, certPem, expiresMs, renewMs: renewalMs(nowMs, expiresMs, random) }
}

/** Whether the certificate is not valid yet, because the cluster has signed it while the leader's clock was ahead. */
export function isNotValidYet({ issuer, expiresMs }: Certificate, nowMs: number): boolean {
  return issuer === '' && nowMs < expiresMs - HOST_LIFE_MS - BACKDATE_MS
}

/**
 * When to renew a certificate: at two thirds of its lifetime, with some jitter, so that certificates issued together are not all renewed at
 * once.
 */
export function renewalMs(issuedMs: number, expiresMs: number, random: Random): number {
  return Math.floor(issuedMs + (expiresMs - issuedMs) * (2 / 3 - random.float() / 50))
}

/** The thumbprint of a key (RFC 7638), which is not secret. */
export function thumbprintOf({ keyPem }: Certificate): string {
  const { crv, kty, x, y } = createPublicKey(keyPem).export({ format: 'jwk' })
  return createHash('sha256').update(JSON.stringify({ crv, kty, x, y })).digest('base64url')
}
