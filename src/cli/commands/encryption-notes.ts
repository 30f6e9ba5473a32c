// Tells whether the traffic between nodes is encrypted, after a command that may have changed that.

import { LEVELS } from '../../api/feature-levels.ts'
import {
  type EncryptionJson,
  isPublicAddress,
  type NodeEncryptionJson,
  sendsEncrypted,
} from '../../api/networks/cluster-encryption.ts'
import type { NetworkCheckJson } from '../../api/networks/network-check.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { poll } from '../../lib/async/poll.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { ignoreCliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'

export const ENCRYPT_COMMAND = `${PROGRAM} swarm update --label-add ${CLUSTER.encryption.label}=on`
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

/** After a join. The cluster needs a moment to decide that it encrypts, which matters only to a node that cannot. */
export async function noteJoinedEncryption(
  { clock, stderr }: Context,
  client: ApiClient,
  address: string,
): Promise<void> {
  let own: NodeEncryptionJson | undefined
  await poll(clock, JOIN_WAIT, async () => {
    own = await client.json<NodeEncryptionJson>('GET', '/swarmd/encryption/node').catch(ignoreCliError)
    if (!own || own.Problem === '') return true
    return Boolean(own.Problem && own.Stage) && (own.Stage !== 'off' || !isPublicAddress(address))
  })
  if (own) stderr.write(joinedText(own, address))
}

/** A worker knows neither the cluster's label nor the state of the other nodes, so the text names those conditions. */
export function joinedText({ Stage = 'off', Problem }: NodeEncryptionJson, address: string): string {
  if (Problem && Stage !== 'off') {
    const fate = sendsEncrypted(Stage)
      ? 'this node gets no tasks and opens no published port, because the cluster encrypts the traffic between its nodes, and this node cannot'
      : 'the cluster wants to encrypt the traffic between its nodes, but still sends in clear. This node gets tasks only if another node holds that up too, because it cannot encrypt'
    return `WARNING: ${fate}: ${Problem}.\nInstall wireguard-tools here, or wireguard-go if the kernel has no WireGuard.\n`
  }
  if (!isPublicAddress(address)) return ''
  return `The address ${address} is public. From feature level ${LEVELS.automaticEncryption}, a cluster whose traffic uses such an address turns encryption on, and keeps it after that node has left. Its label ${CLUSTER.encryption.label}=off prevents or ends that.\n`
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
