// Finds out which logs a request reads, and how many lines of each. For a replica, `tail` counts through all its tasks. The lines of the
// newer tasks are counted first, so that the leader need not hold any.

import { setMaxListeners } from 'node:events'
import type { LogPart, LogSubject } from '../../../../api/logs/kept-logs.ts'
import { framesOf, isLine } from '../../../../api/logs/log-frames.ts'
import type { LogOptions } from '../../../../api/logs/log-options.ts'
import type { Node, Task } from '../../../../api/objects.ts'
import { Limiter } from '../../../../lib/async/limiter.ts'
import { hasEnded } from '../../../../manager/tasks/slots.ts'
import { type KeptLogs, type KeptRequest, type KeptStream, openKeptLogs } from './kept-log-streams.ts'
import type { LogSource } from './log-source.ts'
import type { ReplicaLog } from './replica-logs.ts'

export interface LogPlan {
  readonly tasks: readonly Task[]
  /** undefined: all lines */
  readonly tailOf: (task: Task) => number | undefined
  /** the caller must close them */
  readonly kept: KeptLogs
}

export interface PlanRequest extends Pick<KeptRequest, 'nodes' | 'stacks' | 'options'> {
  readonly server: Parameters<typeof openKeptLogs>[0]
  readonly signal: AbortSignal
}

/** At most this many replicas are counted at a time. */
const COUNTING_MAX = 16

export async function planLogs(request: PlanRequest, source: LogSource): Promise<LogPlan> {
  const { subject, replicas, tasks } = source
  const { tail } = request.options
  if (!replicas) {
    const kept = subject ? await openKept(request, source, () => subject) : joined([])
    return { tasks, tailOf: () => tail, kept }
  }
  const subjectOn = (node: Node): LogSubject =>
    replicas.isEvery ? replicas.subject : { ...replicas.subject, parts: partsOn(node, replicas.logs) }
  if (tail === undefined) {
    const kept = await openKept(request, source, subjectOn)
    return { tasks: replicas.logs.flatMap((log) => log.tasks), tailOf: () => undefined, kept }
  }
  const listed = await openKept(withTail(request, 0), source, subjectOn)
  await listed.close()
  setMaxListeners(0, request.signal) // each replica adds listeners
  const limiter = new Limiter(COUNTING_MAX)
  const tails = new Map<Task, number>()
  const planReplica = async (log: ReplicaLog): Promise<KeptLogs> => {
    const nodes = request.nodes.filter((node) => listed.streams.some((one) => one.nodeId === node.id && has(one, log)))
    let left = tail
    for (const task of log.tasks) {
      if (left > 0 || !hasEnded(task)) tails.set(task, left)
      if (left > 0 && (task !== log.tasks.at(-1) || nodes.length > 0)) left -= await countLines(request, task, left)
    }
    const own = { ...withTail(request, left), nodes: left > 0 ? nodes : [] }
    return await openKept(own, source, (node) => ({ ...replicas.subject, parts: partsOn(node, [log]) }))
  }
  const logs = [...replicas.logs, ...removedReplicas(listed.streams, replicas.logs)]
  const kept = await Promise.all(logs.map((log) => limiter.run('begin', () => planReplica(log))))
  const tailOfId = new Map([...tails].map(([{ id }, count]) => [id, count]))
  return {
    tasks: [...tails.keys()],
    tailOf: ({ id }) => tailOfId.get(id),
    kept: joined([{ ...listed, streams: [] }, ...kept]),
  }
}

function openKept(request: PlanRequest, source: LogSource, subjectOn: KeptRequest['subjectOn']): Promise<KeptLogs> {
  return openKeptLogs(request.server, { ...request, subjectOn, stored: source.tasks }, request.signal)
}

function withTail(request: PlanRequest, tail: number): PlanRequest {
  return { ...request, options: { ...request.options, tail } }
}

function partsOn({ id }: Node, logs: readonly ReplicaLog[]): readonly LogPart[] {
  return logs.filter(({ nodeId = id }) => nodeId === id).map(({ slot, versions }) => ({ slot, versions }))
}

function has(stream: KeptStream, { slot, nodeId = stream.nodeId }: ReplicaLog): boolean {
  return nodeId === stream.nodeId && stream.slots.includes(slot)
}

/** Those of which only kept logs are left, as after a scale. */
function removedReplicas(streams: readonly KeptStream[], stored: readonly ReplicaLog[]): readonly ReplicaLog[] {
  const removed: ReplicaLog[] = []
  for (const { nodeId: keeperId, slots } of streams) {
    for (const slot of slots) {
      const nodeId = slot === 0 ? keeperId : undefined
      const isSame = (log: ReplicaLog): boolean => log.slot === slot && log.nodeId === nodeId
      if (!stored.some(isSame) && !removed.some(isSame)) removed.push({ slot, nodeId, versions: undefined, tasks: [] })
    }
  }
  return removed
}

/** At most `tail`. As in Docker, the last lines are taken before `until` leaves out any. */
async function countLines({ server, options, signal }: PlanRequest, task: Task, tail: number): Promise<number> {
  const asked: LogOptions = { ...options, follow: false, until: '', details: false, tail }
  let count = 0
  try {
    for await (const frames of framesOf(server.cluster.taskLogs(task, asked, signal)))
      count += frames.filter(({ stream }) => isLine(stream)).length
  } catch {
    // The log is opened again for its lines, and a failure is reported then.
  }
  return Math.min(count, tail)
}

function joined(all: readonly KeptLogs[]): KeptLogs {
  return {
    streams: all.flatMap(({ streams }) => streams),
    missing: [...new Set(all.flatMap(({ missing }) => missing))].sort(),
    close: async () => void (await Promise.all(all.map((one) => one.close()))),
  }
}
