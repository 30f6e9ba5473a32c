// Describes the containers of tasks from the store, in the forms of `docker ps` and `docker inspect`. Restricted callers get these instead
// of the engine's description, which has the whole environment and the paths of the host.

import { type Task, taskName } from '../../../api/objects.ts'
import { compareTaskStates, type Labels } from '../../../api/spec.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { humanDuration } from '../../../lib/go-text/units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { beginsWithOne, equalsOne, hasLabels, parseFilters } from '../../../manager/control/filters.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import { isDown } from '../../../manager/tasks/slots.ts'
import { taskLabels } from '../../../worker/docker/container-body.ts'
import type { JsonObject } from '../../engine/engine-json.ts'
import { flagParameter } from '../http/call.ts'
import { hostnameOrId, NODE_LABEL } from './cluster-engines.ts'

const FILTERS = ['id', 'name', 'label', 'status', 'is-task', 'ancestor']
const NEVER = '0001-01-01T00:00:00Z'

/** @throws {CodedError} INVALID_PARAMETER */
export function listTaskContainers(view: StoreView, query: URLSearchParams, wallMs: number): readonly JsonObject[] {
  const filters = parseFilters(query.get('filters') ?? '', FILTERS)
  const limit = Number(query.get('limit') ?? 0)
  if (!Number.isInteger(limit)) throw refusal(`invalid limit ${JSON.stringify(query.get('limit'))}`)
  const wantsAll = flagParameter({ query }, 'all') || limit > 0 || filters.has('status')
  const isWanted = (task: Task): boolean =>
    (wantsAll || stateOf(task) === 'running') &&
    beginsWithOne(filters, 'id', containerIdOf(task)) &&
    equalsOne(filters, 'status', stateOf(task)) &&
    hasLabels(filters, 'label', labelsOf(view, task)) &&
    (equalsOne(filters, 'is-task', 'true') || equalsOne(filters, 'is-task', '1')) &&
    (filters.get('ancestor')?.some((image) => isOfImage(task, image)) ?? true) &&
    (filters.get('name')?.some((name) => hasName(task, name)) ?? true)
  const tasks = view
    .list('task')
    .filter((task) => containerIdOf(task) !== '' && !isDown(view.get('node', task.nodeId)) && isWanted(task))
    .sort((a, b) => parseTime(b.meta.createdAt) - parseTime(a.meta.createdAt))
  return (limit > 0 ? tasks.slice(0, limit) : tasks).map((task) => summary(view, task, wallMs))
}

export function inspectTaskContainer(view: StoreView, task: Task): JsonObject {
  const spec = task.spec.ContainerSpec ?? {}
  const [Path = '', ...Args] = commandOf(task)
  const Status = stateOf(task)
  return {
    Id: containerIdOf(task),
    Created: task.meta.createdAt,
    Path,
    Args,
    State: {
      Status,
      Running: Status === 'running',
      Paused: false,
      Restarting: false,
      Dead: false,
      ExitCode: task.status.container?.ExitCode ?? 0,
      Error: task.status.error,
      StartedAt: Status === 'running' ? task.status.timestamp : NEVER,
      FinishedAt: Status === 'exited' ? task.status.timestamp : NEVER,
    },
    Name: `/${taskName(task)}`,
    Platform: 'linux',
    HostConfig: { LogConfig: { Type: (task.spec.LogDriver ?? task.logDriver)?.Name ?? '' } },
    Mounts: [],
    Config: {
      User: spec.User ?? '',
      Tty: spec.TTY ?? false,
      OpenStdin: spec.OpenStdin ?? false,
      Env: spec.Env ?? [],
      Cmd: spec.Args ?? null,
      Image: spec.Image ?? '',
      WorkingDir: spec.Dir ?? '',
      Entrypoint: spec.Command ?? null,
      Labels: labelsOf(view, task),
    },
    NetworkSettings: { Ports: {}, Networks: networksOf(view, task) },
  }
}

/** The id of the task's container; '' if the task has none. */
export function containerIdOf(task: Task): string {
  return task.status.container?.ContainerID ?? ''
}

function summary(view: StoreView, task: Task, wallMs: number): JsonObject {
  const State = stateOf(task)
  const since = humanDuration(wallMs - parseTime(task.status.timestamp))
  const exited = `Exited (${task.status.container?.ExitCode ?? 0}) ${since} ago`
  return {
    Id: containerIdOf(task),
    Names: [`/${taskName(task)}`],
    Image: task.spec.ContainerSpec?.Image ?? '',
    Command: commandOf(task).join(' '),
    Created: Math.floor(parseTime(task.meta.createdAt) / 1000),
    Ports: task.status.ports.map(({ TargetPort, PublishedPort, Protocol = 'tcp' }) => ({
      IP: '0.0.0.0',
      PrivatePort: TargetPort,
      PublicPort: PublishedPort,
      Type: Protocol,
    })),
    Labels: labelsOf(view, task),
    State,
    Status: { created: 'Created', running: `Up ${since}`, exited }[State],
    HostConfig: {},
    NetworkSettings: { Networks: networksOf(view, task) },
    Mounts: [],
  }
}

function stateOf({ status: { state } }: Task): 'created' | 'running' | 'exited' {
  const order = compareTaskStates(state, 'running')
  return order < 0 ? 'created' : order === 0 ? 'running' : 'exited'
}

function commandOf({ spec }: Task): readonly string[] {
  return [...(spec.ContainerSpec?.Command ?? []), ...(spec.ContainerSpec?.Args ?? [])]
}

function labelsOf(view: StoreView, task: Task): Labels {
  const node = view.get('node', task.nodeId)
  return {
    ...task.spec.ContainerSpec?.Labels,
    ...taskLabels(task),
    [NODE_LABEL]: node ? hostnameOrId(node) : task.nodeId,
  }
}

function networksOf(view: StoreView, { attachments }: Task): JsonObject {
  const named = attachments.flatMap(({ networkId, addresses: [first = ''] }) => {
    const name = view.get('network', networkId)?.spec.Name
    const [IPAddress, bits = 0] = first.split('/')
    return name === undefined ? [] : [[name, { NetworkID: networkId, IPAddress, IPPrefixLen: Number(bits) }] as const]
  })
  return Object.fromEntries(named)
}

/**
 * Applies the filter `name`. The engine accepts any regular expression there. This function supports only `^` and `$`, because a crafted
 * expression could block a manager for hours.
 */
function hasName(task: Task, wanted: string): boolean {
  return `^/${taskName(task)}$`.includes(wanted.replace(/^\^\/?/, '^/'))
}

function isOfImage({ spec }: Task, wanted: string): boolean {
  const image = spec.ContainerSpec?.Image ?? ''
  return image === wanted || [`${wanted}@`, `${wanted}:`].some((start) => image.startsWith(start))
}
