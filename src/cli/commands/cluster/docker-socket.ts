// `swarmctl cluster docker-socket` puts swarmd at /var/run/docker.sock of nodes, or gives that path back to their engines.

import type { NodeJson } from '../../../api/responses/docker-json.ts'
import type { Command, Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { HostError } from './hosts/host-shell.ts'
import { nodeName, openNodes, sshFlag } from './hosts/node-logins.ts'
import { awaitMember, setDockerSocket } from './hosts/socket-owner.ts'
import { findNode } from './remove/plan-removal.ts'
import { ManagerAccess } from './rolling/manager-access.ts'

const OWNERS = ['swarmd', 'engine']

async function run(context: Context, flags: Flags, [owner = '', ...names]: readonly string[]): Promise<void> {
  if (owner !== '' && !OWNERS.includes(owner))
    throw new CliError(`invalid argument ${JSON.stringify(owner)}: expected swarmd or engine, and then nodes`)
  const client = await context.client()
  const all = await client.json<readonly NodeJson[]>('GET', '/nodes')
  const nodes = names.length > 0 ? names.map((name) => findNode(all, name)) : all
  const answer = owner === 'swarmd' ? await new ManagerAccess(client, context.clock).unlockKey() : { UnlockKey: '' }
  if (typeof answer === 'string') throw new CliError(answer)
  const shells = await openNodes(context, flags, nodes, undefined, all)
  const failures = [...shells.values()].filter((shell) => shell instanceof HostError)
  const failure = failures.map(({ message }) => message).join('\n')
  if (failure && owner) throw new CliError(`${failure}\nNothing was changed.`)
  // One node at a time, so that the managers keep their majority.
  for (const node of nodes) {
    const shell = shells.get(node.ID)!
    if (shell instanceof HostError) continue
    const present = await setDockerSocket(shell, owner)
    if (owner === 'swarmd') await awaitMember(shell, answer.UnlockKey, context.clock)
    context.stdout.write(
      `${nodeName(node)}: /var/run/docker.sock leads to ${present === 'swarmd' ? 'swarmd' : 'the engine'}\n`,
    )
  }
  if (failure) throw new CliError(failure)
  if (owner) context.stderr.write('A container that has mounted the path keeps its old socket until it restarts.\n')
}

export const clusterDockerSocket: Command = {
  name: 'docker-socket',
  usage: '[OPTIONS] [swarmd|engine [NODE...]]',
  summary: 'Let /var/run/docker.sock on the nodes lead to the cluster, or to the engine again',
  examples: `  # Show where it leads
  ${PROGRAM} cluster docker-socket

  # Let "docker stack deploy" work on all nodes, and over DOCKER_HOST=ssh://
  ${PROGRAM} cluster docker-socket swarmd

  # Undo that on one node
  ${PROGRAM} cluster docker-socket engine n2`,
  flags: [sshFlag],
  operands: { min: 0, max: undefined },
  run,
}
