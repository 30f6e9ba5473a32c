// GET /swarmd/backup: the state of the whole cluster, encrypted for the recipient in the request. The state contains secrets, so no route
// returns it unencrypted.

import { refusal } from '../../../../api/validation/refusal.ts'
import { Mutex } from '../../../../lib/async/mutex.ts'
import { isAgeRecipient } from '../../../../lib/crypto/age-recipient.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { sealedBackup } from '../../../backup/sealed-backup.ts'
import type { DiskAccess } from '../../access/disk-access.ts'
import { type Call, parameter, writeChunk } from '../../http/call.ts'
import { managerRoute, nodeRoute, type Route } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { snapshotIndex } from './swarm-routes.ts'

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
      { action: 'administer', object: 'cluster', recorded: true },
      (call, { view }) => send(call, () => view),
    ),
    // Snapshots of earlier states are on this manager's disk, so this route also works without a leader, for example after the loss of the
    // quorum.
    nodeRoute(
      'GET',
      '/swarmd/snapshots/{id}/backup',
      { action: 'administer', object: 'cluster', recorded: true },
      (call) => {
        requireManager(call.state())
        return send(call, () => cluster.snapshotState(snapshotIndex(call.id)))
      },
    ),
  ]
}
