// The certificates that HAProxy serves, and the names for which it serves each.

import { X509Certificate } from 'node:crypto'
import type { KeyPair, Site } from '../../api/http/site.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { createKey, createRootCertificate } from '../../lib/crypto/x509.ts'
import { newSerial, rootValidity } from '../../lib/net/x509-node.ts'
import { SystemRandom } from '../../lib/random.ts'
import { otherNames } from '../proxy/certificate-names.ts'
import { digestOf } from './transports.ts'

/** One line of HAProxy's list of certificates. It never changes: another line takes its place. */
export interface CertificateEntry {
  readonly id: string
  readonly pem: string
  /** host names; one with `!` in front is an exception from a wildcard */
  readonly names: readonly string[]
}

/** A command must fit into one of HAProxy's buffers. */
const NAMES_PER_ENTRY = 100

export function certificateEntries(sites: readonly Site[]): readonly CertificateEntry[] {
  const served = [...sites, ...otherNames(sites)].flatMap(({ host, certificate }) =>
    certificate && host ? { host, certificate } : [],
  )
  const below = groupBy(served, ({ host }) => host.replace(/^[^.]*/, '*'))
  return [...groupBy(served, ({ certificate }) => certificate.certPem).values()].flatMap((group) => {
    const { certificate } = group[0]!
    const entryOf = (names: readonly string[]): CertificateEntry => ({
      id: digestOf(`${certificate.certPem} ${names.join()}`),
      pem: `${certificate.certPem}\n${certificate.keyPem}\n`.replace(/\s*\n\s*/g, '\n'),
      names,
    })
    const hosts = group.map(({ host }) => host).sort()
    const plain = hosts.filter((host) => !host.startsWith('*'))
    // HAProxy chooses by the type of the key first, so a wildcard would win over a name's own certificate of another type.
    const exceptions = (wildcard: string): readonly string[] =>
      (below.get(wildcard) ?? [])
        .flatMap((one) => (keyTypeOf(one.certificate) === keyTypeOf(certificate) ? [] : `!${one.host}`))
        .sort()
    return [
      ...Array.from({ length: Math.ceil(plain.length / NAMES_PER_ENTRY) }, (_, at) =>
        entryOf(plain.slice(at * NAMES_PER_ENTRY, (at + 1) * NAMES_PER_ENTRY)),
      ),
      ...hosts.filter((host) => host.startsWith('*')).map((wildcard) => entryOf([wildcard, ...exceptions(wildcard)])),
    ]
  })
}

/** A certificate that no client gets. Without any, HAProxy would warn at each start that all HTTPS will fail. */
export function placeholderPem(nowMs: number): string {
  const keyPem = createKey()
  const serial = newSerial(new SystemRandom())
  return `${createRootCertificate({ keyPem, commonName: 'placeholder', serial, ...rootValidity(nowMs) })}\n${keyPem}`
}

const keyTypes = new WeakMap<KeyPair, string | undefined>()

function keyTypeOf(pair: KeyPair): string | undefined {
  if (!keyTypes.has(pair)) keyTypes.set(pair, new X509Certificate(pair.certPem).publicKey.asymmetricKeyType)
  return keyTypes.get(pair)
}
