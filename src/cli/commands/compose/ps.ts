// `swarmctl compose ps` lists the newest task of each replica.

import { newestFirst } from '../../../api/convergence/slot-state.ts'
import { addressAndPort, addressesOfOpenPort } from '../../../api/networks/publish-addresses.ts'
import type { ComposePorts } from '../../../api/rbac/moved-in.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'
import { STACK_IMAGE_LABEL } from '../../../api/stacks/stack-plan.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { humanDuration } from '../../../lib/go-text/units.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { readMovedIn } from '../../docker/moved-in.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { printListing, row } from '../../output/listing.ts'
import { lastTaskNote } from '../service/last-tasks.ts'
import { plannedFilters } from '../stack/stack-objects.ts'
import { hostnames } from '../up/one-node.ts'
import { openNodes } from '../up/taken-ports.ts'
import { isUnconfirmed } from './is-unconfirmed.ts'
import { deployedServices, type ProjectService } from './services.ts'

type Replica = Readonly<
  Record<'ID' | 'Name' | 'Image' | 'Project' | 'Service' | 'Node' | 'State' | 'Health' | 'Status' | 'Ports', string>
> & { readonly ExitCode: number }

const SHORT_ID = 12
/** The engine's exit code for a container that could not start. With 0, a script would take a migration for completed. */
const NOT_STARTED = 128

export async function ps(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const states = statesOf(flags)
  const { stack, services } = await (flags.maybe('orphans') === 'false'
    ? deployedServices(context, flags, names)
    : deployedServices(context, flags, names, 'project'))
  const client = await context.client()
  const hasPorts = services.some(({ service }) => service.Endpoint?.Ports?.length)
  const [tasks, nodes, movedIn] = await Promise.all([
    client.json<readonly TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) }),
    client.json<readonly NodeJson[]>('GET', '/nodes'),
    hasPorts ? readMovedIn(client, stack) : undefined,
  ])
  const replicas = services
    .flatMap(({ key, service }) =>
      newestOfSlots(
        tasks.filter(({ ServiceID }) => ServiceID === service.ID),
        nodes,
      ).map((task): Replica => {
        const node = nodes.find(({ ID }) => ID === task.NodeID)
        const Node = node?.Description?.Hostname ?? ''
        const { ContainerID = '' } = task.Status.ContainerStatus ?? {}
        return {
          ID: flags.on('no-trunc') || flags.on('quiet') ? ContainerID : ContainerID.slice(0, SHORT_ID),
          Name: `${service.Spec.Name}.${task.Slot || Node}`,
          Image: service.Spec.Labels?.[STACK_IMAGE_LABEL] ?? '',
          ...{ Project: stack, Service: key, Node, Ports: portsColumn(service, movedIn?.Ports ?? [], nodes) },
          ...stateOf(task, node, context.clock.wallMs()),
        }
      }),
    )
    .concat(services.flatMap((one) => outsideRow(stack, one, tasks)))
    .filter(({ State }) => (states.length > 0 ? states.includes(State) : flags.on('all') || State !== 'exited'))
    .sort((a, b) => compareText(a.Name, b.Name))
  if (flags.on('services') && !flags.on('quiet'))
    return void context.stdout.write([...new Set(replicas.map(({ Service }) => `${Service}\n`))].join(''))
  const fields = ['Name', 'Image', 'Service', 'Node', 'Status', 'Ports']
  printListing(context, {
    format: flags.text('format'),
    quiet: flags.on('quiet'),
    table: fields.map((field) => `{{.${field}}}`).join('\t'),
    headers: Object.fromEntries(
      [...fields, 'ID', 'Project', 'State', 'Health'].map((field) => [field, field.toUpperCase()]),
    ),
    rows: replicas
      .filter(({ ID }) => ID !== '' || !flags.on('quiet'))
      .map((replica) => row('*formatter.ContainerContext', replica)),
  })
}

