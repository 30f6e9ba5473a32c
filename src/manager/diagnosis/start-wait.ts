// Finds what a wanted task waits for before it runs. `service ps`, `why`, `status` and the commands that wait all show this answer.

import { schedulerWait } from '../../api/convergence/message-facts.ts'
import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import type { Task } from '../../api/objects.ts'
import type { TaskWait, WorkerWait } from '../../api/observe/task-wait.ts'
import { impliedWait } from '../../api/tasks/implied-wait.ts'
import { closedPorts } from '../../api/tasks/listening.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { ageMs, isFromTheFuture } from '../loop/waits.ts'
import { predecessorWait } from '../orchestrator/start.ts'
import type { StoreView } from '../store/types.ts'
import { latestEnd, otherTask, otherWriter } from '../tasks/other-task.ts'
import { startsAtMs } from '../tasks/restart-backoff.ts'
import { isPreparedStep, ServerGap, stopsServers } from '../tasks/server-gap.ts'
import { hasNoNode, isStarting, mayRun } from '../tasks/slots.ts'
import { killAtMs } from '../tasks/stop-time.ts'
import { moveHolders } from '../volumes/moves/move-holders.ts'
import { nodeName, nodeReference } from '../volumes/records/volume-texts.ts'

/** A task that starts within this time, as most do, is shown as in Docker. */
const USUAL_START_MS = 5_000

const PREDECESSOR_WAITS = { 'no-engine': 'stop-without-engine', 'silent-node': 'silent-node' } as const

/**
 * undefined if the task is not on its way to `running`, or if the leader is about to let it start.
 * @param view a restricted caller's view leaves out the tasks of other stacks, and so does the answer
 */
export function startWait(view: StoreView, task: Task, nowMs: number): TaskWait | undefined {
  if (!isStarting(task)) return undefined
  if (hasNoNode(task)) return unplacedWait(view, task, nowMs)
  const held = task.desiredState === 'ready' ? leaderWait(view, task, nowMs) : undefined
  if (held) return held
  const { state } = task.status
  if (state === 'new') return { For: 'address' }
  if (state === 'pending') return { For: 'scheduler' }
  return nodeWait(view, task, nowMs)
}

/** `startWait`, once the start takes longer than usual. */
export function lastingWait(view: StoreView, task: Task, nowMs: number): TaskWait | undefined {
  const isLasting = isStarting(task) && ageMs(parseTime(task.meta.createdAt), nowMs) > USUAL_START_MS
  return isLasting ? startWait(view, task, nowMs) : undefined
}

/** The tasks of the task's slot, itself included. */
export function slotTasks(view: StoreView, task: Task): readonly Task[] {
  if (task.slot > 0) return view.tasksOfSlot(task.serviceId, task.slot)
  if (!task.nodeId) return [task]
  return view.tasksOfNode(task.nodeId).filter((one) => one.serviceId === task.serviceId)
}

function unplacedWait(view: StoreView, task: Task, nowMs: number): TaskWait {
  const wait = schedulerWait(task.status)
  if (wait.For === 'volume-move') return moveWait(view, task, nowMs)
  if (wait.For !== 'volume') return wait
  const writer = view.get('task', wait.TaskID ?? '')
  const { For, Data, Until } = wait
  if (writer && mayRun(writer)) return { For, ...(Data && { Data }), ...otherWriter(view, task, writer, nowMs) }
  // A command has to wait as long for a writer that its caller may not see.
  return { For, ...(Until && parseTime(Until) > nowMs && { Until }) }
}

function moveWait(view: StoreView, task: Task, nowMs: number): TaskWait {
  const names = dataMounts(task).map(({ name }) => name)
  const own = view.volumesOfSlot(task.serviceName, task.slot).find(({ move }) => move)
  // A slot that only reads the volume has no claim on it.
  const volume = own ?? view.movingVolumes().find(({ move, spec }) => move && names.includes(spec.Name))
  const [holder] = volume ? moveHolders(view, volume) : []
  return { For: 'volume-move', ...otherTask(view, task, holder), ...(holder && latestEnd(holder, nowMs)) }
}

