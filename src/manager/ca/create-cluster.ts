// The objects that `swarm init` creates: the cluster with its root certificate and join tokens, and its first node.

import type { Cluster, Node } from '../../api/objects.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import {
  DEFAULT_ADDRESS_POOL,
  DEFAULT_DATA_PATH_PORT,
  DEFAULT_SUBNET_SIZE,
  swarmSpecWithDefaults,
} from '../../api/validation/defaults.ts'
import { readRequest } from '../../lib/crypto/x509.ts'
import { createNodeCertificate, createRootCa } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { makeJoinToken, rootDigest } from '../trust/join-token.ts'
import { newUnlockKey } from './unlock-key.ts'

export interface CreateClusterOptions {
  readonly wallMs: number
  readonly random: Random
  readonly featureLevel: number
  readonly spec?: SwarmSpec
  readonly defaultAddressPools?: readonly string[]
  readonly avoidsPrivateRanges?: boolean
  /** The prefix length of automatically chosen subnets; 0 means the default, as in Docker's request. */
  readonly subnetSize?: number
  readonly dataPathPort?: number
}

/** A new cluster with its own root certificate. `meta.version` is 0 until the store has the object. */
export function createCluster(options: CreateClusterOptions): Cluster {
  const { wallMs, random } = options
  const root = createRootCa({ wallMs, random })
  const digest = rootDigest(root.certPem)
  const now = formatTime(wallMs)
  return {
    kind: 'cluster',
    id: random.id(),
    meta: { version: 0, createdAt: now, updatedAt: now },
    spec: swarmSpecWithDefaults(options.spec ?? {}),
    rootCa: {
      ...root,
      digest,
      joinTokens: { worker: makeJoinToken(digest, random), manager: makeJoinToken(digest, random) },
    },
    defaultAddressPools: options.defaultAddressPools ?? [DEFAULT_ADDRESS_POOL],
    ...(options.avoidsPrivateRanges && { avoidsPrivateRanges: true }),
    subnetSize: options.subnetSize || DEFAULT_SUBNET_SIZE,
    dataPathPort: options.dataPathPort || DEFAULT_DATA_PATH_PORT,
    featureLevel: options.featureLevel,
    volumesStay: true,
    unlockKey: options.spec?.EncryptionConfig?.AutoLockManagers ? newUnlockKey(random) : '',
  }
}

export function newNode(options: {
  readonly id: string
  readonly role: 'worker' | 'manager'
  readonly availability: 'active' | 'pause' | 'drain'
  readonly number: number
  /** IP address; empty if unknown */
  readonly address: string
  readonly wallMs: number
}): Node {
  const now = formatTime(options.wallMs)
  return {
    kind: 'node',
    id: options.id,
    meta: { version: 0, createdAt: now, updatedAt: now },
    spec: { Labels: {}, Role: options.role, Availability: options.availability },
    role: options.role,
    description: {},
    status: { state: 'unknown', message: '', address: options.address },
    manager: undefined,
    number: options.number,
    dataPathAddress: '',
    downSince: '',
  }
}

export function createFirstNode(options: {
  readonly cluster: Cluster
  readonly requestPem: string
  readonly availability: 'active' | 'pause' | 'drain'
  readonly manager: NonNullable<Node['manager']>
  readonly address: string
  readonly wallMs: number
  readonly random: Random
}): { readonly node: Node; readonly certPem: string } {
  const { cluster, random, wallMs } = options
  const node = newNode({ ...options, id: random.id(), role: 'manager', number: 1 })
  const certPem = createNodeCertificate({
    root: cluster.rootCa,
    identity: { nodeId: node.id, clusterId: cluster.id, role: 'manager' },
    publicKey: readRequest(options.requestPem),
    wallMs,
    lifeMs: certLifeMs(cluster),
    random,
  })
  return { node: { ...node, manager: options.manager }, certPem }
}

export function certLifeMs(cluster: Cluster): number {
  return (swarmSpecWithDefaults(cluster.spec).CAConfig?.NodeCertExpiry ?? 0) / 1e6
}
