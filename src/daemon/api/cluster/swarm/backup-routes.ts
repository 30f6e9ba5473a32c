// The routes for backups and for recovery from them. A backup is the state of the whole cluster. It contains secrets, so it is sent only
// encrypted, for the recipient in the request.

import { MAX_BACKUP_BYTES, readBackup } from '../../../../api/kinds/backup-archive.ts'
import { object, text } from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { Mutex } from '../../../../lib/async/mutex.ts'
import { isAgeRecipient } from '../../../../lib/crypto/age-recipient.ts'
import { formatTime } from '../../../../lib/time/clock.ts'
import { sealedBackup } from '../../../../manager/backups/sealed-backup.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import type { StoredSnapshot } from '../../../../raft/raft-storage.ts'
import { remoteAddress } from '../../../addresses.ts'
import type { DiskAccess, MembershipAccess } from '../../cluster-access.ts'
import { type Call, decodeJson, parameter, sendEmpty, sendJson, writeChunk } from '../../http/call.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { isFree, requireManager, swarmExists } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { refuseEnginesSwarm, snapshotIndex } from './swarm-routes.ts'

const CHUNK_BYTES = 1024 * 1024

export function backupRoutes({ cluster, clock }: ServerContext<DiskAccess>): readonly Route[] {
  /** Creates one backup at a time, because each needs memory for a second copy of the state. */
  const mutex = new Mutex()
  const send = async (call: Call, view: () => StoreView | Promise<StoreView>): Promise<void> => {
    const recipient = parameter(call, 'recipient')
    if (!isAgeRecipient(recipient)) throw refusal(`invalid recipient ${JSON.stringify(recipient)}: must be "age1…"`)
    await mutex.run(async () => {
      if (call.signal.aborted) return
      const sealed = await sealedBackup(await view(), recipient, clock)
      const { response } = call
      response.writeHead(200, { 'Content-Type': 'application/octet-stream', 'Content-Length': sealed.length })
      for (let at = 0; at < sealed.length; at += CHUNK_BYTES) {
        await writeChunk(call, sealed.subarray(at, at + CHUNK_BYTES))
      }
      response.end()
    })
  }
  return [
    // Any manager can answer, so that the leader has less work.
    managerRoute(
      'GET',
      '/swarmd/backup',
      {
        action: 'administer',
        object: 'cluster',
        recorded: true,
        purpose: "Returns a backup of the cluster's state, encrypted for the age key `recipient`.",
        answer: 'an encrypted backup',
      },
      (call, { view }) => send(call, () => view),
    ),
    // Snapshots of earlier states are on this manager's disk, so this route also works without a leader, for example after the loss of the
    // quorum.
    nodeRoute(
      'GET',
      '/swarmd/snapshots/{id}/backup',
      {
        action: 'administer',
        object: 'cluster',
        recorded: true,
        purpose: 'Returns a backup of an earlier state on this manager, encrypted for the age key `recipient`.',
        answer: 'an encrypted backup',
      },
      (call) => {
        requireManager(call.state())
        return send(call, () => cluster.snapshotState(snapshotIndex(call.id)))
      },
    ),
  ]
}

/** Lists the earlier cluster states on this manager's disk. These routes need no leader, because the quorum may be lost. */
export function snapshotRoutes({ cluster }: ServerContext<DiskAccess>): readonly Route[] {
  return [
    nodeRoute(
      'GET',
      '/swarmd/snapshots',
      {
        action: 'administer',
        object: 'cluster',
        purpose: "Lists the earlier states of the cluster on this manager's disk. Needs no leader.",
        answer: 'a list of { Index, Term, SizeBytes, ReplacedAt }',
      },
      async (call) => {
        requireManager(call.state())
        sendJson(call, 200, cluster.snapshots().map(snapshotJson))
      },
    ),
    nodeRoute(
      'GET',
      '/swarmd/snapshots/{id}',
      {
        action: 'administer',
        object: 'cluster',
        purpose: 'Lists what the earlier state with this index holds. Needs no leader.',
        answer: '{ Nodes, Services, Networks, Secrets, Configs }',
      },
      async (call) => {
        requireManager(call.state())
        sendJson(call, 200, snapshotContents(await cluster.snapshotState(snapshotIndex(call.id))))
      },
    ),
  ]
}

