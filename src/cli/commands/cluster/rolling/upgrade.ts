// `swarmctl cluster upgrade` installs a version on node after node, and pins the feature level. `--rollback` returns to the packages
// that the nodes had before, and `--finish` ends the pin.

import {
  FINISH_COMMAND,
  PIN_LABEL,
  ROLLOUT_COMMANDS,
  ROLLOUT_LABEL,
  rolloutOf,
} from '../../../../api/cluster/rollout.ts'
import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { poll } from '../../../../lib/async/poll.ts'
import { countText } from '../../../../lib/text/count-text.ts'
import type { Command, Context } from '../../../command.ts'
import { CliError, ignoreCliError } from '../../../line/cli-error.ts'
import { type Flags, switchType } from '../../../line/flags.ts'
import { PROGRAM } from '../../../line/program.ts'
import { type HostFacts, readFacts } from '../hosts/host-facts.ts'
import { inParallel } from '../hosts/in-parallel.ts'
import { nodeName } from '../hosts/node-logins.ts'
import { isReady } from '../node-state.ts'
import { stagePackage } from '../package/install-package.ts'
import { choosePackages, type HostPackage, packageFiles, packageFlag } from '../package/package-source.ts'
import { nodeOf } from './cluster-state.ts'
import { comingDefaults } from './coming-defaults.ts'
import { Fleet, type HostWork, ROLLOUT_FLAGS } from './fleet.ts'
import * as scripts from './host-scripts.ts'
import {
  type KeptVersion,
  refuseOldLevel,
  refuseOldNodes,
  refuseOldRollback,
  refuseOnlyOldNode,
} from './old-cluster.ts'
import { WAIT_MS } from './rollout-run.ts'

/** for the new package, its unpacked files, and the old package */
const FREE_MIB = 800
const POLL_MS = 500

async function run(context: Context, flags: Flags): Promise<void> {
  const given = ['rollback', 'finish'].filter((name) => flags.on(name))
  if (packageFiles(flags).length > 0) given.push(packageFlag.name)
  if (given.length > 1) throw new CliError(`--${given[0]} and --${given[1]} cannot be combined`)
  const isUpgrade = !flags.on('rollback') && !flags.on('finish')
  const refuseOld = (nodes: readonly NodeJson[]): void =>
    refuseOldNodes(isUpgrade ? nodes : nodes.filter((node) => node.ManagerStatus && isReady(node)), flags.on('force'))
  const client = await context.client()
  await client.requireSwarmd()
  // First, because an older swarmd is asked for nothing else. During an election, `Fleet.read` waits for the list.
  const nodes = (await client.json<NodeJson[]>('GET', '/nodes').catch(ignoreCliError)) ?? []
  refuseOnlyOldNode(nodes)
  refuseOld(nodes)
  const fleet = await Fleet.read(context, flags, flags.on('rollback') ? 'rollback' : 'upgrade')
  refuseOld(fleet.state.nodes)
  const pinId = fleet.state.swarm.Spec.Labels?.[PIN_LABEL]
  if (flags.on('finish'))
    return pinId === undefined ? fleet.say('No upgrade pins the feature level.') : finish(fleet, flags)
  if (isUpgrade) return upgrade(context, flags, fleet, pinId)
  if (pinId !== undefined) return rollBack(flags, fleet, pinId)
  throw new CliError(
    'there is nothing to roll back: no upgrade has begun, or it is finished or rolled back. After --finish, only a backup leads back: see "Downgrade" in the guide to upgrades',
  )
}

