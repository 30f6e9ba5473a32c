// Decides the next step of an upgrade, a rollback or a reboot. Pure. All that must outlast the client is in the cluster's label and on the
// host, so any run can continue at any step.

import type { Rollout } from '../../../../api/cluster/rollout.ts'
import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { compareNatural } from '../../../../lib/go-text/natural-order.ts'
import { nodeName } from '../hosts/node-logins.ts'
import { isReachable, isReady } from '../node-state.ts'
import { type ClusterState, nodeOf, servicesOnlyOn, servingTasks } from './cluster-state.ts'
import { majorityRisks, newFlaws, runningRebalances, unfinishedWork } from './flaws.ts'

export interface SeenHost {
  readonly kind: 'seen'
  readonly bootId: string
  /** whether the host still lacks the package, or should reboot */
  readonly needsChange: boolean
  /** `LocalNodeState` of its swarmd; '' if that does not answer */
  readonly membership: string
  /** the version of the installed swarmd; '' while `needsChange` */
  readonly version: string
  /** why the last installation has failed; '' if none has */
  readonly failure: string
}

export type HostState = SeenHost | { readonly kind: 'silent'; readonly why: string } | { readonly kind: 'installing' }

/** The nodes that this run can change. */
export interface Reach {
  readonly nodeIds: readonly string[]
  /** The node on which the client itself runs. Its reboot ends the client. */
  readonly ownNodeId?: string | undefined
}

/** What this run has done in the present turn. A later run repeats it without harm. */
export interface Attempts {
  readonly hasChanged?: true
  /** the services of which the managers have begun to move a replica off the node */
  readonly spreadIds?: readonly string[]
  readonly hasRefilled?: true
}

export interface Situation {
  readonly rollout: Rollout
  /** or why it cannot be read */
  readonly cluster: ClusterState | string
  /** the state of the node that `nextNodeId` names; undefined if it names none */
  readonly host: { readonly nodeId: string; readonly state: HostState } | undefined
  readonly attempts: Attempts
  /** --force: do not wait for jobs, updates and moves */
  readonly isForced: boolean
}

export type Step =
  /** `node`: the node has not come back yet. `cluster`: something else is not whole. */
  | { readonly kind: 'wait'; readonly on: 'node' | 'cluster'; readonly reasons: readonly string[] }
  | { readonly kind: 'begin'; readonly nodeId: string; readonly bootId: string }
  | { readonly kind: 'skip'; readonly nodeId: string }
  | { readonly kind: 'spread'; readonly nodeId: string; readonly serviceIds: readonly string[] }
  | { readonly kind: 'change'; readonly nodeId: string; readonly bootId: string }
  | { readonly kind: 'unlock' | 'refill' | 'done'; readonly nodeId: string }
  | { readonly kind: 'fail'; readonly nodeId: string; readonly why: string }
  | { readonly kind: 'end' }

/** Workers first, and the leader last. A manager that is out already costs no vote, so it precedes the other managers. */
export function inOrder(nodes: readonly NodeJson[], { nodeIds, ownNodeId }: Reach): readonly NodeJson[] {
  const rank = (node: NodeJson): number => {
    if (node.ID === ownNodeId) return 4
    if (!node.ManagerStatus) return 0
    return node.ManagerStatus.Leader ? 3 : isReachable(node) ? 2 : 1
  }
  return nodes
    .filter(({ ID }) => nodeIds.includes(ID))
    .sort((a, b) => rank(a) - rank(b) || compareNatural(nodeName(a), nodeName(b)))
}

export function nextNodeId(rollout: Rollout, cluster: ClusterState | string, reach: Reach): string | undefined {
  if (rollout.turn || typeof cluster === 'string') return rollout.turn?.nodeId
  return inOrder(cluster.nodes, reach).find(({ ID }) => !rollout.doneNodeIds.includes(ID))?.ID
}

export function nextStep(situation: Situation): Step {
  const { rollout, cluster, host, attempts } = situation
  if (!host) return typeof cluster === 'string' ? wait('cluster', [cluster]) : { kind: 'end' }
  const { nodeId, state } = host
  // The user has removed a node that did not come back.
  if (typeof cluster !== 'string' && !nodeOf(cluster, nodeId)) return { kind: 'skip', nodeId }
  if (state.kind === 'silent') return wait(rollout.turn ? 'node' : 'cluster', [state.why])
  if (state.kind === 'installing') return wait('cluster', ['the package is being installed'])
  if (rollout.turn && state.membership === 'locked') return { kind: 'unlock', nodeId }
  if (!rollout.turn && !state.needsChange) return { kind: 'skip', nodeId }
  const isReboot = rollout.kind === 'reboot'
  const isChanged = rollout.turn && (isReboot ? state.bootId !== rollout.turn.bootId : !state.needsChange)
  if (isChanged) return afterChange(situation, nodeId, state)
  if (!attempts.hasChanged) return beforeChange(situation, nodeId, state)
  return isReboot ? wait('node', ['the machine is shutting down']) : { kind: 'fail', nodeId, why: state.failure }
}

function beforeChange({ rollout, cluster, attempts, isForced }: Situation, nodeId: string, host: SeenHost): Step {
  if (typeof cluster === 'string') return wait('cluster', [cluster])
  const isReboot = rollout.kind === 'reboot'
  const reasons = [
    ...majorityRisks(cluster, nodeOf(cluster, nodeId)!),
    ...newFlaws(cluster, rollout),
    ...(isReboot ? runningRebalances(cluster) : []),
    ...(isReboot && !isForced ? unfinishedWork(cluster, nodeId, rollout) : []),
  ]
  if (reasons.length > 0) return wait('cluster', reasons)
  const { bootId } = host
  if (!rollout.turn) return { kind: 'begin', nodeId, bootId }
  const crowded = isReboot ? servicesOnlyOn(cluster, nodeId).filter((one) => servingTasks(cluster, one).length > 1) : []
  if (crowded.length > 0 && !attempts.spreadIds)
    return { kind: 'spread', nodeId, serviceIds: crowded.map(({ ID }) => ID) }
  const stuck = isForced ? [] : crowded.filter(({ ID }) => attempts.spreadIds?.includes(ID))
  if (stuck.length === 0) return { kind: 'change', nodeId, bootId }
  return wait(
    'cluster',
    stuck.map(({ Spec }) => `service ${Spec.Name} has no replica on another node`),
  )
}

function afterChange({ rollout, cluster, attempts }: Situation, nodeId: string, host: SeenHost): Step {
  if (host.membership !== 'active') return wait('node', [`its swarmd is ${host.membership || 'not answering'}`])
  if (typeof cluster === 'string') return wait('node', [cluster])
  const node = nodeOf(cluster, nodeId)!
  // A node that restarts its swarmd stays `Ready` meanwhile, so only its version shows that it has connected again.
  const reportsVersion = host.version === '' || node.Description?.SwarmdVersion === host.version
  const isBack = isReady(node) && (!node.ManagerStatus || isReachable(node)) && reportsVersion
  if (!isBack) return wait('node', ['it has not connected to the managers'])
  const isReboot = rollout.kind === 'reboot'
  const reasons = [...newFlaws(cluster, rollout), ...(isReboot ? runningRebalances(cluster) : [])]
  if (reasons.length > 0) return wait('cluster', reasons)
  const takesTasks = (node.Spec.Availability ?? 'active') === 'active'
  return { kind: isReboot && takesTasks && !attempts.hasRefilled ? 'refill' : 'done', nodeId }
}

function wait(on: 'node' | 'cluster', reasons: readonly string[]): Step {
  return { kind: 'wait', on, reasons }
}
