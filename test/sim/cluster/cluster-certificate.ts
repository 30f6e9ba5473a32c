// The certificate of a simulated node: the root that issued it, and the roots that the node trusts. There are no keys or signatures, but
// the rules for trust and renewal are production's.

import type { Cluster } from '../../../src/api/objects.ts'
import type { NodeDescription } from '../../../src/api/spec.ts'
import type { PeerIdentity } from '../../../src/lib/net/connection.ts'
import { tlsInfo } from '../../../src/lib/net/x509-node.ts'
import { rootDigest } from '../../../src/manager/trust/join-token.ts'
import { trustOf } from '../../../src/manager/trust/trusted-roots.ts'
import type { ClusterMessage } from '../../../src/worker/agent.ts'

export interface Certificate {
  readonly issuerPem: string
  /** The root that has signed the issuer's own certificate. Certificates contain it during a root rotation. */
  readonly crossSignerPem?: string
  /** the roots that the node trusts since it got this certificate */
  readonly rootsPem: readonly string[]
}

export interface CertifiedPeer extends PeerIdentity {
  readonly certificate: Certificate
}

export function issueCertificate(cluster: Cluster): Certificate {
  const crossSignerPem = cluster.rootCa.rotation && cluster.rootCa.certPem
  return { ...trustOf(cluster), ...(crossSignerPem !== undefined && { crossSignerPem }) }
}

/** Whether a chain leads from the other side's certificate to a root that this one trusts, as in TLS. */
export function verifies({ rootsPem }: Certificate, other: Certificate): boolean {
  return [other.issuerPem, other.crossSignerPem].some((pem) => pem !== undefined && rootsPem.includes(pem))
}

/** Whether the certificate is what the cluster wants for the node. */
export function isWanted({ issuerPem, rootsPem }: Certificate, { trust }: ClusterMessage): boolean {
  if (!trust) return true
  return rootDigest(issuerPem) === trust.issuer && rootsPem.map(rootDigest).join() === trust.roots.join()
}

export function tlsInfoOf({ issuerPem, rootsPem }: Certificate): NonNullable<NodeDescription['TLSInfo']> {
  return tlsInfo(rootsPem[0] ?? '', issuerPem)
}
