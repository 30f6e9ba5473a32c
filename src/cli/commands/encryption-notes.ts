// Tells whether the traffic between nodes is encrypted, after a command that may have changed that.

import type { EncryptionJson } from '../../api/cluster-encryption.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { poll } from '../../lib/async/poll.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { ignoreCliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'

/** WireGuard repeats a lost handshake after 5 s. */
const WAIT = { everyMs: 250, withinMs: 15_000 } as const

/** The command has done its work, so an error only means that nothing is known. */
function readEncryption(client: ApiClient): Promise<EncryptionJson | undefined> {
  return client.json<EncryptionJson>('GET', '/swarmd/encryption').catch(ignoreCliError)
}

export async function awaitEncryption(context: Context, client: ApiClient): Promise<void> {
  await poll(context.clock, WAIT, async () => {
    const now = await readEncryption(client)
    return !now?.IsWanted || now.Stage === 'on'
  })
  const status = await readEncryption(client)
  if (!status?.IsWanted) return
  const waits = ['WARNING: the traffic between nodes is not encrypted yet.', ...status.Obstacles].join('\n  ')
  if (status.Stage === 'on') context.stdout.write('The traffic between nodes is encrypted.\n')
  else
    context.stderr.write(`${waits}\nThe cluster goes on by itself, and "${PROGRAM} status" names what it waits for.\n`)
}

export async function noteRestoredEncryption(context: Context, client: ApiClient): Promise<void> {
  if ((await readEncryption(client))?.IsWanted !== false) return
  context.stderr.write(`The restored cluster does not encrypt the traffic between nodes. If you had turned that on since the backup, repeat it:

    ${PROGRAM} swarm update --label-add ${CLUSTER.encryption.label}=on

`)
}
