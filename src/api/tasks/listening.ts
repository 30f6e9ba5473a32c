// Rules about the TCP ports on which tasks listen, shared by managers and workers.

import { LIMITS } from '../limits.ts'
import type { Task, TaskStatus } from '../objects.ts'
import type { EndpointSpec } from '../spec.ts'

/** How long a new task without a health check may take to listen on the same ports as the replicas that serve. */
export const LISTEN_MAX_MS = 60_000
/** After this time, an update reports that it is waiting for a task to open its public port. Most programs open it sooner. */
export const CLOSED_NOTICE_MS = 10_000
/** How long an update waits for a new task to open a public port, unless the service has a progress deadline. */
export const CLOSED_MAX_MS = 10 * 60_000

/** What a command says when that time is over, and the task is left alone. */
export const MAY_BE_MIGRATING =
  'The task may be migrating data, so it runs on, and nothing is rolled back. The update goes on when it listens'

type Ports = Pick<TaskStatus, 'listeningPorts' | 'exposedPorts'>

/** The container's TCP ports that are published, in either mode. */
export function targetPorts(endpoint: EndpointSpec | undefined): readonly number[] {
  const published = (endpoint?.Ports ?? []).filter(({ Protocol = 'tcp' }) => Protocol === 'tcp')
  return [...new Set(published.flatMap(({ TargetPort }) => TargetPort ?? []))]
}

/** Whether the task has started while the other replicas were silent, and listens nowhere so far. */
export function isUnproven({ hasNoModel, status }: Task): boolean {
  return hasNoModel === true && status.listeningPorts?.length === 0
}

/** Whether the task listens nowhere so far, although its predecessor did. */
export function isYetToListen({ followsListener, status }: Task): boolean {
  return followsListener === true && status.listeningPorts?.length === 0
}

/** Whether the port is in Linux's ephemeral range, so that the program may get a different port at its next start. */
export function mayBeRandom(port: number): boolean {
  return port >= 32_768 && port <= 60_999
}

/** The public ports of a task if it is known to listen on none of them; otherwise empty. */
export function closedPorts(
  need: Task['publicPorts'],
  { listeningPorts, exposedPorts = [] }: Ports,
): readonly number[] {
  // A list at the size limit may be truncated, and so lack the port.
  if (!need || !listeningPorts || listeningPorts.length >= LIMITS.listeningPorts) return []
  const ports = [...new Set([...need.ports, ...(need.orExposed && exposedPorts.length === 1 ? exposedPorts : [])])]
  return ports.some((port) => listeningPorts.includes(port)) ? [] : ports
}

/** Whether the task should listen on a public port, and is known not to. */
export function isClosed({ publicPorts, status }: Pick<Task, 'publicPorts' | 'status'>): boolean {
  return closedPorts(publicPorts, status).length > 0
}

/** Whether the task should listen on a public port, and has not shown yet that it does. */
export function mayBeClosed(task: Pick<Task, 'publicPorts' | 'status'>): boolean {
  const { state, listeningPorts } = task.status
  return listeningPorts ? isClosed(task) : task.publicPorts !== undefined && state !== 'running'
}

/** Formats a list of ports: "port 80", "ports 80, 443". */
export function portsText(ports: readonly number[]): string {
  return `${ports.length === 1 ? 'port' : 'ports'} ${ports.join(', ')}`
}

function notListeningText(ports: readonly number[], { listeningPorts = [] }: Ports): string {
  const instead = listeningPorts.length > 0 ? `only on ${portsText(listeningPorts)}` : 'or only on its loopback address'
  return `does not listen on ${portsText(ports)}, ${instead}`
}

/** Says which public ports the task lacks, and where it listens instead: "does not listen on port 80, only on port 81". */
export function closedText({ publicPorts, status }: Pick<Task, 'publicPorts' | 'status'>): string {
  return notListeningText(closedPorts(publicPorts, { listeningPorts: [], ...status }), status)
}

/** The warning about a task that has not opened its expected ports in time; '' for any other task. */
export function listenWarning(status: TaskStatus): string {
  return status.missedPorts ? `the task ${notListeningText(status.missedPorts, status)}` : ''
}