async function upgrade(context: Context, flags: Flags, fleet: Fleet, existingPinId: string | undefined): Promise<void> {
  const level = await fleet.managers.featureLevel()
  if (typeof level === 'string') throw new CliError(level)
  refuseOldLevel(level, fleet.state.swarm.Spec)
  await fleet.logIn()
  const pinId = existingPinId ?? fleet.timestamp
  const hosts = await inParallel(fleet.nodes, async (node) => ({
    node,
    facts: await checkedFacts(context, fleet, node),
  }))
  const packageOf = await choosePackages(
    context,
    flags,
    hosts.map(({ facts }) => facts),
  )
  const turnId = rolloutOf(fleet.state.swarm.Spec)?.turn?.nodeId
  const outdated = hosts.filter(({ node, facts }) => node.ID === turnId || !hasPackage(facts, packageOf(facts)))
  const staged = await inParallel(flags.on('dry-run') ? [] : outdated, async ({ node, facts }) => {
    return [node.ID, await stage(fleet, node, facts, packageOf(facts))] as const
  })
  const builds = new Map(staged)
  const unknown = (nodeId: string): scripts.Build | undefined =>
    outdated.some(({ node }) => node.ID === nodeId) ? { path: '', hash: '' } : undefined
  const work: HostWork = {
    needs: (nodeId) => scripts.lacksBuild(pinId, builds.get(nodeId) ?? unknown(nodeId)),
    change: (nodeId) => {
      const build = builds.get(nodeId)
      return build ? scripts.upgradeScript(pinId, build) : scripts.restoreScript(pinId, 'last')
    },
    undo: (nodeId) => undo(context, fleet, nodeId, pinId),
  }
  const nodes = await fleet.plan(work)
  const isNeeded = nodes.length > 0 || fleet.interrupted !== undefined
  if (!isNeeded) fleet.say('All nodes have this version already.')
  else if (flags.on('dry-run')) {
    fleet.say('Would back up the cluster, pin its feature level, and upgrade in this order:')
    for (const node of nodes) {
      const { facts } = hosts.find((host) => host.node === node)!
      const { version, name } = packageOf(facts)
      fleet.say(`  ${nodeName(node)}: from ${node.Description?.SwarmdVersion ?? facts.version} to ${version ?? name}`)
    }
  } else {
    await fleet.roll(work, { pinId })
    fleet.say(`Upgraded ${countText(nodes.length, 'node')}.`)
  }
  if (existingPinId !== undefined || (isNeeded && !flags.on('dry-run'))) {
    for (const line of await comingDefaults(fleet.managers, fleet.state)) fleet.say(line)
    fleet.say(`New features stay off until "${FINISH_COMMAND}". Until then, --rollback loses nothing.`)
  }
  fleet.requireAllNodes()
}

async function checkedFacts(context: Context, fleet: Fleet, node: NodeJson): Promise<HostFacts> {
  const facts = await readFacts(await fleet.shell(node.ID), context.clock)
  if (facts.freeBytes >= FREE_MIB * 2 ** 20) return facts
  throw new CliError(`node ${nodeName(node)} needs ${FREE_MIB} MiB free in /usr and /var: make room there`)
}

/** Only a version with a commit, and without changes to it, identifies a build. Any other package is compared on the host. */
function hasPackage(facts: HostFacts, { version }: HostPackage): boolean {
  return version === facts.version && /\+[0-9a-f]+$/.test(version)
}

async function stage(fleet: Fleet, node: NodeJson, facts: HostFacts, hostPackage: HostPackage): Promise<scripts.Build> {
  const shell = await fleet.shell(node.ID)
  const path = await stagePackage(shell, hostPackage)
  const [hash = '', order] = (await shell.run(scripts.examineScript(path))).split('\n')
  if (order !== 'older') return { path, hash }
  throw new CliError(
    `node ${nodeName(node)} has ${facts.version}, which is newer than ${hostPackage.name}: use a newer swarmctl or --package, or --rollback`,
  )
}

/** For a swarmd that runs, but does not return to the cluster. One that does not start is replaced by its host. */
async function undo({ clock }: Context, fleet: Fleet, nodeId: string, pinId: string): Promise<string> {
  const failure = await fleet.change(nodeId, scripts.restoreScript(pinId, 'last'))
  if (failure !== undefined)
    return `The previous version could not be put back, so the node may have either: ${failure}`
  const host = await poll(clock, { everyMs: POLL_MS, withinMs: WAIT_MS }, async () => {
    const state = await fleet.look(nodeId, scripts.lacksKept(pinId, 'last'))
    return state.kind === 'seen' && state
  })
  if (!host) return 'The node is still installing its previous version.'
  return host.needsChange ? host.failure : 'The node has its previous version again.'
}

