// The tables of `service ls` and `service ps`.

import type { JobJson } from '../../../api/cron/json.ts'
import { addressAndPort, addressesOfOpenPort } from '../../../api/networks/publish-addresses.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import type { PortConfig, ServiceSpec } from '../../../api/spec.ts'
import { displayImage } from '../../../api/validation/image-reference.ts'
import { compareNatural } from '../../../lib/go-text/natural-order.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { Command, Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { anyOf, type Filters, type Flags, filterFlag, formatFlag, quietFlag } from '../../line/flags.ts'
import { printListing, row } from '../../output/listing.ts'
import { pauseText } from '../pause-text.ts'
import { lastTaskNote } from './last-tasks.ts'

export const serviceListCommand: Command = {
  name: 'ls',
  aliases: ['list'],
  usage: '[OPTIONS]',
  summary: 'List services',
  examples: `  swarmctl service ls --filter label=tier=front
  swarmctl service ls --format '{{.Name}} {{.Replicas}}'`,
  flags: [filterFlag, formatFlag, quietFlag('Only display IDs')],
  operands: { min: 0, max: 0 },
  run: listServices,
}

async function listServices(context: Context, flags: Flags): Promise<void> {
  const client = await context.client()
  const quiet = flags.on('quiet')
  const services = await client.json<ServiceJson[]>('GET', '/services', {
    filters: flags.filters(),
    query: { status: quiet ? undefined : 'true' },
  })
  await printServices(context, client, services, { format: flags.text('format'), quiet })
}

/** The table of services for `service ls` and `stack services`. `format` is the value of --format, or ''. */
export async function printServices(
  context: Context,
  client: ApiClient,
  listed: readonly ServiceJson[],
  { format, quiet }: { readonly format: string; readonly quiet: boolean },
): Promise<void> {
  const services = quiet ? [...listed] : await withStatus(client, listed)
  services.sort((a, b) => compareNatural(a.Spec.Name ?? '', b.Spec.Name ?? ''))
  const chosen = format || (quiet ? '' : (context.config.servicesFormat ?? ''))
  // Scripts compare the two counts, so only the default table names an outside host, or the pause of a copy's schedule.
  const noted = !quiet && ['', 'table'].includes(chosen) ? services : []
  const outside = noted.filter(({ External }) => External)
  const hasSchedules = noted.some(({ JobStatus }) => JobStatus?.Scheduled)
  const jobs = hasSchedules ? await client.json<JobJson[]>('GET', '/swarmd/jobs') : []
  const pauseNote = (service: ServiceJson): string => {
    const job = jobs.find(({ ID, CopyOf }) => ID === service.ID && CopyOf !== undefined)
    return job ? ` (${pauseText(job)})` : ''
  }
  const filters = { service: anyOf(outside.map(({ ID }) => ID)) }
  const tasks = outside.length > 0 ? await client.json<TaskJson[]>('GET', '/tasks', { filters }) : []
  const hostNote = (service: ServiceJson): string =>
    outside.includes(service) ? ` (external: ${service.External}${lastTaskNote(service, tasks)})` : ''
  printListing(context, {
    format: chosen,
    quiet,
    table: '{{.ID}}\t{{.Name}}\t{{.Mode}}\t{{.Replicas}}\t{{.Image}}\t{{.Ports}}',
    raw: 'id: {{.ID}}\\nname: {{.Name}}\\nmode: {{.Mode}}\\nreplicas: {{.Replicas}}\\nimage: {{.Image}}\\nports: {{.Ports}}\\n',
    quietRaw: 'id: {{.ID}}',
    headers: { ID: 'ID', Name: 'NAME', Mode: 'MODE', Replicas: 'REPLICAS', Image: 'IMAGE', Ports: 'PORTS' },
    rows: services.map((service) =>
      row('*service.serviceContext', {
        ID: service.ID.slice(0, 12),
        Name: service.Spec.Name ?? '',
        Mode: modeName(service),
        Replicas: replicas(service) + hostNote(service) + pauseNote(service),
        Image: displayImage(service.Spec.TaskTemplate?.ContainerSpec?.Image ?? ''),
        Ports: ingressPorts(service.Endpoint?.Ports ?? [], service.Spec),
      }),
    ),
  })
}

/** Adds the numbers of running and desired tasks, which daemons before API 1.41 do not send with a service. */
async function withStatus(client: ApiClient, services: readonly ServiceJson[]): Promise<ServiceJson[]> {
  const bare = services.filter(
    ({ ServiceStatus, Spec }) => !ServiceStatus && (Spec.Mode?.Replicated || Spec.Mode?.Global),
  )
  if (bare.length === 0) return [...services]
  const filters = { service: anyOf(bare.map(({ ID }) => ID)) }
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters })
  const nodes = await client.json<NodeJson[]>('GET', '/nodes')
  const active = new Set(nodes.filter((node) => node.Status?.State !== 'down').map(({ ID }) => ID))
  return services.map((service) => {
    if (!bare.includes(service)) return service
    const own = tasks.filter(({ ServiceID }) => ServiceID === service.ID)
    const running = own.filter(({ Status, NodeID = '' }) => Status.State === 'running' && active.has(NodeID))
    const desired = own.filter(({ DesiredState }) => DesiredState !== 'shutdown')
    return { ...service, ServiceStatus: { RunningTasks: running.length, DesiredTasks: desired.length } }
  })
}

function modeName(service: ServiceJson): string {
  const mode = service.Spec.Mode ?? {}
  if (mode.Global) return 'global'
  if (mode.Replicated) return 'replicated'
  if (mode.ReplicatedJob) return 'replicated job'
  return mode.GlobalJob ? 'global job' : ''
}

