// What `swarm init --force-new-cluster` says afterwards. The only manager uses it to get a new address, and then loses no state.

import type { InfoJson } from '../../../api/responses/docker-json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { tryWithin } from '../../../lib/time/time-limit.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { PROGRAM } from '../../line/program.ts'
import { OLD_MANAGERS } from '../old-managers.ts'
import { warnOfRestoredUsers } from '../rbac-shared.ts'

const ANSWER_WITHIN_MS = 2_000

/** The node's address if it is the only manager; undefined if it is not, or does not say so in time. */
export async function onlyManagerAddress({ clock }: Context, client: ApiClient): Promise<string | undefined> {
  const info = await tryWithin(clock, ANSWER_WITHIN_MS, (signal) => client.json<InfoJson>('GET', '/info', { signal }))
  const [manager, another] = info?.Swarm?.RemoteManagers ?? []
  return !another && manager?.NodeID === info?.Swarm?.NodeID ? manager?.Addr : undefined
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
