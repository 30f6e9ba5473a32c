// Rules about the TCP ports on which tasks listen, shared by managers and workers.

import type { TaskStatus } from './objects.ts'
import type { EndpointSpec } from './spec.ts'

/** How long a new task without a health check may take to listen on the same ports as its predecessor. */
export const LISTEN_MAX_MS = 60_000
/** If a new task has listened for this long on other ports than its predecessor did, its program has probably changed its ports. */
export const MOVED_AFTER_MS = 10_000

/** The container's TCP ports that are published, in either mode. */
export function targetPorts(endpoint: EndpointSpec | undefined): readonly number[] {
  const published = (endpoint?.Ports ?? []).filter(({ Protocol = 'tcp' }) => Protocol === 'tcp')
  return [...new Set(published.flatMap(({ TargetPort }) => TargetPort ?? []))]
}

/** Whether the port is in Linux's ephemeral range, so that the program may get a different port at its next start. */
export function mayBeRandom(port: number): boolean {
  return port >= 32_768 && port <= 60_999
}

/** Formats a list of ports: "port 80", "ports 80, 443". */
export function portsText(ports: readonly number[]): string {
  return `${ports.length === 1 ? 'port' : 'ports'} ${ports.join(', ')}`
}

/** The warning about a task that did not listen on its expected ports in time; '' for any other task. */
export function listenWarning({ missedPorts, listeningPorts = [] }: TaskStatus): string {
  if (!missedPorts) return ''
  const advice =
    listeningPorts.length > 0 ? `it listens on ${portsText(listeningPorts)}` : 'a slow program needs a health check'
  return `not listening on ${portsText(missedPorts)}, but the task gets traffic after a timeout: ${advice}`
}
