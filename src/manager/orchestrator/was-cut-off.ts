// Decides whether the leader's side was the one that was cut off, so that the spare of a single replica holds nothing that a client has
// written. Only then may the original get its place back from a spare that serves. Every doubt counts for the spare.

import type { Node, Task } from '../../api/objects.ts'
import { TIMES } from '../../api/times.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { isDown, isOlder, mayRun } from '../tasks/slots.ts'

export function wasCutOff(view: StoreView, spare: Task, { unknownSince = '', nodeId }: Task): boolean {
  const cutMs = parseTime(unknownSince)
  const nodes = view.list('node')
  const backMs = parseTime(view.get('node', nodeId)?.readySince ?? '')
  const wasSilent = (node: Node): boolean =>
    isDown(node) ? parseTime(node.downSince) > cutMs - TIMES.oneCutMs : (node.readySince ?? '') > unknownSince
  const silent = nodes.filter(wasSilent)
  if (2 * silent.length <= nodes.length || silent.some(({ id }) => id === spare.nodeId)) return false

  const awayIds = new Set(nodes.filter((node) => wasAway(node, cutMs, backMs)).map(({ id }) => id))
  const linked = linkedTasks(view, spare)
  const services = new Set(linked.map(({ serviceId }) => serviceId))
  // The spare of a linked service may be removed already, but its node remembers its clients.
  const reports = nodes.flatMap(({ dataPath }) => dataPath?.spares ?? [])
  if (reports.some(({ serviceId, hasClients }) => hasClients && services.has(serviceId))) return false
  const hasRunHere = (task: Task): boolean =>
    !awayIds.has(task.nodeId) &&
    (mayRun(task) || (task.status.container !== undefined && task.meta.updatedAt >= unknownSince))
  const isSpare = (task: Task): boolean =>
    task.slot > 0 &&
    view
      .tasksOfSlot(task.serviceId, task.slot)
      .some((one) => isOlder(one, task) && mayRun(one) && awayIds.has(one.nodeId))
  return linked.filter(hasRunHere).every((task) => isSpare(task) && !mayHaveUnseenClients(view, task))
}

/** Whether the node was silent for as long as the original's node, so that its tasks have never learnt of the spare. */
function wasAway(node: Node, cutMs: number, backMs: number): boolean {
  const { downSince, lastDownSince = '', readySince = '' } = node
  const isBackWithIt = parseTime(readySince) > backMs - TIMES.backAfterSilenceMs
  return (isDown(node) || isBackWithIt) && parseTime(downSince || lastDownSince) < cutMs + TIMES.defaultPeriodMs
}

/** The tasks of the spare's service, and all that share a network with it, also through others: those may pass their clients' writes on. */
function linkedTasks(view: StoreView, spare: Task): readonly Task[] {
  const ingressId = view.ingressNetwork()?.id
  const linksOf = ({ serviceId, joinedTaskId = '', attachments }: Task): readonly string[] =>
    [
      serviceId,
      view.get('task', joinedTaskId)?.serviceId ?? '',
      ...attachments.map(({ networkId }) => networkId),
    ].filter((id) => id !== '' && id !== ingressId)
  const links = new Set(linksOf(spare))
  const isLinked = (task: Task): boolean => linksOf(task).some((id) => links.has(id))
  for (let known = 0; known < links.size; ) {
    known = links.size
    for (const task of view.list('task')) if (isLinked(task)) for (const id of linksOf(task)) links.add(id)
  }
  return view.list('task').filter(isLinked)
}

/** A node counts only the clients that come through the ingress network. */
function mayHaveUnseenClients(view: StoreView, { serviceId, nodeId, attachments, endpoint }: Task): boolean {
  const hasHostPort = endpoint?.spec.Ports?.some(({ PublishMode }) => PublishMode === 'host')
  if (hasHostPort || attachments.some(({ isNodeLocal }) => isNodeLocal)) return true
  if (!attachments.some(({ networkId }) => networkId === view.ingressNetwork()?.id)) return false
  const { spares = [], problems = [] } = view.get('node', nodeId)?.dataPath ?? {}
  return problems.some(({ code }) => code === 'DATA_PLANE_DOWN') || !spares.some((one) => one.serviceId === serviceId)
}
