// What `swarm init --force-new-cluster` says afterwards. The only manager uses it to get a new address, and then loses no state.

import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { PROGRAM } from '../../line/program.ts'
import { swarmInfo } from '../engine-commands.ts'
import { OLD_MANAGERS } from '../old-managers.ts'
import { warnOfRestoredUsers } from '../rbac-shared.ts'

/** The node's address if it is the only manager; undefined if it is not, or does not say so in time. */
export async function onlyManagerAddress(context: Context, client: ApiClient): Promise<string | undefined> {
  const swarm = await swarmInfo(context, client)
  const [manager, another] = swarm?.RemoteManagers ?? []
  return !another && manager?.NodeID === swarm?.NodeID ? manager?.Addr : undefined
}

/** @param before the address that the only manager had, if it has gone on with its newest state */
export async function noteForcedCluster(
  context: Context,
  client: ApiClient,
  before: string | undefined,
): Promise<void> {
  if (before === undefined) {
    context.stderr.write(`${OLD_MANAGERS}\n\n`)
    return warnOfRestoredUsers(context, client)
  }
  const address = await onlyManagerAddress(context, client)
  if (address && address !== before)
    context.stderr.write(`Run "${PROGRAM} swarm rejoin ${printable(address)}" on each worker.\n\n`)
}
