// `swarmctl why` for a node: why it gets no (more) tasks, what it lacks, which waiting tasks it cannot take, and which
// tasks were last placed on it or left it.

import { OLDEST_VERSION } from '../../../api/cluster/oldest-version.ts'
import { pressureText } from '../../../api/nodes/disk-pressure.ts'
import { isAttachment } from '../../../api/object-facts.ts'
import type { Node, Task } from '../../../api/objects.ts'
import { runsNothing } from '../../../api/observe/engine-outage.ts'
import type { WhyEventJson, WhyJson } from '../../../api/observe/why.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { newestEvents, newestTasks, taskEvents, type WhyOptions } from '../../diagnosis/why-history.ts'
import { nodeInfoOf } from '../../placement/cluster-map.ts'
import { encryptionWaitTexts } from '../../placement/encryption-wait.ts'
import { refusalOf } from '../../placement/filters.ts'
import { MAX_FAILURES, type NodeInfo } from '../../placement/node-info.ts'
import { memoryShortage } from '../../problems/node-faults.ts'
import { pathProblems } from '../../problems/paths.ts'
import { storedObject, wholeView } from '../../rbac/scoped-view.ts'
import type { StoreView } from '../../store/types.ts'
import { isSpared } from '../../tasks/missing-node.ts'
import { isRefused } from '../../tasks/refused-node.ts'
import { awaitsNode, hasEnded, isRunning } from '../../tasks/slots.ts'
import { strandedLines } from '../../volumes/advice/problems.ts'
import { filtersWithVolumes } from '../../volumes/placement/volume-filter.ts'
import { nodeReference } from '../../volumes/records/volume-texts.ts'

const MAX_SERVICES = 8

export function whyNode(view: StoreView, node: Node, { nowMs, limit }: WhyOptions): WhyJson {
  const tasks = view.tasksOfNode(node.id).filter((task) => !isAttachment(task))
  const info = nodeInfoOf(storedObject(view, node), wholeView(view))
  const events = newestTasks(tasks, limit).flatMap((task) => taskEvents(view, task))
  return {
    Kind: 'node',
    ID: node.id,
    Name: node.description.Hostname || node.id,
    Now: nowText(node, tasks),
    Because: [
      ...availability(node, tasks),
      ...afterLoss(view, node, nowMs),
      ...(node.description.EngineProblem ? [`its Docker Engine fails: ${node.description.EngineProblem}`] : []),
      ...encryptionWaitTexts(node),
      ...diskPressure(node),
      ...[memoryShortage(view, node, nowMs) ?? []].flat().map(({ Cause }) => `it is out of memory: ${Cause}`),
      ...(node.description.BackupProblem ? [noBackup(node.description.BackupProblem)] : []),
      ...(node.dataPath?.problems ?? []).map(({ message }) => message),
      ...brokenTunnels(view, info, nowMs),
      ...volumes(view, node),
      ...waitingFor(view, info),
      ...failurePenalties(view, info, tasks, nowMs),
      ...resources(info),
    ],
    Waits: [],
    History: newestEvents([...nodeEvents(node), ...events], limit),
  }
}

function nowText(node: Node, tasks: readonly Task[]): string {
  const { state, message } = node.status
  const running = tasks.filter(isRunning).length
  const Availability = node.spec.Availability ?? 'active'
  return `${state}${message ? ` (${message})` : ''}, availability ${Availability}, ${countText(running, 'task')} running`
}

function availability(node: Node, tasks: readonly Task[]): readonly string[] {
  const { state } = node.status
  const lines: string[] = []
  if (isRefused(node)) {
    const remedy = `upgrade its swarmd to ${OLDEST_VERSION} or later`
    lines.push(`it is refused, but its containers keep running, so its tasks with data get no successor: ${remedy}`)
  } else if (state === 'down') {
    const since = node.downSince ? ` since ${node.downSince}` : ''
    const what = runsNothing(node.description) ? 'runs no containers' : 'sends no heartbeats'
    lines.push(`it ${what}${since}: its tasks are replaced elsewhere, and it gets no new ones`)
  } else if (isSpared(node)) {
    lines.push(
      'it is one of many nodes that do not answer: it keeps its tasks for some minutes or until a drain, and gets no new ones',
    )
  } else if (state !== 'ready') {
    lines.push(`its state is ${state}: it has not connected since the last election, and gets no tasks until it does`)
  }
  if (node.spec.Availability === 'pause') lines.push('it was paused: it keeps its tasks and gets no new ones')
  if (node.spec.Availability === 'drain') {
    const left = tasks.filter((task) => !hasEnded(task) && task.status.state !== 'new').length
    lines.push(
      `it was drained: its tasks move elsewhere${left > 0 ? ` (${left} have not ended yet)` : ''}, and it gets none`,
    )
  }
  return lines
}