/** Counts as running, so that a script which looks for stopped services does not find it. */
function outsideRow(
  Project: string,
  { key: Service, service }: ProjectService,
  tasks: readonly TaskJson[],
): readonly Replica[] {
  const { Spec, External: host } = service
  if (host === undefined) return []
  const names = { ID: '', Name: Spec.Name ?? '', Image: Spec.Labels?.[STACK_IMAGE_LABEL] ?? '', Project, Service }
  return [
    {
      ...names,
      Node: '',
      Ports: '',
      State: 'running',
      Health: '',
      Status: `External: ${host}${lastTaskNote(service, tasks)}`,
      ExitCode: 0,
    },
  ]
}

function statesOf(flags: Flags): readonly string[] {
  const filtered = flags.list('filter').map((text) => {
    if (!text.startsWith('status=')) throw new CliError(`unknown filter ${quote(text)}: use status=STATE`)
    return text.slice('status='.length)
  })
  return [...flags.list('status'), ...filtered]
}

/** In an update, the old task counts while it still runs. After a stop, one that may still run counts before its ended successor. */
function newestOfSlots(tasks: readonly TaskJson[], nodes: readonly NodeJson[]): readonly TaskJson[] {
  const kept = tasks.filter(({ DesiredState }) => DesiredState !== 'remove').toSorted(newestFirst)
  return [...groupBy(kept, ({ Slot, NodeID }) => String(Slot || NodeID)).values()].map(
    (own) =>
      own.find(({ Status, DesiredState }) => Status.State === 'running' && DesiredState === 'running') ??
      (isTerminal(own[0]!.Status.State) ? own.find((task) => isUnconfirmed(task, nodes)) : undefined) ??
      own[0]!,
  )
}

function stateOf(
  task: TaskJson,
  node: NodeJson | undefined,
  nowMs: number,
): Pick<Replica, 'State' | 'Health' | 'Status' | 'ExitCode'> {
  const { Status, Failures } = task
  const age = humanDuration(nowMs - parseTime(Status.Timestamp ?? ''))
  const { ExitCode: own = 0 } = Status.ContainerStatus ?? {}
  const ExitCode = Status.State === 'rejected' && own === 0 ? NOT_STARTED : own
  const other = (State: string, text: string): ReturnType<typeof stateOf> => ({
    State,
    Health: '',
    Status: text,
    ExitCode,
  })
  if (node?.Status?.State === 'down' && isUnconfirmed(task, [node]))
    return other('dead', 'Its node is down, state unknown')
  if (isTerminal(Status.State)) return other('exited', `Exited (${ExitCode}) ${age} ago`)
  if (Status.State !== 'running' && Status.State !== 'starting')
    return Failures ? other('restarting', 'Restarting') : other('created', Status.Err || 'Created')
  const Health = Status.Health ?? healthBySpec(task)
  const note = Health === 'starting' ? ' (health: starting)' : Health && ` (${Health})`
  return { State: 'running', Health, Status: `Up ${age}${note}`, ExitCode }
}

/** A manager of 0.9.0 sends no health. */
function healthBySpec({ Spec, Status }: TaskJson): string {
  const [check = 'NONE'] = Spec?.ContainerSpec?.Healthcheck?.Test ?? []
  if (check === 'NONE') return ''
  return Status.State === 'starting' ? 'starting' : Status.NotReady ? 'unhealthy' : 'healthy'
}

export function portsColumn(service: ServiceJson, taken: readonly ComposePorts[], nodes: readonly NodeJson[]): string {
  const { Spec, Endpoint } = service
  const limited = openNodes(service, taken, nodes)
  return (Endpoint?.Ports ?? [])
    .flatMap((port) => {
      const { PublishedPort = '*', TargetPort, Protocol = 'tcp' } = port
      const only = addressesOfOpenPort(Spec, port).map((address) => addressAndPort(address, PublishedPort))
      const own = limited.get(port)
      const where = own ? ` (${own.length > 0 ? `only on ${hostnames(own).join(' and ')}` : 'on no node'})` : ''
      return (only.length > 0 ? only : [PublishedPort]).map((from) => `${from}->${TargetPort}/${Protocol}${where}`)
    })
    .join(', ')
}
