// Tells whether the traffic between nodes is encrypted, after a command that may have changed that.

import { type EncryptionJson, isPublicAddress, type NodeEncryptionJson } from '../../api/networks/cluster-encryption.ts'
import type { NetworkCheckJson } from '../../api/networks/network-check.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { poll } from '../../lib/async/poll.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { ignoreCliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'

const ENCRYPT_COMMAND = `${PROGRAM} swarm update --label-add ${CLUSTER.encryption.label}=on`
/** WireGuard repeats a lost handshake after 5 s. */
const WAIT = { everyMs: 250, withinMs: 15_000 } as const
const JOIN_WAIT = { everyMs: 100, withinMs: 10_000 } as const

/** The command has already succeeded, so an error here only returns undefined. */
function readEncryption(client: ApiClient): Promise<EncryptionJson | undefined> {
  return client.json<EncryptionJson>('GET', '/swarmd/encryption').catch(ignoreCliError)
}

/** Waits briefly for the encryption stage that the cluster's setting asks for, and prints the result. */
export async function awaitEncryption({ clock, stdout, stderr }: Context, client: ApiClient): Promise<void> {
  const isReached = ({ Stage, IsWanted }: EncryptionJson): boolean => Stage === (IsWanted ? 'on' : 'off')
  await poll(clock, WAIT, async () => {
    const now = await readEncryption(client)
    return !now || isReached(now)
  })
  const status = await readEncryption(client)
  if (!status) return
  const warn = (head: string, causes: readonly string[], advice: string): void =>
    void stderr.write(`WARNING: ${[head, ...causes].join('\n  ')}\n${advice}\n`)
  if (!isReached(status)) {
    const head = `the encryption is not ${status.IsWanted ? 'on' : 'off'} yet.`
    return warn(
      head,
      status.Obstacles,
      `The cluster goes on by itself, and "${PROGRAM} status" names what it waits for.`,
    )
  }
  stdout.write(`The traffic between nodes is ${status.IsWanted ? 'encrypted' : 'not encrypted'}.\n`)
  if (status.IsWanted) return
  // The firewalls of a cluster that has always been encrypted may not pass plain tunnels.
  const check = await client.json<NetworkCheckJson>('GET', '/swarmd/network-check').catch(ignoreCliError)
  if (check?.Problems.length)
    warn('the network has problems now.', check.Problems, `Open the port, or encrypt again: ${ENCRYPT_COMMAND}`)
}

/** After a join: tells a node that cannot encrypt that it gets no tasks. Its cluster needs a moment to decide that it encrypts. */
export async function warnOfUnableJoiner(
  { clock, stderr }: Context,
  client: ApiClient,
  address: string,
): Promise<void> {
  await poll(clock, JOIN_WAIT, async () => {
    const own = await client.json<NodeEncryptionJson>('GET', '/swarmd/encryption/node').catch(ignoreCliError)
    if (!own || own.Problem === '') return true
    if (!own.Problem || !own.Stage) return false
    if (own.Stage === 'off') return !isPublicAddress(address)
    stderr.write(
      `WARNING: this node gets no tasks, because the cluster encrypts the traffic between its nodes, and this node cannot: ${own.Problem}.\nInstall wireguard-tools here, or wireguard-go if the kernel has no WireGuard.\n`,
    )
    return true
  })
}

export async function noteRestoredEncryption(context: Context, client: ApiClient): Promise<void> {
  if ((await readEncryption(client))?.IsWanted !== false) return
  context.stdout.write(
    context.pasteable(`The restored cluster does not encrypt the traffic between nodes. It begins to when a node returns that has encrypted since the
backup. To begin now, run:

    ${ENCRYPT_COMMAND}

`),
  )
}