async function rollBack(flags: Flags, fleet: Fleet, pinId: string): Promise<void> {
  await fleet.logIn()
  const work: HostWork = {
    needs: () => scripts.lacksKept(pinId, 'first'),
    change: () => scripts.restoreScript(pinId, 'first'),
  }
  const nodes = await fleet.plan(work)
  const kept = await keptVersions(fleet, pinId)
  refuseOldRollback(kept)
  const joined = joinedSince(kept, nodes)
  const notes = joined.map(
    (node) => `Node ${nodeName(node)} has no package from before the upgrade, and keeps its version.`,
  )
  if (flags.on('dry-run')) {
    fleet.say('Would back up the cluster, and return to the old version in this order:')
    for (const node of nodes) fleet.say(`  ${nodeName(node)}`)
  } else {
    // Without the pin, the level would rise as soon as only managers of the new version are left.
    const endsPin = fleet.hasAllNodes && !joined.some(({ ManagerStatus }) => ManagerStatus)
    await fleet.roll(work, { endsPin })
    if (!endsPin) notes.push('The feature level stays pinned.')
    fleet.say(`Rolled back ${countText(nodes.length, 'node')}.`)
  }
  for (const note of notes) fleet.say(note)
  fleet.requireAllNodes()
}

function keptVersions(fleet: Fleet, pinId: string): Promise<readonly KeptVersion[]> {
  return inParallel(fleet.nodes, async (node) => {
    // The node whose turn it is may not answer now. It has come from the same version as the others.
    const output = await fleet.tryRun(node.ID, scripts.keptVersionScript(pinId))
    return { node, version: typeof output === 'string' ? output.trim() : undefined }
  })
}

/** The nodes that have the new version without having been upgraded by this command. */
function joinedSince(kept: readonly KeptVersion[], upgraded: readonly NodeJson[]): readonly NodeJson[] {
  const versionOf = ({ Description }: NodeJson): string | undefined => Description?.SwarmdVersion
  return kept
    .filter(({ node, version }) => version === '' && !upgraded.includes(node))
    .map(({ node }) => node)
    .filter((node) => upgraded.map(versionOf).includes(versionOf(node)))
}

async function finish(fleet: Fleet, flags: Flags): Promise<void> {
  const { state } = fleet
  const rollout = rolloutOf(state.swarm.Spec)
  const isOurs = rollout !== undefined && rollout.kind !== 'reboot'
  const turn = isOurs ? nodeOf(state, rollout.turn?.nodeId) : undefined
  const managers = state.nodes.filter(({ ManagerStatus }) => ManagerStatus)
  const isMixed = new Set(managers.map(({ Description }) => Description?.SwarmdVersion)).size > 1
  if ((turn || isMixed) && !flags.on('force')) {
    const versions = managers.map((node) => `${nodeName(node)} ${node.Description?.SwarmdVersion}`).join(', ')
    const why = turn ? `node ${nodeName(turn)} is not done` : `the managers have different versions (${versions})`
    throw new CliError(
      `${why}: run "${ROLLOUT_COMMANDS.upgrade}" or "${ROLLOUT_COMMANDS.rollback}" first, or add --force`,
    )
  }
  for (const line of await comingDefaults(fleet.managers, state)) fleet.say(line)
  if (flags.on('dry-run')) return fleet.say('Would unpin the feature level. --rollback would then be refused.')
  const failure = await fleet.managers.relabel(state, {
    [PIN_LABEL]: undefined,
    ...(isOurs && { [ROLLOUT_LABEL]: undefined }),
  })
  if (failure !== undefined) throw new CliError(failure)
  const features = isMixed ? 'stay off until all managers have it' : 'are on'
  fleet.say(`The upgrade is finished: the features of the new version ${features}.`)
}

export const clusterUpgrade: Command = {
  name: 'upgrade',
  usage: '[OPTIONS]',
  summary: 'Install this version of swarmctl on node after node, with a way back',
  examples: `  ${PROGRAM} cluster upgrade --dry-run
  ${PROGRAM} cluster upgrade

  # Then either turn the new features on, or return to the old version
  ${PROGRAM} cluster upgrade --finish
  ${PROGRAM} cluster upgrade --rollback`,
  flags: [
    ...ROLLOUT_FLAGS,
    { name: 'finish', type: switchType, help: 'Let the feature level rise; there is no rollback afterwards' },
    packageFlag,
    { name: 'rollback', type: switchType, help: 'Return to the version from before the upgrade' },
  ],
  operands: { min: 0, max: 0 },
  run,
}
