// POST /swarmd/restore: creates a cluster from a backup on this machine. POST /swarmd/rejoin: tells this node the new address of a manager.

import { MAX_BACKUP_BYTES, readBackup } from '../../../../api/backup/backup-archive.ts'
import { object, text } from '../../../../api/validation/decode.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { remoteAddress } from '../../../addresses.ts'
import type { MembershipAccess } from '../../access/membership-access.ts'
import { type Call, decodeJson, parameter, sendEmpty, sendJson } from '../../http/call.ts'
import { nodeRoute, type Route } from '../../http/router.ts'
import { isFree, swarmExists } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { refuseEnginesSwarm } from './swarm-routes.ts'

const MAX_AWAIT_MS = 7 * 24 * 3_600_000

const rejoinDecoder = object<{ readonly Address?: string }>({ Address: text })

export function restoreRoutes(server: ServerContext<MembershipAccess>): readonly Route[] {
  return [
    nodeRoute(
      'POST',
      '/swarmd/restore',
      { action: 'administer', object: 'machine', maxBodyBytes: MAX_BACKUP_BYTES },
      (call) => restore(server, call),
    ),
    nodeRoute('POST', '/swarmd/rejoin', { action: 'administer', object: 'machine' }, async (call) => {
      const { Address = '' } = decodeJson(call, rejoinDecoder)
      if (Address === '') throw refusal('the address of a manager is necessary')
      await server.cluster.rejoin(remoteAddress(Address))
      sendEmpty(call, 200)
    }),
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
