// `swarmctl cluster remove` takes a node out of the cluster, with the steps of plan-removal.ts.

import type { InfoJson, NodeJson } from '../../../../api/responses/docker-json.ts'
import type { VolumeJson } from '../../../../api/volumes/json.ts'
import type { DrainJson } from '../../../../api/volumes/retirement.ts'
import { poll } from '../../../../lib/async/poll.ts'
import { limitText } from '../../../../lib/time/no-progress.ts'
import type { Command, Context } from '../../../command.ts'
import { type ApiClient, orUndefined, restrictedRole } from '../../../docker/client.ts'
import { CliError, ignoreCliError } from '../../../line/cli-error.ts'
import { type Flags, switchType } from '../../../line/flags.ts'
import { followDrain } from '../../node-drain.ts'
import { removeNode } from '../../node-removal.ts'
import { retire } from '../../retirement-wait.ts'
import { HostError, type HostShell } from '../hosts/host-shell.ts'
import { changeNode, leadsTo, nodeName, nodeReference, openNodes, sshFlag } from '../hosts/node-logins.ts'
import { ShellOpener } from '../hosts/open-shells.ts'
import { grantSocketAccess } from '../hosts/socket-access.ts'
import { setDockerSocket } from '../hosts/socket-owner.ts'
import { persist } from '../persist.ts'
import { readContext, saveContext } from '../saved-context.ts'
import { findNode, isLiveManager, otherManagers, planRemoval, type RemovalStep } from './plan-removal.ts'

const POLL_MS = 200
const SETTLE_MS = 120_000
const INTERRUPTED = 130
const NOT_TOLD =
  'Its machine was not told. If it still exists, save the data that you need, then run "swarmctl swarm leave --force" there.\n'

const TEXTS: Readonly<Record<RemovalStep, string>> = {
  drain: 'move its tasks and volumes to other nodes',
  demote: 'become a worker',
  leave: 'leave the cluster',
  delete: 'remove it from the list of nodes',
  'force-delete': 'remove it from the list of nodes, by force',
}

interface Target {
  /** Its client reaches a manager that stays. */
  readonly context: Context
  readonly node: NodeJson
  /** selects the node in a command */
  readonly reference: string
  readonly shell: HostShell | undefined
}

