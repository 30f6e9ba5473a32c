// A database may pass its health check before it listens, as PostgreSQL does while it imports a dump. A client that is restarted gets
// over that (releases/late-listener.ts). A migration has only its few attempts, and must not get more, so its start waits instead.
// Workers, and databases on a Unix socket, never listen. So the wait needs a sign in the specs that the client connects over TCP.

import { placedStartMs } from '../../api/convergence/slot-task.ts'
import { isTcpScheme, mayServeSocket, opensNoPort } from '../../api/database/socket.ts'
import type { Service } from '../../api/objects.ts'
import type { AwaitedService } from '../../api/observe/task-wait.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import type { Dependency } from '../../api/stacks/depends-on.ts'
import { CLOSED_MAX_MS } from '../../api/tasks/listening.ts'
import { endOfWait } from '../loop/waits.ts'
import type { StoreView } from '../store/types.ts'
import { ownerOf } from '../tasks/pods.ts'
import { serviceRole } from '../tasks/service-role.ts'
import { isJob } from '../tasks/service-settings.ts'
import { hasEnded, isRunning } from '../tasks/slots.ts'

export interface SilentServer {
  readonly awaited: AwaitedService
  /** when the client starts anyway */
  readonly untilMs: number
}

/** The scheme and the host of a URL. The bounds keep the search linear. */
const URL_HOST = /([\w+]{1,32}):\/\/(?:[^\s/]{0,512}@)?([\w.-]+)/g

/** The dependency, if it is healthy but has yet to open the port that the client needs; undefined if the client may start. */
export function silentServer(
  view: StoreView,
  client: ServiceSpec,
  { service: Name, condition, isOptional }: Dependency,
  nowMs: number,
): SilentServer | undefined {
  const server = condition === 'healthy' && hasFewAttempts(client) ? view.byName('service', Name) : undefined
  if (!server) return undefined
  const tasks = view.tasksOfService(server.id)
  const running = tasks.filter(isRunning)
  if (running.length === 0 || running.some(({ status }) => status.listeningPorts?.length !== 0)) return undefined
  // An import happens once. So a server that was silent until its end will stay so.
  if (tasks.some((task) => hasEnded(task) && task.status.listeningPorts?.length === 0)) return undefined
  const untilMs = Math.min(...running.map((task) => endOfWait(placedStartMs(task), CLOSED_MAX_MS, nowMs)))
  if (untilMs <= nowMs || !connectsOverTcp(view, client, server)) return undefined
  return { awaited: { Name, Until: 'healthy', IsSilent: true, ...(isOptional && { IsOptional: true }) }, untilMs }
}

function hasFewAttempts(spec: ServiceSpec): boolean {
  const { condition, maxAttempts } = restartSettings(spec.TaskTemplate ?? {})
  return condition === 'none' || maxAttempts > 0 || isJob(spec)
}

function connectsOverTcp(view: StoreView, client: ServiceSpec, { spec: server }: Service): boolean {
  if (!areNeighbours(view, client, server) || opensNoPort(server.TaskTemplate?.ContainerSpec ?? {})) return false
  if (hasUrlOf(client, server)) return true
  const isDatabase = serviceRole(view, server) !== undefined
  return (
    isDatabase && !mayServeSocket(server.TaskTemplate?.ContainerSpec ?? {}, client.TaskTemplate?.ContainerSpec ?? {})
  )
}

/** Containers in one network namespace may use its loopback address, which counts as no port. */
function areNeighbours(view: StoreView, client: ServiceSpec, server: ServiceSpec): boolean {
  const namespaceOf = ({ Name, Labels }: ServiceSpec): string | undefined => networkOwnerName(Labels) ?? Name
  const networksOf = (spec: ServiceSpec): readonly string[] =>
    ((ownerOf(view, spec.Labels)?.spec ?? spec).TaskTemplate?.Networks ?? []).flatMap(({ Target = 'none' }) =>
      Target === 'host' || Target === 'none' ? [] : Target,
    )
  return namespaceOf(client) !== namespaceOf(server) && networksOf(client).some((id) => networksOf(server).includes(id))
}

function hasUrlOf(client: ServiceSpec, { Name, TaskTemplate }: ServiceSpec): boolean {
  const names = [Name, ...(TaskTemplate?.Networks ?? []).flatMap(({ Aliases = [] }) => Aliases)]
  const { Command = [], Args = [], Env = [] } = client.TaskTemplate?.ContainerSpec ?? {}
  return [...Command, ...Args, ...Env]
    .flatMap((text) => [...text.matchAll(URL_HOST)])
    .some(([, scheme, host]) => isTcpScheme(scheme!) && names.includes(host))
}
