// Says what keeps a cluster from being whole, and why a node must not stop now. Pure.

import type { Rollout } from '../../../../api/cluster/rollout.ts'
import { endsWithExit } from '../../../../api/convergence/exit-meaning.ts'
import type { ProblemKind } from '../../../../api/observe/problems.ts'
import type { NodeJson, ServiceJson } from '../../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../../api/spec.ts'
import { parseTime } from '../../../../lib/time/clock.ts'
import { nodeName } from '../hosts/node-logins.ts'
import { isReachable, isReady } from '../node-state.ts'
import { type ClusterState, isJob, nodeOf, servingTasks } from './cluster-state.ts'

export interface Flaw {
  readonly key: string
  /** how many replicas or copies are missing; 1 for other flaws */
  readonly size: number
  readonly text: string
  /** set if the flaw is that a node is away */
  readonly nodeId?: string
}

/** The problems of `swarmctl status` that a restart or a reboot can cause, and that the counts below do not show. */
const RELEVANT: ReadonlySet<ProblemKind> = new Set([
  'node-fault',
  'path-broken',
  'disk-full',
  'crash-loop',
  'route-failing',
  'volume',
  'volume-copy',
])

export function flawsOf(state: ClusterState): readonly Flaw[] {
  const problems = state.problems.filter(({ Kind }) => RELEVANT.has(Kind))
  return [
    ...state.nodes.flatMap(ofNode),
    ...state.services.flatMap((service) => ofReplicas(state, service)),
    ...ofCopies(state),
    ...problems.map(({ Key, Summary }) => ({ key: Key, size: 1, text: Summary })),
  ]
}

/** The present flaws, for `Rollout.tolerated`. A service in a crash loop may lack any replica at any moment. */
export function toleratedOf(state: ClusterState): Rollout['tolerated'] {
  const looping = state.services.filter(({ ID }) =>
    state.problems.some((problem) => problem.Kind === 'crash-loop' && problem.Object.ID === ID),
  )
  return Object.fromEntries([
    ...flawsOf(state).map(({ key, size }) => [key, size] as const),
    ...looping.map(({ ID, ServiceStatus }) => [replicasKey(ID), ServiceStatus?.DesiredTasks ?? 0] as const),
  ])
}

/** The flaws that are new or worse. */
export function newFlaws(state: ClusterState, { tolerated }: Rollout): readonly string[] {
  return flawsOf(state).flatMap(({ key, size, text }) => (size > (tolerated[key] ?? 0) ? [text] : []))
}

/**
 * Why the managers cannot do without this node. One or two managers always lose their majority for a moment, so they only have to be
 * complete.
 */
export function majorityRisks({ nodes }: ClusterState, node: NodeJson): readonly string[] {
  const managers = nodes.filter(({ ManagerStatus }) => ManagerStatus)
  const missing = managers.filter((manager) => !isReachable(manager))
  if (!isReachable(node) || missing.length === 0) return []
  if (managers.length - missing.length - 1 > managers.length / 2) return []
  const names = missing.map(nodeName).join(', ')
  return [`without ${nodeName(node)}, the managers would lose their majority: bring back or demote ${names}`]
}

/** The work that a reboot of this node would cut off. */
export function unfinishedWork(state: ClusterState, nodeId: string, { tolerated }: Rollout): readonly string[] {
  const onNode = state.tasks.filter(({ NodeID, Status }) => NodeID === nodeId && !isTerminal(Status.State))
  const jobs = state.services.filter(
    (service) => isJob(service) && onNode.some((task) => task.ServiceID === service.ID),
  )
  const updating = state.services.filter(
    ({ ID, UpdateStatus }) =>
      ['updating', 'rollback_started'].includes(UpdateStatus?.State ?? '') && !tolerated[replicasKey(ID)],
  )
  const moving = state.volumes.filter(({ NodeID, Move }) => Move && [NodeID, Move.NodeID].includes(nodeId))
  return [
    ...jobs.map(({ Spec }) => `job ${Spec.Name} runs there`),
    ...updating.map(({ Spec }) => `service ${Spec.Name} is being updated`),
    ...moving.map(({ Name, Transfer }) => `volume ${Name} is moving${Transfer ? ` (${Transfer.Percent}%)` : ''}`),
  ]
}

export function runningRebalances({ rebalances }: ClusterState): readonly string[] {
  return rebalances
    .filter(({ State }) => State === 'running')
    .map(({ Service, Done, Planned }) => `service ${Service} has moved ${Done} of ${Planned} tasks`)
}

function ofNode(node: NodeJson): readonly Flaw[] {
  const [nodeId, name] = [node.ID, nodeName(node)]
  const isCutOff = node.ManagerStatus !== undefined && !isReachable(node)
  return [
    ...(isReady(node)
      ? []
      : [{ key: `ready/${nodeId}`, size: 1, text: `node ${name} is ${node.Status?.State}`, nodeId }]),
    ...(isCutOff ? [{ key: `reachable/${nodeId}`, size: 1, text: `manager ${name} is unreachable`, nodeId }] : []),
  ]
}

function replicasKey(serviceId: string): string {
  return `replicas/${serviceId}`
}

function ofReplicas(state: ClusterState, service: ServiceJson): readonly Flaw[] {
  if (isJob(service)) return []
  const desired = service.ServiceStatus?.DesiredTasks ?? 0
  const running = servingTasks(state, service).length
  const size = desired - running - finishedSlots(state, service)
  const text = `service ${service.Spec.Name} runs ${running} of ${desired} replicas`
  return size > 0 ? [{ key: replicasKey(service.ID), size, text }] : []
}

/** One-shot work that has completed gets no further task, and lacks nothing. */
function finishedSlots({ tasks }: ClusterState, { ID, Spec }: ServiceJson): number {
  if (!endsWithExit(Spec.TaskTemplate)) return 0
  const own = tasks.filter(({ ServiceID, Slot }) => ServiceID === ID && Slot)
  const oldestFirst = own.toSorted((a, b) => parseTime(a.CreatedAt ?? '') - parseTime(b.CreatedAt ?? ''))
  const lastStates = new Map(oldestFirst.map(({ Slot, Status }) => [Slot, Status.State]))
  return [...lastStates.values()].filter((state) => state === 'complete').length
}

function ofCopies(state: ClusterState): readonly Flaw[] {
  return state.volumes.flatMap(({ ID, Name, Node, CopiesWanted, Copies, Slots, Problem }) => {
    if (CopiesWanted === 0 || Slots.length === 0) return []
    const usable = Copies.filter(({ NodeID }) => isReady(nodeOf(state, NodeID))).length
    const volume = `volume ${Name} on ${Node}`
    const missing = {
      key: `copies/${ID}`,
      size: CopiesWanted - usable,
      text: `${volume} has ${usable} of ${CopiesWanted} copies`,
    }
    const failed = { key: `copying/${ID}`, size: 1, text: `the last copy of ${volume} has failed` }
    return [...(missing.size > 0 ? [missing] : []), ...(Problem?.Action === 'copy' ? [failed] : [])]
  })
}