function snapshotJson({ index, term, sizeBytes, replacedMs }: StoredSnapshot): object {
  return {
    Index: index,
    Term: term,
    SizeBytes: sizeBytes,
    ...(replacedMs !== undefined && { ReplacedAt: formatTime(replacedMs) }),
  }
}

/** Lists a snapshot's services with their specs. Networks, secrets and configs appear only by name, so that no secret is sent. */
function snapshotContents(view: StoreView): object {
  const named = (kind: 'network' | 'secret' | 'config') => view.list(kind).map(({ spec }) => spec.Name ?? '')
  return {
    Nodes: view
      .list('node')
      .map(({ id, description, role }) => ({ ID: id, Hostname: description.Hostname ?? '', Role: role })),
    Services: view.list('service').map(({ id, meta, spec }) => ({ ID: id, UpdatedAt: meta.updatedAt, Spec: spec })),
    Networks: named('network'),
    Secrets: named('secret'),
    Configs: named('config'),
  }
}

const MAX_AWAIT_MS = 7 * 24 * 3_600_000

const rejoinDecoder = object<{ readonly Address?: string }>({ Address: text })

/** `restore` creates a cluster from a backup on this machine. `rejoin` tells this node the new address of a manager. */
export function restoreRoutes(server: ServerContext<MembershipAccess>): readonly Route[] {
  return [
    nodeRoute(
      'POST',
      '/swarmd/restore',
      {
        action: 'administer',
        object: 'machine',
        maxBodyBytes: MAX_BACKUP_BYTES,
        purpose:
          'Creates a cluster on this machine from a backup. Needs `availability` and `awaitNodesMs`; takes `listenAddr`, `advertiseAddr`, `dataPathAddr`.',
        body: 'a decrypted backup',
        answer: "the node's id",
      },
      (call) => restore(server, call),
    ),
    nodeRoute(
      'POST',
      '/swarmd/rejoin',
      {
        action: 'administer',
        object: 'machine',
        purpose: 'Tells this node the new address of a manager.',
        body: '{ Address }',
      },
      async (call) => {
        const { Address = '' } = decodeJson(call, rejoinDecoder)
        if (Address === '') throw refusal('the address of a manager is necessary')
        await server.cluster.rejoin(remoteAddress(Address))
        sendEmpty(call, 200)
      },
    ),
  ]
}

/** Restores the backup in the request's body. The client has decrypted it, so that this machine never gets the backup's key. */
async function restore({ cluster, engine, events }: ServerContext<MembershipAccess>, call: Call): Promise<void> {
  if (!isFree(call.state())) throw swarmExists()
  const availability = (['active', 'pause', 'drain'] as const).find((each) => each === parameter(call, 'availability'))
  if (availability === undefined)
    throw refusal(`invalid availability ${JSON.stringify(parameter(call, 'availability'))}`)
  const awaited = parameter(call, 'awaitNodesMs')
  if (!/^\d{1,9}$/.test(awaited) || Number(awaited) > MAX_AWAIT_MS)
    throw refusal(`invalid awaitNodesMs ${JSON.stringify(awaited)}: must be 0 to ${MAX_AWAIT_MS}`)
  const backup = await readBackup(call.body)
  await refuseEnginesSwarm(engine)
  const nodeId = await cluster.restore({
    listenAddress: parameter(call, 'listenAddr'),
    advertiseAddress: parameter(call, 'advertiseAddr'),
    dataPathAddress: parameter(call, 'dataPathAddr'),
    availability,
    backup,
    awaitNodesMs: Number(awaited),
  })
  events.refresh()
  sendJson(call, 200, nodeId)
}
