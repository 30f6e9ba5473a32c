// The commands of `swarmctl node`.

import type { NodeJson, TaskJson } from '../../api/responses/docker-json.ts'
import type { NodeSpec } from '../../api/spec.ts'
import { printValue } from '../../lib/go-text/template/value.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { printable } from '../../lib/text/escape-units.ts'
import type { Command, Context } from '../command.ts'
import { reference } from '../docker/names.ts'
import { CliError, collectErrors } from '../line/cli-error.ts'
import {
  type Flags,
  inspectFormatFlag,
  keyValues,
  listType,
  prettyFlag,
  switchType,
  taskListFlags,
  textType,
} from '../line/flags.ts'
import { goTimeText, inspect, labelLines } from '../output/inspect.ts'
import { nodeShape } from '../output/shapes/swarm.ts'
import { capitalize } from '../output/table.ts'
import { nodeListCommand } from './node-list.ts'
import { removeNode } from './node-removal.ts'
import { nodeRebalanceCommand } from './rebalance.ts'
import { refuseFormatAfterPretty, removeEach, warnAboutLabels } from './shared.ts'

const ROLES = ['worker', 'manager']
const AVAILABILITIES = ['active', 'pause', 'drain']

async function inspectNodes(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const client = await context.client()
  const fetch = async (ref: string) => client.text('GET', `/nodes/${encodeURIComponent(await reference(client, ref))}`)
  const format = refuseFormatAfterPretty(flags)
  if (format === 'pretty') {
    for (const ref of operands) context.stdout.write(`${prettyNode(JSON.parse(await fetch(ref)) as NodeJson)}\n`)
    return
  }
  await inspect(context, { refs: operands, format, shape: nodeShape, layout: 'client', fetch })
}

function prettyNode(node: NodeJson): string {
  const description = node.Description ?? {}
  const plugins = new Map<string, string[]>()
  for (const { Type = '', Name = '' } of description.Engine?.Plugins ?? []) {
    plugins.set(Type, [...(plugins.get(Type) ?? []), Name])
  }
  const manager = node.ManagerStatus
  const tls = description.TLSInfo
  const nanoCpus = description.Resources?.NanoCPUs ?? 0
  const memory = description.Resources?.MemoryBytes ?? 0
  return [
    `ID:\t\t\t${node.ID}`,
    ...(node.Spec.Name ? [`Name:\t\t\t${node.Spec.Name}`] : []),
    ...labelLines('Labels:', node.Spec.Labels),
    `Hostname:              \t${description.Hostname ?? ''}`,
    `Joined at:             \t${goTimeText(node.CreatedAt)}`,
    'Status:',
    ` State:\t\t\t${capitalize(node.Status?.State ?? '')}`,
    ...(node.Status?.Message ? [` Message:              \t${capitalize(node.Status.Message)}`] : []),
    ` Availability:         \t${capitalize(node.Spec.Availability ?? '')}`,
    ...(node.Status?.Addr ? [` Address:\t\t${node.Status.Addr}`] : []),
    ...(manager
      ? [
          'Manager Status:',
          ` Address:\t\t${manager.Addr ?? ''}`,
          ` Raft Status:\t\t${capitalize(manager.Reachability ?? '')}`,
          ` Leader:\t\t${manager.Leader ? 'Yes' : 'No'}`,
        ]
      : []),
    'Platform:',
    ` Operating System:\t${description.Platform?.OS ?? ''}`,
    ` Architecture:\t\t${description.Platform?.Architecture ?? ''}`,
    'Resources:',
    ` CPUs:\t\t\t${Math.trunc(nanoCpus / 1e9)}`,
    ` Memory:\t\t${memory === 0 ? '' : bytesSize(memory)}`,
    ...(plugins.size > 0
      ? [
          'Plugins:',
          ...[...plugins]
            .sort(([a], [b]) => compareText(a, b))
            .map(([type, names]) => ` ${type}:\t\t${names.join(', ')}`),
        ]
      : []),
    `Engine Version:\t\t${description.Engine?.EngineVersion ?? ''}`,
    ...labelLines('Engine Labels:', description.Engine?.Labels),
    ...(tls?.TrustRoot || tls?.CertIssuerSubject || tls?.CertIssuerPublicKey
      ? [
          'TLS Info:',
          ' TrustRoot:',
          tls.TrustRoot ?? '',
          ` Issuer Subject:\t${tls.CertIssuerSubject ?? ''}`,
          ` Issuer Public Key:\t${tls.CertIssuerPublicKey ?? ''}`,
        ]
      : []),
  ].join('\n')
}