function replicas(service: ServiceJson): string {
  const {
    RunningTasks: running = 0,
    DesiredTasks: desired = 0,
    CompletedTasks: completed = 0,
  } = service.ServiceStatus ?? {}
  const mode = service.Spec.Mode ?? {}
  const counts = `${running}/${desired}`
  if (service.StoppedAt) return `${counts} (stopped)`
  if (mode.ReplicatedJob) return `${counts} (${completed}/${mode.ReplicatedJob.TotalCompletions ?? 0} completed)`
  if (mode.GlobalJob) return `${counts} (${completed}/${desired + completed} completed)`
  const max = service.Spec.TaskTemplate?.Placement?.MaxReplicas ?? 0
  return mode.Replicated && max > 0 ? `${counts} (max ${max} per node)` : counts
}

interface PortRange {
  /** The address on which the ports are published; '' means all addresses. */
  readonly address: string
  readonly published: readonly [number, number]
  readonly target: readonly [number, number]
  readonly protocol: string
}

/**
 * The text of the ports column, such as "*:8080->80/tcp, *:90-92->90-92/udp". Consecutive published ports become a
 * range if their target ports are consecutive too, or all the same. If the service's labels limit a port to some
 * addresses, these replace the "*": "127.0.0.1:8080->80/tcp".
 */
export function ingressPorts(ports: readonly PortConfig[], spec: ServiceSpec = {}): string {
  const sorted = ports
    .flatMap((port) => {
      const addresses = addressesOfOpenPort(spec, port)
      return (addresses.length > 0 ? addresses : ['']).map((address) => ({
        address,
        protocol: port.Protocol ?? '',
        published: port.PublishedPort ?? 0,
        target: port.TargetPort ?? 0,
        mode: port.PublishMode,
      }))
    })
    .sort(
      (a, b) => compareText(a.protocol, b.protocol) || compareText(a.address, b.address) || a.published - b.published,
    )
  const ranges: PortRange[] = []
  for (const port of sorted) {
    if (port.mode !== 'ingress') continue
    const last = ranges.at(-1)
    if (last && continues(last, port)) {
      ranges[ranges.length - 1] = {
        ...last,
        published: [last.published[0], port.published],
        target: [last.target[0], port.target],
      }
    } else {
      ranges.push({
        address: port.address,
        protocol: port.protocol,
        published: [port.published, port.published],
        target: [port.target, port.target],
      })
    }
  }
  const span = ([from, to]: readonly [number, number]) => (to > from ? `${from}-${to}` : String(from))
  return ranges
    .filter(({ published }) => published[0] > 0)
    .map(
      ({ address, published, target, protocol }) =>
        `${addressAndPort(address, span(published))}->${span(target)}/${protocol}`,
    )
    .join(', ')
}

function continues(
  range: PortRange,
  port: { readonly address: string; readonly protocol: string; readonly published: number; readonly target: number },
): boolean {
  if (port.protocol !== range.protocol || port.address !== range.address) return false
  // As in docker, a port continues a range if it is the same as the range's last port or the next one.
  const near = (difference: number) => difference === 0 || difference === 1
  if (!near(port.published - range.published[1]) || !near(port.target - range.target[1])) return false
  const isRange = range.target[0] !== range.target[1]
  return !(isRange && port.target <= range.target[1])
}

export async function listTasks(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const client = await context.client()
  const { ids, missing } = await serviceIds(client, operands)
  if (ids.length === 0) throw new CliError(missing.join('\n'))
  const given = flags.filters() ?? {}
  const nodes = Object.keys(given.node ?? {})
  const self = nodes.includes('self') ? await ownNodeId(client) : undefined
  const filters: Filters = {
    ...given,
    ...(nodes.length > 0 ? { node: anyOf(nodes.map((node) => (node === 'self' ? (self ?? node) : node))) } : {}),
    service: { ...given.service, ...anyOf(ids) },
  }
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters })
  const { printTasks } = await import('../task-list.ts')
  const quiet = flags.on('quiet')
  await printTasks(context, client, tasks, flags, { truncate: !flags.on('no-trunc') && !quiet, runningFirst: quiet })
  if (missing.length > 0) throw new CliError(missing.join('\n'))
}

async function ownNodeId(client: ApiClient): Promise<string | undefined> {
  const info = await client.json<{ Swarm?: { NodeID?: string } }>('GET', '/info')
  return info.Swarm?.NodeID
}

/**
 * Finds services by id, name or prefix of an id. `missing` has an error text for each reference that matches no
 * service.
 * @throws {CliError} if several ids have the prefix
 */
async function serviceIds(
  client: ApiClient,
  refs: readonly string[],
): Promise<{ readonly ids: readonly string[]; readonly missing: readonly string[] }> {
  const all = anyOf(refs)
  const byId = await client.json<ServiceJson[]>('GET', '/services', { filters: { id: all } })
  const byName = await client.json<ServiceJson[]>('GET', '/services', { filters: { name: all } })
  const ids: string[] = []
  const missing: string[] = []
  for (const ref of refs) {
    const exact = byId.find(({ ID }) => ID === ref) ?? byName.find(({ Spec }) => Spec.Name === ref)
    const prefixed = exact ? [exact] : byId.filter(({ ID }) => ID.startsWith(ref))
    if (prefixed.length > 1) throw new CliError(`multiple services found with provided prefix: ${ref}`)
    if (prefixed[0]) ids.push(prefixed[0].ID)
    else missing.push(`no such service: ${ref}`)
  }
  return { ids, missing }
}
