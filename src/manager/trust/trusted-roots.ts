// Tells which root certificate the cluster signs with, and which ones its nodes trust.

import type { Cluster } from '../../api/objects.ts'
import type { StoreEvent } from '../store/types.ts'
import { rootDigest } from './join-token.ts'

/**
 * `issuerPem` is the root that signs new certificates, `rootsPem` are the roots that nodes trust, the current one
 * first. During a rotation, the new root signs, and nodes trust both.
 */
export function trustOf({ rootCa }: Cluster): { readonly issuerPem: string; readonly rootsPem: readonly string[] } {
  const { certPem, rotation } = rootCa
  return rotation
    ? { issuerPem: rotation.certPem, rootsPem: [certPem, rotation.certPem] }
    : { issuerPem: certPem, rootsPem: [certPem] }
}

/** Digests of the certificates that `trustOf` returns. Nodes get them in their sessions. */
export function trustDigests(cluster: Cluster): { readonly issuer: string; readonly roots: readonly string[] } {
  const { issuerPem, rootsPem } = trustOf(cluster)
  return { issuer: rootDigest(issuerPem), roots: rootsPem.map(rootDigest) }
}

/** Whether the event changes the signing root or the trusted roots. */
export function changesTrust({ old, new: next }: StoreEvent): boolean {
  const [before, after] = [old, next].map((one) => (one?.kind === 'cluster' ? one : undefined))
  const roots = (cluster: Cluster | undefined): string => JSON.stringify(cluster && trustDigests(cluster))
  return before?.rootCa !== after?.rootCa && roots(before) !== roots(after)
}
