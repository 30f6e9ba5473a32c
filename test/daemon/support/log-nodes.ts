// The production log keepers of the nodes n1 and n2, behind a served API.

import { LogSearch } from '../../../src/api/logs/log-search.ts'
import type { Task } from '../../../src/api/objects.ts'
import { keptLogSettings } from '../../../src/api/settings/cluster-settings.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { SystemClock } from '../../../src/lib/time/clock.ts'
import { LogKeeper } from '../../../src/worker/logs/log-keeper.ts'
import { streamSource } from '../../../src/worker/streams/stream-server.ts'
import { containerOf, memoryFolder, SimulatedLogs } from '../../sim/machine/simulated-logs.ts'
import type { ApiCluster } from '../../support/api-cluster.ts'
import { statusOf } from '../../support/objects.ts'

const clock = new SystemClock({ unref: true })
const { signal } = new AbortController()

export function logNodes(access: ApiCluster) {
  const nodes = { n1: startNode(), n2: startNode() }
  const nodeOf = (id: string) => nodes[id as keyof typeof nodes]
  const opened = { keptStreams: 0 }
  access.keptLogs = (nodeId, request, inner) => {
    opened.keptStreams++
    return streamSource(nodeOf(nodeId), request, inner)
  }
  access.logs = ({ id, nodeId }, options) =>
    streamSource(nodeOf(nodeId), { kind: 'task-logs', taskId: id, options }, signal)

  /** The task writes these lines, and its container is removed. */
  async function writes(task: Task, lines: Buffer[]): Promise<void> {
    const { executor, logs } = nodeOf(task.nodeId)
    const container = containerOf(task.id, 'exited')
    executor.lines.set(task.id, lines)
    logs.onChange(container, { ...task, status: statusOf('running') })
    await logs.beforeRemoval(container, signal)
    executor.lines.delete(task.id)
    logs.onGone(container)
  }
  return { opened, writes }
}

function startNode() {
  const engine = new SimulatedLogs()
  const parts = { executor: engine, clock }
  const logs = new LogKeeper({
    ...parts,
    safeguards: engine,
    folder: memoryFolder(),
    pressure: () => [],
    log: silentLog,
  })
  void logs.run(new AbortController().signal)
  logs.set(keptLogSettings(undefined))
  const tasks = { container: () => undefined, isUnseen: () => false, waitForContainer: async () => undefined }
  return { ...parts, logs, tasks, search: new LogSearch(clock), dataPlane: undefined, proxies: undefined }
}