async function ps(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const client = await context.client()
  const refs = operands.length > 0 ? operands : ['self']
  const tasks: TaskJson[] = []
  const errors = await collectErrors(refs, async (ref) => {
    const node = await client.json<NodeJson>('GET', `/nodes/${encodeURIComponent(await reference(client, ref))}`)
    const filters = { ...flags.filters(), node: { ...flags.filters()?.node, [node.ID]: true as const } }
    tasks.push(...(await client.json<TaskJson[]>('GET', '/tasks', { filters })))
  })
  if (errors.length === 0 || tasks.length > 0) {
    const { printTasks } = await import('./task-list.ts')
    await printTasks(context, client, tasks, flags)
  }
  if (errors.length > 0) throw new CliError(errors.join('\n'))
}

/**
 * Changes the spec of each node and prints the text that `done` returns. `change` returns undefined if a node needs no
 * change.
 */
async function updateNodes(
  context: Context,
  refs: readonly string[],
  change: (node: NodeJson) => NodeSpec | undefined,
  done: (ref: string) => string,
): Promise<void> {
  const client = await context.client()
  for (const ref of refs) {
    const node = await client.json<NodeJson>('GET', `/nodes/${encodeURIComponent(ref)}`)
    const spec = change(node)
    if (!spec) continue
    await client.text('POST', `/nodes/${node.ID}/update`, {
      query: { version: printValue(node.Version?.Index ?? 0) },
      body: spec,
    })
    context.stdout.write(`${done(ref)}\n`)
  }
}

async function update(context: Context, flags: Flags, [ref = '']: readonly string[]): Promise<void> {
  let drainedId: string | undefined
  const change = (node: NodeJson): NodeSpec => {
    const spec = changedNodeSpec(node.Spec, flags)
    if (spec.Availability === 'drain') drainedId = node.ID
    return spec
  }
  await updateNodes(context, [ref], change, () => ref)
  await warnAboutLabels(context, 'node', flags.list('label-add'))
  if (!drainedId) return
  const { followDrain, warnAboutFolders } = await import('./node-drain.ts')
  if (flags.changed('detach') && !flags.on('detach')) await followDrain(context, drainedId, ref)
  else await warnAboutFolders(context, drainedId, ref)
}

/** Applies the flags to a node's spec. @throws {CliError} if --label-rm names a missing label */
function changedNodeSpec(spec: NodeSpec, flags: Flags): NodeSpec {
  const labels: Record<string, string> = { ...spec.Labels, ...keyValues(flags.list('label-add')) }
  for (const key of flags.list('label-rm')) {
    if (!(key in labels)) throw new CliError(`key ${printable(key)} doesn't exist in node's labels`)
    delete labels[key]
  }
  return {
    ...spec,
    ...(flags.changed('role') ? { Role: flags.text('role') as 'worker' | 'manager' } : {}),
    ...(flags.changed('availability')
      ? { Availability: flags.text('availability') as 'active' | 'pause' | 'drain' }
      : {}),
    Labels: labels,
  }
}

function remove(context: Context, flags: Flags, nodes: readonly string[]): Promise<void> {
  const isForced = flags.on('force')
  return removeEach(context, nodes, (name) => removeNode(context, { reference: name, name, isForced }))
}

