// `swarmctl cluster reboot` reboots the machines one after the other. It drains none, because a drain would move their volumes. A node
// that shuts down hands its connections to the replicas elsewhere, so it is enough that each service has one there.

import { readFileSync } from 'node:fs'
import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { countText } from '../../../../lib/text/count-text.ts'
import type { Command, Context } from '../../../command.ts'
import { type Flags, switchType } from '../../../line/flags.ts'
import { PROGRAM } from '../../../line/program.ts'
import { inParallel } from '../hosts/in-parallel.ts'
import { nodeName } from '../hosts/node-logins.ts'
import { type ClusterState, servicesOnlyOn } from './cluster-state.ts'
import { Fleet, type HostWork, ROLLOUT_FLAGS } from './fleet.ts'
import { needsReboot, rebootScript } from './host-scripts.ts'

async function reboot(context: Context, flags: Flags): Promise<void> {
  const fleet = await Fleet.read(context, flags, 'reboot')
  await fleet.logIn()
  const needs = needsReboot(flags.on('if-required'))
  const work: HostWork = { needs: () => needs, change: (_, bootId) => rebootScript(bootId) }
  const nodes = await fleet.plan(work)
  const ownId = await ownNodeId(fleet, nodes, needs)
  context.stderr.write(autolockWarning(fleet.state, nodes, ownId))
  if (nodes.length === 0 && !fleet.interrupted) fleet.say('No node needs a reboot.')
  else if (flags.on('dry-run')) {
    fleet.say('Would back up the cluster, and reboot in this order:')
    for (const node of nodes) fleet.say(`  ${nodeName(node)}${remarks(fleet.state, node)}`)
  } else {
    await fleet.roll(work, { ownNodeId: ownId })
    fleet.say(`Rebooted ${countText(nodes.length, 'node')}.`)
  }
  fleet.requireAllNodes()
}

function autolockWarning({ swarm }: ClusterState, nodes: readonly NodeJson[], ownId: string | undefined): string {
  const managers = nodes.filter(({ ManagerStatus }) => ManagerStatus)
  if (!swarm.Spec.EncryptionConfig?.AutoLockManagers || managers.length === 0) return ''
  const own = managers.find(({ ID }) => ID === ownId)
  const when = own ? `The reboot of ${nodeName(own)} ends this command, so` : 'If this command ends early,'
  return `Warning: with autolock, a manager stays locked after its reboot until this command unlocks it. ${when} run "${PROGRAM} swarm unlock" on the locked manager. Have the key ready: "${PROGRAM} swarm unlock-key" shows it now.\n`
}

function remarks(state: ClusterState, node: NodeJson): string {
  const alone = servicesOnlyOn(state, node.ID).map(({ Spec }) => Spec.Name)
  const managers = state.nodes.filter(({ ManagerStatus }) => ManagerStatus).length
  return [
    ...(alone.length > 0 ? [`; only this node runs ${alone.join(', ')}`] : []),
    ...(node.ManagerStatus && managers < 3 ? ['; the cluster has no leader meanwhile'] : []),
  ].join('')
}

/** The node on which this client runs, if any. */
async function ownNodeId(fleet: Fleet, nodes: readonly NodeJson[], needs: string): Promise<string | undefined> {
  if (process.platform !== 'linux') return undefined
  const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
  const hosts = await inParallel(nodes, ({ ID }) => fleet.look(ID, needs))
  return nodes[hosts.findIndex((host) => host.kind === 'seen' && host.bootId === bootId)]?.ID
}

export const clusterReboot: Command = {
  name: 'reboot',
  usage: '[OPTIONS]',
  summary: 'Reboot the machines one after the other, while the services keep running',
  examples: `  # The order, and the services that only one node runs
  ${PROGRAM} cluster reboot --dry-run

  # Only the machines whose updates ask for it
  ${PROGRAM} cluster reboot --if-required`,
  flags: [
    ...ROLLOUT_FLAGS,
    { name: 'if-required', type: switchType, help: 'Only the machines whose system asks for a reboot' },
  ],
  operands: { min: 0, max: 0 },
  run: reboot,
}
