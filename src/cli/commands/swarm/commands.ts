// The commands of `swarmctl swarm`.

import type { InfoJson, NodeJson, SwarmJson } from '../../../api/responses/docker-json.ts'
import { CLUSTER } from '../../../api/settings/cluster.ts'
import { cleanUpOf } from '../../../api/settings/cluster-settings.ts'
import { PROXY } from '../../../api/settings/proxy.ts'
import type { SwarmSpec } from '../../../api/spec.ts'
import type { Command, Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import {
  type Flag,
  type Flags,
  listType,
  positiveDurationType,
  quietFlag,
  switchType,
  textType,
  uint32Type,
  uintType,
} from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { hiddenLine } from '../../prompts.ts'
import { openBackup } from '../backup-file.ts'
import { awaitEncryption, noteJoinedEncryption, noteRestoredEncryption } from '../encryption-notes.ts'
import { OLD_MANAGERS } from '../old-managers.ts'
import { openFlags } from '../open-flags.ts'
import { warnOfRestoredUsers } from '../rbac-shared.ts'
import { warnOfRestoredPorts } from '../restored-ports.ts'
import { retire } from '../retirement-wait.ts'
import { warnAboutLabels } from '../shared.ts'
import { backupCommand, snapshotsCommand } from './backup.ts'
import { caCommand } from './ca.ts'
import {
  addressPoolsOf,
  addressPoolType,
  changedSwarmSpec,
  EMPTY_SPEC,
  LABEL_FLAG_NAMES,
  listenAddressType,
  parseListenAddress,
  specFlags,
  updateSwarm,
} from './flags.ts'
import { noteForcedCluster, onlyManagerAddress } from './forced-notes.ts'
import { importCommand } from './import/command.ts'
import { awaitDefaultProxyImage, awaitProxyImage, hasUnfinishedProxyUpdate } from './proxy-image.ts'
import { warnOfUnresumed } from './unresumed-warning.ts'

/** The default of --await-nodes, in nanoseconds like the durations of flags. */
const DEFAULT_AWAIT_NS = 10 * 60 * 1e9
const AVAILABILITIES = ['active', 'pause', 'drain']

export const joinFlags: readonly Flag[] = [
  {
    name: 'advertise-addr',
    type: textType,
    help: 'Advertised address (format: "<ip|interface>[:port]")',
  },
  {
    name: 'availability',
    type: textType,
    help: 'Availability of the node ("active", "pause", "drain")',
    shownDefault: '"active"',
    complete: AVAILABILITIES,
  },
  {
    name: 'data-path-addr',
    type: textType,
    help: 'Address or interface to use for data path traffic (format: "<ip|interface>")',
    since: '1.31',
  },
  {
    name: 'listen-addr',
    type: listenAddressType,
    help: 'Listen address (format: "<ip|interface>[:port]")',
    shownDefault: '0.0.0.0:2377',
  },
]

export function availability(flags: Flags): string {
  if (!flags.changed('availability')) return ''
  const value = flags.text('availability').toLowerCase()
  if (AVAILABILITIES.includes(value)) return value
  throw new CliError(`invalid availability "${flags.text('availability')}", only active, pause and drain are supported`)
}

export const listenAddress = (flags: Flags) => parseListenAddress(flags.maybe('listen-addr') ?? '0.0.0.0:2377')

async function init(context: Context, flags: Flags): Promise<void> {
  if (flags.changed('from-backup')) return restore(context, flags)
  const lonely = [...openFlags.map(({ name }) => name), 'await-nodes'].find((name) => flags.changed(name))
  if (lonely) throw new CliError(`--${lonely} is for --from-backup`)
  const body = {
    ListenAddr: listenAddress(flags),
    AdvertiseAddr: flags.text('advertise-addr'),
    DataPathAddr: flags.text('data-path-addr'),
    DataPathPort: flags.uint('data-path-port') ?? 0,
    ForceNewCluster: flags.on('force-new-cluster'),
    Spec: changedSwarmSpec(EMPTY_SPEC, flags, undefined),
    AutoLockManagers: flags.on('autolock'),
    Availability: availability(flags),
    DefaultAddrPool: addressPoolsOf(flags),
    SubnetSize: flags.uint('default-addr-pool-mask-length') ?? 24,
  }
  const from = flags.uint('from-snapshot')
  if (from !== undefined && !body.ForceNewCluster) throw new CliError('--from-snapshot requires --force-new-cluster')
  const query = { fromSnapshot: from === undefined ? undefined : String(from) }
  const client = await context.client()
  const before = body.ForceNewCluster && from === undefined ? await onlyManagerAddress(context, client) : undefined
  const nodeId = await client.json<string>('POST', '/swarm/init', { body, query }).catch((error: unknown) => {
    if (
      error instanceof CliError &&
      /could not choose an IP address to advertise|could not find the system's IP address/.test(error.message)
    ) {
      throw new CliError(`${error.message} - specify one with --advertise-addr`)
    }
    throw error
  })
  await warnAboutLabels(context, 'cluster', flags.list('label-add'))
  warnOfCleanUp(context, {}, body.Spec)
  await warnOfUnresumed(context, flags)
  context.stdout.write(`Swarm initialized: current node (${nodeId}) is now a manager.\n\n`)
  if (body.ForceNewCluster) await noteForcedCluster(context, client, before)
  await printJoinCommands(context, client, nodeId, ['worker'])
  context.stdout.write(
    context.pasteable(
      `To add a manager to this swarm, run '${PROGRAM} swarm join-token manager' and follow the instructions.\n`,
    ),
  )
  if (flags.on('autolock')) await printUnlockKey(context, client)
}

/** Flags that `swarm init --from-backup` refuses, because the backup contains these settings. */
const NOT_WITH_BACKUP = [
  ...specFlags.map(({ name }) => name).filter((name) => !LABEL_FLAG_NAMES.includes(name)),
  'autolock',
  'data-path-port',
  'default-addr-pool',
  'default-addr-pool-mask-length',
  'force-new-cluster',
  'from-snapshot',
]

async function restore(context: Context, flags: Flags): Promise<void> {
  const other = NOT_WITH_BACKUP.find((name) => flags.changed(name))
  if (other) throw new CliError(`--${other} does not go with --from-backup: the backup says it`)
  const { archive, manifest, objects } = await openBackup(context, flags, flags.text('from-backup'))
  const stored = objects.find((object) => object.kind === 'cluster')?.spec ?? {}
  const { clusterSettingProblem } = await import('../../../api/label-checks.ts')
  const problem = clusterSettingProblem(changedSwarmSpec(stored, flags, undefined).Labels, stored.Labels ?? {})
  if (problem !== undefined) throw new CliError(problem)
  const awaitNodesMs = Math.floor((flags.duration('await-nodes') ?? DEFAULT_AWAIT_NS) / 1e6)
  const client = await context.client()
  const nodeId = await client.json<string>('POST', '/swarmd/restore', {
    query: {
      listenAddr: listenAddress(flags),
      advertiseAddr: flags.text('advertise-addr'),
      dataPathAddr: flags.text('data-path-addr'),
      availability: availability(flags) || 'active',
      awaitNodesMs: String(awaitNodesMs),
    },
    body: archive,
  })
  if (LABEL_FLAG_NAMES.some((name) => flags.changed(name))) {
    await updateSwarm(client, ({ Spec }) => changedSwarmSpec(Spec, flags, undefined)).catch((error: unknown) => {
      if (!(error instanceof CliError)) throw error
      throw new CliError(
        `the swarm is restored with the labels of the backup; change them with "${PROGRAM} swarm update": ${error.message}`,
      )
    })
  }
  const node = await client.json<NodeJson>('GET', `/nodes/${nodeId}`)
  context.stdout.write(
    context.pasteable(`Swarm restored as of ${manifest.createdAt}: current node (${nodeId}) is its manager now.

First remove the nodes that are lost for good, with "${PROGRAM} node rm NODE".
Their tasks start elsewhere only then, or when the wait for them is over.
If this machine was a worker, remove its former entry too; its volumes stay.

To tell a node that still runs where the manager is, run there:

    ${PROGRAM} swarm rejoin ${node.ManagerStatus?.Addr ?? ''}

${OLD_MANAGERS}

`),
  )
  await noteRestoredEncryption(context, client)
  await warnOfRestoredPorts(context, client, nodeId)
  await warnOfUnresumed(context, flags)
  await warnOfRestoredUsers(context, client)
  await printJoinCommands(context, client, nodeId, ['worker'])
}

export async function printJoinCommands(
  context: Context,
  client: ApiClient,
  nodeId: string,
  roles: readonly ('worker' | 'manager')[],
): Promise<void> {
  const node = await client.json<NodeJson>('GET', `/nodes/${nodeId}`)
  const swarm = await client.json<SwarmJson>('GET', '/swarm')
  const address = node.ManagerStatus?.Addr
  if (address === undefined) return
  for (const role of roles) {
    const token = role === 'worker' ? swarm.JoinTokens.Worker : swarm.JoinTokens.Manager
    context.stdout.write(
      context.pasteable(
        `To add a ${role} to this swarm, run the following command:\n\n    ${PROGRAM} swarm join --token ${token} ${address}\n\n`,
      ),
    )
  }
}

async function unlockKey(client: ApiClient): Promise<string> {
  try {
    return (await client.json<{ UnlockKey: string }>('GET', '/swarm/unlockkey')).UnlockKey
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    throw new CliError(`could not fetch unlock key: ${error.message}`)
  }
}

export async function printUnlockKey(context: Context, client: ApiClient): Promise<void> {
  const key = await unlockKey(client)
  if (key === '') return
  context.stdout.write(
    context.pasteable(
      `To unlock a swarm manager after it restarts, run the \`${PROGRAM} swarm unlock\`\ncommand and provide the following key:\n\n    ${key}\n\nRemember to store this key in a password manager, since without it you\nwill not be able to restart the manager.\n`,
    ),
  )
}

async function join(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const body = {
    ListenAddr: listenAddress(flags),
    AdvertiseAddr: flags.text('advertise-addr'),
    DataPathAddr: flags.text('data-path-addr'),
    RemoteAddrs: operands,
    JoinToken: flags.text('token'),
    Availability: availability(flags),
  }
  const client = await context.client()
  await client.text('POST', '/swarm/join', { body })
  const info = await client.json<InfoJson>('GET', '/info')
  context.stdout.write(`This node joined a swarm as a ${info.Swarm?.ControlAvailable ? 'manager' : 'worker'}.\n`)
  await noteJoinedEncryption(context, client, info.Swarm?.NodeAddr ?? '')
}

async function joinToken(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const role = operands[0]
  if (role !== 'worker' && role !== 'manager') throw new CliError(`unknown role ${role}`)
  const client = await context.client()
  if (flags.on('rotate')) {
    await updateSwarm(client, (swarm) => swarm.Spec, {
      rotateWorkerToken: role === 'worker',
      rotateManagerToken: role === 'manager',
    })
    if (!flags.on('quiet')) context.stdout.write(`Successfully rotated ${role} join token.\n\n`)
  }
  if (flags.on('quiet')) {
    const { JoinTokens } = await client.json<SwarmJson>('GET', '/swarm')
    context.stdout.write(`${role === 'worker' ? JoinTokens.Worker : JoinTokens.Manager}\n`)
    return
  }
  // This request is sent only for its error: on a node that is no manager, it fails with the message that the user should see.
  await client.json<SwarmJson>('GET', '/swarm')
  const info = await client.json<InfoJson>('GET', '/info')
  await printJoinCommands(context, client, info.Swarm?.NodeID ?? '', [role])
}

/** Users turn the clean-up on for old images, and do not expect it to take their containers. */
function warnOfCleanUp(context: Context, before: SwarmSpec, after: SwarmSpec): void {
  const [old, next] = [cleanUpOf(before), cleanUpOf(after)]
  if ((next.afterMs !== undefined && next.afterMs !== old.afterMs) || (next.onPressure && !old.onPressure))
    context.stderr.write(
      'Warning: besides unused images, the clean-up deletes stopped containers of "docker run" and Compose on every node, with the files in them. Their volumes stay.\n',
    )
}

async function update(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const { before, after } = await updateSwarm(client, (swarm) =>
    changedSwarmSpec(swarm.Spec, flags, swarm.TLSInfo?.TrustRoot),
  )
  context.stdout.write('Swarm updated.\n')
  await warnAboutLabels(context, 'cluster', flags.list('label-add'))
  warnOfCleanUp(context, before, after)
  await warnOfUnresumed(context, flags)
  if (after.EncryptionConfig?.AutoLockManagers && !before.EncryptionConfig?.AutoLockManagers) {
    await printUnlockKey(context, client)
  }
  const { label } = CLUSTER.encryption
  const isEnded = before.Labels?.[label] === 'on' && after.Labels?.[label] !== 'on'
  if (isEnded || flags.list('label-add').includes(`${label}=on`)) await awaitEncryption(context, client)
  const image = after.Labels?.[PROXY.image.label]
  const former = before.Labels?.[PROXY.image.label]
  if (former && !image) return awaitDefaultProxyImage(context, former)
  if (!image || !flags.list('label-add').includes(`${PROXY.image.label}=${image}`)) return
  // If the user repeats an interrupted command, the label is already set.
  if (image !== former || (await hasUnfinishedProxyUpdate(client))) await awaitProxyImage(context, image)
}

async function unlock(context: Context): Promise<void> {
  const client = await context.client()
  const info = await client.json<InfoJson>('GET', '/info')
  const state = info.Swarm?.LocalNodeState
  if (state === 'inactive') throw new CliError('Error: This node is not part of a swarm')
  if (state === 'pending' || state === 'active' || state === 'error') throw new CliError('Error: swarm is not locked')
  const key = await hiddenLine(context, 'Enter unlock key: ')
  await client.text('POST', '/swarm/unlock', { body: { UnlockKey: key } })
}

async function showUnlockKey(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  if (flags.on('rotate')) {
    await updateSwarm(
      client,
      (swarm) => {
        if (swarm.Spec.EncryptionConfig?.AutoLockManagers) return swarm.Spec
        throw new CliError('cannot rotate because autolock is not turned on')
      },
      { rotateManagerUnlockKey: true },
    )
    if (!flags.on('quiet')) context.stdout.write('Successfully rotated manager unlock key.\n')
  }
  const key = await unlockKey(client)
  if (key === '') throw new CliError('no unlock key is set')
  if (flags.on('quiet')) context.stdout.write(`${key}\n`)
  else await printUnlockKey(context, client)
}

export const swarmCommands: readonly Command[] = [
  backupCommand,
  caCommand,
  importCommand,
  {
    name: 'init',
    usage: '[OPTIONS]',
    summary: 'Initialize a swarm',
    examples: `  ${PROGRAM} swarm init --advertise-addr 192.168.99.121\n  ${PROGRAM} swarm init --from-backup swarm.age`,
    flags: [
      ...joinFlags,
      ...specFlags,
      {
        name: 'autolock',
        type: switchType,
        help: 'Enable manager autolocking (requiring an unlock key to start a stopped manager)',
      },
      {
        name: 'data-path-port',
        type: uint32Type,
        help: 'Port number to use for data path traffic (1024 - 49151). If no value is set or is set to 0, the default port (4789) is used.',
        since: '1.40',
      },
      {
        name: 'default-addr-pool',
        type: addressPoolType,
        help: 'default address pool in CIDR format',
        shownDefault: '[]',
        since: '1.39',
      },
      {
        name: 'default-addr-pool-mask-length',
        type: uint32Type,
        help: 'default address pool subnet mask length',
        shownDefault: '24',
        since: '1.39',
      },
      { name: 'force-new-cluster', type: switchType, help: 'Force create a new cluster from current state' },
      {
        name: 'await-nodes',
        type: positiveDurationType,
        help: 'With --from-backup: how long the nodes of the backup may take to return before their tasks are started elsewhere',
        shownDefault: '10m0s',
      },
      {
        name: 'from-backup',
        type: textType,
        help: 'Go on with the swarm in this file of "swarm backup", on a machine that is in none',
      },
      ...openFlags,
      {
        name: 'from-snapshot',
        type: uintType,
        help: 'With --force-new-cluster: from an earlier state instead, see "swarm snapshots"',
      },
    ],
    operands: { min: 0, max: 0 },
    run: init,
  },
  {
    name: 'join',
    usage: '[OPTIONS] HOST:PORT',
    summary: 'Join a swarm as a node and/or manager',
    examples: '  swarmctl swarm join --token SWMTKN-1-2mk6i1g… 192.168.99.121:2377',
    flags: [...joinFlags, { name: 'token', type: textType, help: 'Token for entry into the swarm' }],
    operands: { min: 1, max: 1 },
    run: join,
  },
  {
    name: 'join-token',
    usage: '[OPTIONS] (worker|manager)',
    summary: 'Manage join tokens',
    examples: `  swarmctl swarm join-token worker             # what to run on the new machine
  swarmctl swarm join-token --rotate manager   # the old token ends`,
    flags: [quietFlag('Only display token'), { name: 'rotate', type: switchType, help: 'Rotate join token' }],
    operands: { min: 1, max: 1 },
    operandChoices: ['worker', 'manager'],
    run: joinToken,
  },
  {
    name: 'leave',
    usage: '[OPTIONS]',
    summary: 'Leave the swarm',
    examples: `  swarmctl swarm leave            # waits while the node's volumes move
  swarmctl swarm leave --force    # on a manager, or without the node's data`,
    flags: [
      { name: 'force', short: 'f', type: switchType, help: 'Force this node to leave the swarm, ignoring warnings' },
    ],
    operands: { min: 0, max: 0 },
    run: async (context, flags) => {
      const client = await context.client()
      const path = '/swarm/leave'
      if (flags.on('force')) await client.text('POST', path, { query: { force: '1' } })
      else await retire(context, { method: 'POST', path, blockersPath: '/swarmd/retirement', node: 'this node' })
      context.stdout.write('Node left the swarm.\n')
    },
  },
  {
    name: 'rejoin',
    usage: 'HOST:PORT',
    summary: 'Tell this node where a manager of its swarm is now',
    examples: `  ${PROGRAM} swarm rejoin 192.168.99.121:2377`,
    flags: [],
    operands: { min: 1, max: 1 },
    run: async (context, _flags, [Address]) => {
      const client = await context.client()
      await client.text('POST', '/swarmd/rejoin', { body: { Address } })
      context.stdout.write('This node has found its swarm again.\n')
    },
  },
  snapshotsCommand,
  {
    name: 'unlock',
    usage: '',
    summary: 'Unlock swarm',
    examples: `  ${PROGRAM} swarm unlock < unlock.key`,
    flags: [],
    operands: { min: 0, max: 0 },
    run: unlock,
  },
  {
    name: 'unlock-key',
    usage: '[OPTIONS]',
    summary: 'Manage the unlock key',
    examples: `  ${PROGRAM} swarm unlock-key -q\n  ${PROGRAM} swarm unlock-key --rotate`,
    flags: [quietFlag('Only display token'), { name: 'rotate', type: switchType, help: 'Rotate unlock key' }],
    operands: { min: 0, max: 0 },
    run: showUnlockKey,
  },
  {
    name: 'update',
    usage: '[OPTIONS]',
    summary: 'Update the swarm',
    examples: `  swarmctl swarm update --task-history-limit 3
  swarmctl swarm update --label-add io.swarmctl.encryption=on
  swarmctl swarm update --label-add io.swarmctl.rebalance=on-join`,
    flags: [
      ...specFlags,
      {
        name: 'label-rm',
        type: listType,
        help: 'Remove a label of the swarm',
        complete: { scope: 'cluster', withValues: false },
      },
      { name: 'autolock', type: switchType, help: 'Change manager autolocking setting (true|false)' },
    ],
    operands: { min: 0, max: 0 },
    helpWithoutFlags: true,
    run: update,
  },
]