function leaderWait(view: StoreView, task: Task, nowMs: number): TaskWait | undefined {
  const delayEndMs = startsAtMs(view.get('service', task.serviceId), task)
  if (delayEndMs > nowMs && !isFromTheFuture(parseTime(task.meta.createdAt), nowMs))
    return { For: 'restart-delay', Until: formatTime(delayEndMs) }
  // The turn comes only when the node has prepared the task.
  if (isBeforeTurn(task)) return task.status.state === 'ready' || !task.nodeId ? { For: 'turn' } : undefined
  const wait = predecessorWait({ nowMs, node: (id) => view.get('node', id) }, slotTasks(view, task), task)
  if (!wait) return gapWait(view, task)
  const last = wait.tasks.reduce((a, b) => (killAtMs(b) > killAtMs(a) ? b : a))
  const { id: TaskID, nodeId, status } = last
  const isWorker = status.state === 'running' && status.listeningPorts?.length === 0
  // The leader's own limit is later, and matters only if the kill does not end the task.
  const killMs = wait.kind === 'stopping' && killAtMs(last) > nowMs ? killAtMs(last) : Infinity
  const end = wait.untilMs === undefined ? {} : { Until: formatTime(Math.min(killMs, wait.untilMs)) }
  if (wait.kind === 'stopping') return { For: 'stop', TaskID, ...(isWorker && { IsWorker: true }), ...end }
  return { For: PREDECESSOR_WAITS[wait.kind], TaskID, Node: nodeName(view, nodeId), ...end }
}

function gapWait(view: StoreView, task: Task): TaskWait | undefined {
  if (stopsServers(task) && !isPreparedStep(task)) return undefined
  const gap = new ServerGap(view)
  const other = gap.stepFor(task) ?? gap.holderOf(task)
  if (!other) return undefined
  return { For: 'services', Services: [{ Name: other.serviceName, Until: other.serverStep ? 'completed' : 'stopped' }] }
}

function nodeWait(view: StoreView, task: Task, nowMs: number): TaskWait | undefined {
  const { state, cause, wait } = task.status
  const node = view.get('node', task.nodeId)
  const Node = nodeName(view, task.nodeId)
  if (node?.status.state !== 'ready' || state === 'assigned' || state === 'accepted') return { For: 'worker', Node }
  if (node.description.EngineOutage) return { For: 'engine', Node }
  if (cause?.OtherServer?.IsAwaited) {
    const { IsAwaited: _awaited, ...other } = cause.OtherServer
    return { For: 'database-server', ...other }
  }
  // From the state `accepted` on, only the worker writes the status.
  if (wait) return withDetails(view, task, wait as WorkerWait, nowMs)
  const For = impliedWait(task)
  if (!For) return task.desiredState === 'ready' ? undefined : { For: 'worker', Node }
  return withDetails(view, task, { For }, nowMs)
}

function withDetails(view: StoreView, task: Task, { TaskID = '', ...wait }: WorkerWait, nowMs: number): TaskWait {
  const Node = nodeName(view, task.nodeId)
  switch (wait.For) {
    case 'writer': {
      const writer = view.get('task', TaskID)
      return { ...wait, ...(writer && otherWriter(view, task, writer, nowMs)) }
    }
    case 'disk':
      return { ...wait, Node, Volume: `${nodeReference(view, task.nodeId)}/${wait.Data}` }
    case 'owner':
      return { ...wait, ...otherTask(view, task, view.get('task', task.joinedTaskId ?? '')) }
    case 'image':
      return { ...wait, Node, Image: (task.spec.ContainerSpec?.Image ?? '').replace(/(?<=.)@sha256:.*/, '') }
    case 'listener': {
      const closed = closedPorts(task.publicPorts, task.status)
      const missing = (task.awaitedPorts ?? []).filter((port) => !task.status.listeningPorts?.includes(port))
      return { ...wait, Ports: closed.length > 0 ? closed : missing }
    }
    case 'hook':
    case 'health-check':
      return wait
    case 'leader':
    case 'engine':
    case 'secrets':
    case 'networks':
    case 'volume-data':
    case 'container':
      return { ...wait, Node }
  }
}
