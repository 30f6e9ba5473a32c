// `swarm init --from-backup`: creates a cluster with one manager from the state in a backup, on a machine that is in no cluster.

import type { BackupState } from '../../api/kinds/backup-archive.ts'
import { allObjects } from '../../api/kinds/kinds.ts'
import type { Node, Task } from '../../api/objects.ts'
import { readRequest } from '../../lib/crypto/x509.ts'
import { CodedError } from '../../lib/errors.ts'
import { createNodeCertificate } from '../../lib/net/x509-node.ts'
import type { Random } from '../../lib/random.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { clusterFull, nextNodeNumber } from '../addresses/node-number.ts'
import { certLifeMs, newNode } from '../ca/create-cluster.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { OWN_FEATURE_LEVEL } from '../store/own-level.ts'
import { Store } from '../store/store.ts'
import { type Transaction, updateTo } from '../store/types.ts'
import { isMigration, withoutRun } from '../tasks/migrations.ts'
import { isStarting, mayRun } from '../tasks/slots.ts'
import { trustOf } from '../trust/trusted-roots.ts'
import { forcedChanges } from './forced-cluster.ts'
import { endedReleases, newHistory } from './new-history.ts'

/**
 * Added to the backup's Raft index to get the new cluster's index. The lost managers may have written more entries after the backup, and
 * the indexes of these entries must not be used again: an object's version is such an index, and a client that sends an old version must be
 * told that the object has changed.
 */
const INDEXES_LEFT_OUT = 1_000_000_000

export interface RestoreOptions {
  readonly backup: BackupState
  /** this machine's certificate request (PKCS#10) */
  readonly requestPem: string
  /** `host:port` of this machine's control port; `host` is the IP address in it */
  readonly address: string
  readonly host: string
  readonly availability: 'active' | 'pause' | 'drain'
  /** Other nodes have this long to find the new manager before their tasks are replaced. */
  readonly awaitNodesMs: number
  readonly wallMs: number
  readonly random: Random
}

export interface RestoredCluster {
  readonly clusterId: string
  readonly nodeId: string
  readonly raftId: string
  readonly certPem: string
  readonly rootsPem: readonly string[]
  readonly state: BackupState
}

/**
 * Creates the new cluster's state and this machine's certificate. If a manager in the backup had this machine's address, the machine takes
 * over that manager's node record with its labels and tasks. Otherwise the machine becomes a new node.
 * @throws {CodedError} BACKUP_DAMAGED, FEATURE_LEVEL, NO_ROOT_KEY, CLUSTER_FULL
 */
export function restoredCluster(options: RestoreOptions): RestoredCluster {
  const { backup, requestPem, address, wallMs, random } = options
  const store = new Store()
  store.restore(backup.index, backup.objects)
  const cluster = store.cluster()
  if (!cluster) throw new CodedError('BACKUP_DAMAGED', 'the backup contains no cluster')
  const { rootCa } = cluster
  if (cluster.featureLevel > OWN_FEATURE_LEVEL) {
    throw new CodedError(
      'FEATURE_LEVEL',
      `this version of swarmd supports feature level ${OWN_FEATURE_LEVEL}, the backup has ${cluster.featureLevel}: install a newer version`,
    )
  }
  if (!rootCa.keyPem) {
    throw new CodedError(
      'NO_ROOT_KEY',
      "cannot create a manager from this backup: it does not contain the root's key, because an external CA signs certificates",
    )
  }
  const former = store.list('node').find((node) => node.manager?.address === address)
  const node = former ?? addedNode(store, options)
  const raftId = `${node.id}-${random.id().slice(0, 8)}`
  const manager = { raftId, address, featureLevel: OWN_FEATURE_LEVEL }
  const index = backup.index + INDEXES_LEFT_OUT
  apply(store, index, wallMs, former ? [] : [{ kind: 'create', object: node }])
  apply(store, index, wallMs, forcedChanges(store, node.id, manager, {}, random))
  apply(store, index, wallMs, awaiting(store, options, node.id))
  for (const transaction of [
    ...newHistory(store, raftId, backup.index),
    ...endedReleases(store, wallMs, 'the cluster was restored from a backup'),
  ])
    apply(store, index, wallMs, transaction)
  for (const transaction of idleMigrations(store)) apply(store, index, wallMs, transaction)
  const identity = { nodeId: node.id, clusterId: cluster.id, role: 'manager' as const }
  const publicKey = readRequest(requestPem)
  const lifeMs = certLifeMs(cluster)
  return {
    clusterId: cluster.id,
    nodeId: node.id,
    raftId,
    certPem: createNodeCertificate({ root: rootCa, identity, publicKey, wallMs, lifeMs, random }),
    rootsPem: trustOf(cluster).rootsPem,
    state: { index, objects: allObjects(store) },
  }
}

function addedNode(store: Store, { availability, host, wallMs, random }: RestoreOptions): Node {
  const number = nextNodeNumber(store)
  if (number === undefined) throw clusterFull(store)
  return newNode({ id: random.id(), role: 'manager', availability, number, address: host, wallMs })
}

/** Marks the nodes that get time to find the new manager. A node that had this machine's address is left out, because it cannot return. */
function awaiting(store: Store, { host, wallMs, awaitNodesMs }: RestoreOptions, ownId: string): Transaction {
  const awaitedUntil = formatTime(wallMs + awaitNodesMs)
  const others = store
    .list('node')
    .filter(({ id, status }) => id !== ownId && status.state !== 'down' && status.address !== host)
  return others.map((node) => updateTo({ ...node, awaitedUntil, awaitedMs: awaitNodesMs }))
}

/** Stops unfinished migrations from starting after the restore. They may have run since the backup, and newer ones after them. */
function idleMigrations(store: Store): readonly Transaction[] {
  const migrations = store.list('service').filter((service) => isMigration(store, service))
  const unstarted = migrations.flatMap(({ id }) => store.tasksOfService(id).filter(isStarting))
  const objects = [
    ...migrations.map(withoutRun),
    // Remove a task that no worker has received, because no worker would report its end.
    ...unstarted.map((task): Task => ({ ...task, desiredState: mayRun(task) ? 'shutdown' : 'remove' })),
  ]
  return packChanges(objects.map((object) => [updateTo(object)]))
}

function apply(store: Store, index: number, wallMs: number, transaction: Transaction): void {
  const [result] = store.apply(index, wallMs, [transaction])
  if (result?.kind === 'refused') throw new CodedError(result.code, result.message)
}
