// Finds a service whose published ports lead nowhere. An update notices that only if the old version has listened.

import type { Task } from '../../api/objects.ts'
import { closedText, isClosed, LISTEN_MAX_MS, targetPorts } from '../../api/tasks/listening.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { isRunning } from '../tasks/slots.ts'

/** One line or none. In some services only the active replica listens, so all must be closed. */
export function closedPortLines(tasks: readonly Task[], nowMs: number): readonly string[] {
  const published = ({ endpoint, status }: Task) => ({ status, publicPorts: { ports: targetPorts(endpoint?.spec) } })
  const staysClosed = (task: Task): boolean =>
    !task.publicPorts && isClosed(published(task)) && nowMs - parseTime(task.status.timestamp) >= LISTEN_MAX_MS
  const first = tasks.find(isRunning)
  const areClosed = first && tasks.every((task) => !isRunning(task) || staysClosed(task))
  return areClosed ? [`${first.serviceName} ${closedText(published(first))}`] : []
}