export const nodeCommands: readonly Command[] = [
  {
    name: 'demote',
    usage: 'NODE [NODE...]',
    summary: 'Demote one or more nodes from manager in the swarm',
    examples: '  swarmctl node demote worker-3',
    flags: [],
    operands: { min: 1, max: undefined },
    completeOperand: 'node',
    run: (context, _flags, operands) =>
      updateNodes(
        context,
        operands,
        (node) => {
          if (node.Spec.Role === 'manager') return { ...node.Spec, Role: 'worker' }
          context.stdout.write(`Node ${node.ID} is already a worker.\n`)
          return undefined
        },
        (ref) => `Manager ${ref} demoted in the swarm.`,
      ),
  },
  {
    name: 'inspect',
    usage: '[OPTIONS] self|NODE [NODE...]',
    summary: 'Display detailed information on one or more nodes',
    examples:
      '  swarmctl node inspect --pretty self\n  swarmctl node inspect --format "{{ .ManagerStatus.Leader }}" self',
    flags: [inspectFormatFlag, prettyFlag],
    operands: { min: 1, max: undefined },
    completeOperand: 'node',
    run: inspectNodes,
  },
  nodeListCommand,
  {
    name: 'promote',
    usage: 'NODE [NODE...]',
    summary: 'Promote one or more nodes to manager in the swarm',
    examples: '  swarmctl node promote worker-1 worker-2',
    flags: [],
    operands: { min: 1, max: undefined },
    completeOperand: 'node',
    run: (context, _flags, operands) =>
      updateNodes(
        context,
        operands,
        (node) => {
          if (node.Spec.Role !== 'manager') return { ...node.Spec, Role: 'manager' }
          context.stdout.write(`Node ${node.ID} is already a manager.\n`)
          return undefined
        },
        (ref) => `Node ${ref} promoted to a manager in the swarm.`,
      ),
  },
  {
    name: 'ps',
    usage: '[OPTIONS] [NODE...]',
    summary: 'List tasks running on one or more nodes, defaults to current node',
    examples: `  swarmctl node ps
  swarmctl node ps --filter desired-state=running worker-1`,
    flags: taskListFlags,
    operands: { min: 0, max: undefined },
    completeOperand: 'node',
    run: ps,
  },
  nodeRebalanceCommand,
  {
    name: 'rm',
    aliases: ['remove'],
    usage: '[OPTIONS] NODE [NODE...]',
    summary: 'Remove one or more nodes from the swarm',
    examples: `  swarmctl node rm worker-3            # after "swarm leave" there
  swarmctl node rm --force worker-3    # one that will not come back`,
    flags: [{ name: 'force', short: 'f', type: switchType, help: 'Force remove a node from the swarm' }],
    operands: { min: 1, max: undefined },
    completeOperand: 'node',
    run: remove,
  },
  {
    name: 'update',
    usage: '[OPTIONS] NODE',
    summary: 'Update a node',
    examples:
      '  swarmctl node update --availability drain --detach=false worker1\n  swarmctl node update --label-add disk=ssd worker1',
    flags: [
      {
        name: 'availability',
        type: textType,
        help: 'Availability of the node ("active", "pause", "drain")',
        complete: AVAILABILITIES,
      },
      {
        name: 'detach',
        short: 'd',
        type: switchType,
        shownDefault: 'true',
        help: "Exit immediately; with --detach=false, wait until a drained node's tasks and volumes have left",
      },
      { name: 'label-add', type: listType, help: 'Add or update a node label ("key=value")' },
      { name: 'label-rm', type: listType, help: 'Remove a node label if exists' },
      { name: 'role', type: textType, help: 'Role of the node ("worker", "manager")', complete: ROLES },
    ],
    operands: { min: 1, max: 1 },
    completeOperand: 'node',
    run: update,
  },
]