/** The data comes before the removal, which `node rm` refuses until then. A node whose engine fails is still there, and stays. */
function afterLoss(view: StoreView, node: Node, nowMs: number): readonly string[] {
  if (node.status.state !== 'down') return []
  const stranded = strandedLines(view, node.id, nowMs)
  const data = [
    ...stranded.slice(0, MAX_SERVICES),
    ...(stranded.length > MAX_SERVICES ? ['more volumes are out of reach'] : []),
  ]
  if (runsNothing(node.description)) return data
  const run = (verb: string): string => `\`swarmctl node ${verb} ${nodeReference(view, node.id)}\``
  const steps = node.spec.Role === 'manager' ? `${run('demote')} and then ${run('rm')} remove` : `${run('rm')} removes`
  if (isRefused(node)) return [...data, `to give it up instead, stop its containers; after that, ${steps} it`]
  return [
    ...data,
    data.length > 0
      ? `if it is gone for good, bring its volumes back first; after that, ${steps} it`
      : `if it comes back, nothing is needed; if it is gone for good, ${steps} it`,
  ]
}

/** The broken tunnels that end at this node, also those that `status` lists under the node at their other end. */
function brokenTunnels(view: StoreView, { node, cutPeers }: NodeInfo, nowMs: number): readonly string[] {
  const lines = pathProblems(view, nowMs)
    .filter(({ Kind, Object: { ID }, Peers = [] }) => Kind === 'path-broken' && [ID, ...Peers].includes(node.id))
    .map(({ Summary, Cause }) => `${Summary}: ${Cause}`)
  return lines.length > 0 && cutPeers > 0
    ? [...lines, 'nodes with fewer broken tunnels get new tasks before it']
    : lines
}

function volumes(view: StoreView, { id, description: { VolumeProblem } }: Node): readonly string[] {
  const open = view.volumesOfNode(id).filter(({ move, problem }) => move || problem)
  return [
    ...(VolumeProblem ? [`it cannot copy or move volumes: ${VolumeProblem}`] : []),
    ...open
      .slice(0, MAX_SERVICES)
      .map(({ spec, problem }) => `volume ${spec.Name}: ${problem?.message ?? 'it is moving away'}`),
  ]
}

function noBackup(reason: string): string {
  return `as a manager it should have written a backup of the swarm, and has not: ${reason}`
}

function diskPressure({ description: { DiskPressure = [] } }: Node): readonly string[] {
  return DiskPressure.flatMap((disk) => [
    `${pressureText(disk)}: it keeps its tasks, may restart and update them, and gets no others`,
    ...(disk.RefusesWrites
      ? ['as a manager it refuses requests that make the store grow, and leads only if no other manager can']
      : []),
  ])
}

/** For each service with tasks that wait for a node: a line that says whether this node fits them, and if not, why. */
function waitingFor(view: StoreView, info: NodeInfo): readonly string[] {
  const waiting = view.list('task').filter((task) => awaitsNode(task) && (!task.nodeId || task.nodeId === info.node.id))
  const lines = [...groupBy(waiting, (task) => task.serviceId)].slice(0, MAX_SERVICES + 1).map(([, group]) => {
    const [first] = group
    const what = `${countText(group.length, 'waiting task')} of service ${first!.serviceName}`
    const refusal = refusalOf(filtersWithVolumes(wholeView(view), storedObject(view, first!)), info)
    if (!refusal) return `it is suitable for ${what}`
    return `not chosen for ${what}: ${refusal.reason}${refusal.detail ? ` (${refusal.detail})` : ''}`
  })
  return lines.length > MAX_SERVICES ? [...lines.slice(0, MAX_SERVICES), 'and for more services'] : lines
}

function failurePenalties(view: StoreView, info: NodeInfo, tasks: readonly Task[], nowMs: number): readonly string[] {
  const services = new Set(tasks.filter((task) => task.slot > 0).map((task) => task.serviceId))
  return [...services].flatMap((serviceId) => {
    const service = view.get('service', serviceId)
    const failures = service ? info.recentFailures(serviceId, service.specVersion, nowMs) : 0
    if (failures < MAX_FAILURES) return []
    return [
      `chosen last for service ${service?.spec.Name}: its tasks failed here ${failures} times in the last 5 minutes`,
    ]
  })
}

function resources(info: NodeInfo): readonly string[] {
  const { NanoCPUs = 0, MemoryBytes = 0 } = info.node.description.Resources ?? {}
  const reserved = NanoCPUs !== info.freeNanoCpus || MemoryBytes !== info.freeMemoryBytes
  if (!reserved) return []
  const cpus = `${(info.freeNanoCpus / 1e9).toFixed(2)} of ${(NanoCPUs / 1e9).toFixed(2)} CPUs`
  const memory = `${Math.round(info.freeMemoryBytes / 2 ** 20)} of ${Math.round(MemoryBytes / 2 ** 20)} MiB`
  return [`not reserved: ${cpus}, ${memory}`]
}

function nodeEvents(node: Node): readonly WhyEventJson[] {
  const event = (Time: string, What: string): WhyEventJson => ({ Time, By: 'manager', Task: '', TaskID: '', What })
  return [
    event(node.meta.createdAt, 'joined the cluster'),
    ...(node.downSince
      ? [event(node.downSince, `went down${node.status.message ? `: ${node.status.message}` : ''}`)]
      : []),
  ]
}
