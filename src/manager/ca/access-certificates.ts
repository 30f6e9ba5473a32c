// Certificates for remote access to the API, signed by the cluster's root: one for each client, and one for each
// manager's API. They are not node certificates: the control port refuses them, and the API refuses node certificates.

import { X509Certificate } from 'node:crypto'
import type { Cluster } from '../../api/objects.ts'
import { createLeafCertificate, readRequest } from '../../lib/crypto/x509.ts'
import { CodedError } from '../../lib/errors.ts'
import { parseAddress } from '../../lib/ip/cidr.ts'
import { BACKDATE_MS, newSerial } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'

const CLIENT_UNIT = 'swarm-client'
const SERVER_UNIT = 'swarm-api'

interface Issue {
  readonly cluster: Cluster
  readonly wallMs: number
  readonly lifeMs: number
  readonly random: Random
}

/** @throws {CodedError} REQUEST_INVALID, NO_ROOT_KEY */
export function createClientCertificate(options: Issue & { readonly name: string; readonly requestPem: string }): {
  /**
   * The client's certificate. During a root rotation, a cross-signed certificate follows, so that managers that trust
   * only the old root accept the client.
   */
  readonly certPem: string
  readonly serial: string
} {
  const certPem = issue(options, {
    unit: CLIENT_UNIT,
    name: options.name,
    publicKey: readRequest(options.requestPem),
    hosts: [],
    usage: 'client',
  })
  return { certPem, serial: new X509Certificate(certPem).serialNumber }
}

/**
 * The server certificate of a manager's API, valid for all `hosts` (names and addresses).
 * @throws {CodedError} NO_ROOT_KEY
 */
export function createApiCertificate(
  options: Issue & { readonly publicKey: Uint8Array; readonly hosts: readonly string[] },
): string {
  const { publicKey, hosts } = options
  return issue(options, { unit: SERVER_UNIT, name: 'swarmd', publicKey, hosts, usage: 'server' })
}

/** @returns the name in a client certificate; undefined for a certificate with another purpose or of another cluster */
export function accessName(certificate: X509Certificate, clusterId: string): string | undefined {
  const { subject = {} } = certificate.toLegacyObject() as { readonly subject?: Readonly<Record<string, unknown>> }
  const { O: organization, OU: unit, CN: name } = subject
  return organization === clusterId && unit === CLIENT_UNIT && typeof name === 'string' ? name : undefined
}

function issue(
  { cluster, wallMs, lifeMs, random }: Issue,
  leaf: {
    readonly unit: string
    readonly name: string
    readonly publicKey: Uint8Array
    readonly hosts: readonly string[]
    readonly usage: 'server' | 'client'
  },
): string {
  const { rotation } = cluster.rootCa
  const root = rotation ?? cluster.rootCa
  if (!root.keyPem) {
    throw new CodedError(
      'NO_ROOT_KEY',
      "the root's key is not in the cluster, an external CA has it: start swarmd with certificates of that CA (--tlscacert, --tlscert, --tlskey)",
    )
  }
  const addresses = leaf.hosts.map((host) => ({ host, bytes: addressBytes(host) }))
  const certPem = createLeafCertificate({
    issuerPem: root.certPem,
    issuerKeyPem: root.keyPem,
    subject: { organization: cluster.id, organizationalUnit: leaf.unit, commonName: leaf.name },
    publicKey: leaf.publicKey,
    dnsNames: addresses.flatMap(({ host, bytes }) => (bytes ? [] : [host])),
    addresses: addresses.flatMap(({ bytes }) => (bytes ? [bytes] : [])),
    usage: leaf.usage,
    serial: newSerial(random),
    notBeforeMs: wallMs - BACKDATE_MS,
    notAfterMs: wallMs + lifeMs,
  })
  return rotation ? `${certPem.trimEnd()}\n${rotation.crossSignedPem}` : certPem
}

function addressBytes(host: string): Buffer | undefined {
  const address = parseAddress(host)
  if (!address) return undefined
  return Buffer.from(address.value.toString(16).padStart(address.family === 4 ? 8 : 32, '0'), 'hex')
}