async function remove(context: Context, flags: Flags, [text = '']: readonly string[]): Promise<void> {
  const client = await context.client()
  if (await restrictedRole(client)) throw new CliError('only an admin may remove nodes')
  const nodes = await persist(context.clock, () => client.json<readonly NodeJson[]>('GET', '/nodes'))
  const node = findNode(nodes, text)
  const name = nodeName(node)
  const opener = new ShellOpener(context)
  const open = async (one: NodeJson): Promise<HostShell | HostError> =>
    (await openNodes(context, flags, [one], opener, nodes)).get(one.ID)!
  const opened = await open(node)
  const [shell, failure] = opened instanceof HostError ? [undefined, opened] : [opened, undefined]
  const drainPath = `/swarmd/nodes/${node.ID}/drain`
  const { Obstacles: obstacles = [] } = await persist(context.clock, () => client.json<DrainJson>('GET', drainPath))
  const volumes = await persist(context.clock, () =>
    orUndefined(client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes')),
  )
  const plan = planRemoval({
    node,
    nodes,
    obstacles,
    volumes,
    sshFailure: failure?.message,
    isForced: flags.on('force'),
  })
  if (plan.kind === 'refusal') throw new CliError(`${plan.message}\nNothing was changed.`)
  for (const warning of plan.warnings) context.stderr.write(`WARNING: ${warning}\n`)
  if (flags.on('dry-run')) {
    const lines = plan.steps.map((step) => `${name}: ${TEXTS[step]}\n`)
    return void context.stdout.write(context.pasteable(`${lines.join('')}This was a dry run: nothing was changed.\n`))
  }
  const { Swarm } = await client.json<InfoJson>('GET', '/info')
  const successor = Swarm?.NodeID === node.ID ? await openManager(otherManagers(node, nodes), open, name) : undefined
  await redirectContext(context, { node, shell }, successor)
  const manager = successor?.client() ?? client
  const target = { context: withClient(context, manager), node, reference: nodeReference(node, nodes), shell }
  for (const step of plan.steps) {
    if (context.interrupted().aborted)
      throw new CliError('Interrupted. Run the command again to continue.', INTERRUPTED)
    context.stdout.write(`${name}: ${TEXTS[step]}\n`)
    await take(step, target)
  }
  context.stdout.write(`Node ${name} is removed.\n`)
  // Give the socket back now, because `cluster docker-socket` cannot reach a host that has left the cluster.
  if (shell)
    await setDockerSocket(shell, 'engine').catch((error: unknown) => {
      if (!(error instanceof HostError)) throw error
      context.stderr.write(`WARNING: /var/run/docker.sock there may still lead to swarmd: ${error.message}\n`)
    })
  if (failure && failure.kind !== 'other-machine') {
    context.stderr.write(NOT_TOLD)
  }
}

async function openManager(
  managers: readonly NodeJson[],
  open: (node: NodeJson) => Promise<HostShell | HostError>,
  leaving: string,
): Promise<HostShell> {
  const failures: string[] = []
  for (const manager of managers.filter(isLiveManager)) {
    const shell = await open(manager)
    if (!(shell instanceof HostError)) return shell
    failures.push(shell.message)
  }
  throw new CliError(
    `this command talks to ${leaving} itself, and needs another manager; select one with -H.\n${failures.join('\n')}\nNothing was changed.`,
  )
}

/** Takes the node out of an ssh context. This comes first, so that a second run still reaches a manager. */
async function redirectContext(
  { config, contextName, stdout }: Context,
  { node, shell }: Pick<Target, 'node' | 'shell'>,
  successor: HostShell | undefined,
): Promise<void> {
  const { logins = [] } = readContext(config.directory, contextName) ?? {}
  const stays = (login: string): boolean => !leadsTo(login, node, ...(shell ? [shell.login] : []))
  // A context with one address has answered from there, under whatever alias.
  const kept = logins.length > 1 ? logins.filter(stays) : successor ? [] : [...logins]
  if (kept.length === logins.length) return
  if (kept.length === 0) {
    if (!successor) return
    stdout.write(`${successor.login}: let the user open swarmd's socket through the group docker, for the context\n`)
    await grantSocketAccess(successor)
    kept.push(successor.login)
  }
  await saveContext(config.directory, contextName, kept)
  stdout.write(`The context ${contextName} now leads to ${kept.join(', ')}\n`)
}

async function take(step: RemovalStep, target: Target): Promise<void> {
  const { context, node } = target
  const client = await context.client()
  const path = `/nodes/${node.ID}`
  const read = (): Promise<NodeJson> => persist(context.clock, () => client.json<NodeJson>('GET', path))
  switch (step) {
    case 'drain':
      return drain(target)
    case 'demote':
      await persist(context.clock, () => changeNode(client, node.ID, (spec) => ({ ...spec, Role: 'worker' })))
      return until(target, 'is still a manager', async () => (await read()).ManagerStatus === undefined)
    case 'leave':
      return leave(target)
    case 'delete':
      await until(target, 'is still ready', async () => (await read()).Status?.State !== 'ready')
      return removeNode(context, { reference: node.ID, name: nodeName(node), isForced: false })
    case 'force-delete':
      return removeNode(context, { reference: node.ID, name: nodeName(node), isForced: true })
  }
}

async function drain({ context, node, reference }: Target): Promise<void> {
  const client = await context.client()
  await persist(context.clock, () => changeNode(client, node.ID, (spec) => ({ ...spec, Availability: 'drain' })))
  await followDrain(context, node.ID, reference).catch((error: unknown) => {
    if (!(error instanceof CliError)) throw error
    const force = node.Status?.State === 'down' ? ' With --force, it removes the node without its data.' : ''
    throw new CliError(
      `${error.message}\nThe node stays in the cluster, and the tasks of the volumes on it do not run. Run the command again to continue.${force} To keep the node: swarmctl node update --availability active ${reference}`,
    )
  })
}

async function leave(target: Target): Promise<void> {
  const { context, node, shell } = target
  const host = shell!.client()
  const path = '/swarm/leave'
  // A node that is down hears nothing of its demotion, and cannot ask about its volumes. The drain has done that for it.
  if (node.Status?.State === 'down') {
    const answer = await host.text('POST', path, { query: { force: '1' } }).catch(ignoreCliError)
    if (answer === undefined) context.stderr.write(NOT_TOLD)
    return
  }
  await until(target, 'is still a manager', async () => {
    const { Swarm } = await persist(context.clock, () => host.json<InfoJson>('GET', '/info'))
    return Swarm?.LocalNodeState === 'active' && !Swarm.ControlAvailable
  })
  await retire(withClient(context, host), {
    method: 'POST',
    path,
    blockersPath: '/swarmd/retirement',
    node: `node ${nodeName(node)}`,
  })
}

async function until(
  { context, node, reference }: Target,
  state: string,
  isDone: () => Promise<boolean>,
): Promise<void> {
  if (await poll(context.clock, { everyMs: POLL_MS, withinMs: SETTLE_MS }, isDone)) return
  const name = nodeName(node)
  throw new CliError(
    `node ${name} ${state} after ${limitText(SETTLE_MS)}: ask "swarmctl why ${reference}", and run the command again`,
  )
}

function withClient(context: Context, client: ApiClient): Context {
  return { ...context, client: async () => client }
}

export const clusterRemove: Command = {
  name: 'remove',
  aliases: ['rm'],
  usage: '[OPTIONS] NODE',
  summary: "Move a node's tasks and volumes away, and take it out of the cluster",
  examples: `  swarmctl cluster remove n4
  swarmctl cluster remove --force n4    # a dead node, without its data`,
  flags: [
    { name: 'dry-run', type: switchType, help: 'Show the steps, but change nothing' },
    {
      name: 'force',
      short: 'f',
      type: switchType,
      help: 'Remove a node that is down although it has needed data, or one that ssh cannot reach',
    },
    sshFlag,
  ],
  operands: { min: 1, max: 1 },
  completeOperand: 'node',
  run: remove,
}
