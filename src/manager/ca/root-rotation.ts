// Rotation of the cluster's root certificate. Nodes renew their certificates as soon as the leader announces the new root in their session.
// When every node has a certificate of the new root, the rotation ends and the join tokens change. A node that is down delays the end until
// it returns or is removed.

import type { Cluster, Node } from '../../api/objects.ts'
import { tlsInfo } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import { type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { makeJoinToken, rootDigest } from '../trust/join-token.ts'
import { trustOf } from '../trust/trusted-roots.ts'

/** Nodes that have not reported a certificate from the current signing root. */
export function unrotatedNodes(cluster: Cluster, nodes: readonly Node[]): readonly Node[] {
  const wanted = tlsInfo(trustOf(cluster).issuerPem)
  return nodes.filter(({ description: { TLSInfo: has } }) => {
    return has?.CertIssuerPublicKey !== wanted.CertIssuerPublicKey || has.CertIssuerSubject !== wanted.CertIssuerSubject
  })
}

/** The cluster after a completed rotation, with the new root and new join tokens. */
export function rotatedCluster(cluster: Cluster, random: Random): Cluster {
  const { rotation, lastForcedRotation } = cluster.rootCa
  if (!rotation) return cluster
  const { certPem, keyPem } = rotation
  const digest = rootDigest(certPem)
  const joinTokens = { worker: makeJoinToken(digest, random), manager: makeJoinToken(digest, random) }
  return { ...cluster, rootCa: { certPem, keyPem, digest, joinTokens, lastForcedRotation } }
}

/**
 * Ends a rotation when all nodes have new certificates. This controller has a single work item, with the key `cluster`.
 */
export class RootRotation implements Controller {
  readonly name = 'root rotation'

  start(): readonly string[] {
    return ['cluster']
  }

  affected({ objectKind }: StoreEvent): readonly string[] {
    return objectKind === 'cluster' || objectKind === 'node' ? ['cluster'] : []
  }

  reconcile(view: StoreView, _key: string, { random }: ReconcileContext): Decision {
    const cluster = view.cluster()
    if (!cluster?.rootCa.rotation || unrotatedNodes(cluster, view.list('node')).length > 0) return NOTHING
    const object = rotatedCluster(cluster, random)
    return {
      transactions: [[updateTo(object)]],
      done: { message: 'root certificate rotated', fields: { digest: object.rootCa.digest } },
    }
  }
}
