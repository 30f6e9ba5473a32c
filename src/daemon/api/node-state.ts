// This node's state in a cluster, and Docker's errors for a node that is not a manager.

import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { CodedError } from '../../lib/errors.ts'
import type { ManagerObservation } from '../../manager/render/render.ts'
import type { Proposer, StoreEvent, StoreView } from '../../manager/store/types.ts'

/** This machine's membership of a cluster. It may change at any time, so read it again for each request and after each `await`. */
export type ClusterState =
  | { readonly kind: 'inactive' }
  /** This machine is joining: it has a node id, but is not connected to the cluster yet. */
  | { readonly kind: 'pending'; readonly nodeId: string }
  | { readonly kind: 'locked' }
  /** `isDamaged`: the node's files or its Raft state cannot be read. Its containers run on, and the message names the remedies. */
  | { readonly kind: 'error'; readonly message: string; readonly isDamaged?: true }
  | {
      readonly kind: 'worker'
      readonly nodeId: string
      /** this node's advertised IP address */
      readonly nodeAddress: string
      readonly managers: readonly ManagerAddress[]
      /** set if this node is a manager that is still starting */
      readonly managerWaitsFor?: string | undefined
      /** whether this node is a member of the consensus group, and so may have the only copy of the cluster's state */
      readonly hasJoined?: boolean
    }
  | {
      readonly kind: 'manager'
      readonly nodeId: string
      readonly nodeAddress: string
      readonly isLeader: boolean
      /** undefined while no leader is known */
      readonly leader: ManagerAddress | undefined
      readonly view: StoreView
      readonly proposer: Proposer
      /** Calls the listener with all later store events, in order; returns a function that unsubscribes. */
      readonly subscribe: (listener: (events: readonly StoreEvent[]) => void) => () => void
      /** Whether this manager can reach the manager with this node id. Followers often do not know. */
      readonly reachability: (nodeId: string) => 'reachable' | 'unreachable' | 'unknown'
      /** an address of this node that its machine no longer has */
      readonly lostAddress?: string | undefined
    }

export type ManagerState = Extract<ClusterState, { kind: 'manager' }>

export const LOCKED =
  'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.'

/** @throws {CodedError} NOT_MANAGER, SWARM_LOCKED */
export function requireManager(state: ClusterState): ManagerState {
  switch (state.kind) {
    case 'manager':
      return state
    case 'locked':
      throw new CodedError('SWARM_LOCKED', LOCKED)
    case 'worker':
      if (state.managerWaitsFor)
        throw notManager(`It is still starting as one, and waits for ${state.managerWaitsFor}.`)
      throw notManager(
        "Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
      )
    case 'pending':
      throw notManager('Manager is being prepared or has trouble connecting to the cluster.')
    case 'inactive':
      throw notManager()
    case 'error':
      throw state.isDamaged ? new CodedError('NOT_MANAGER', state.message) : notManager(state.message)
  }
}

/** Whether the machine may create, restore or join a cluster: it is in no cluster, or its state is damaged. */
export function isFree(state: ClusterState): boolean {
  return state.kind === 'inactive' || (state.kind === 'error' && state.isDamaged === true)
}

export function notManager(
  advice = 'Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.',
): CodedError {
  return new CodedError('NOT_MANAGER', `This node is not a swarm manager. ${advice}`)
}

export function notInSwarm(): CodedError {
  return new CodedError('NOT_IN_SWARM', 'This node is not part of a swarm')
}

export function swarmExists(): CodedError {
  return new CodedError(
    'SWARM_EXISTS',
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  )
}

export function notLeader(): CodedError {
  return new CodedError('NOT_LEADER', 'this manager is not the leader')
}

export function noLeader(): CodedError {
  return new CodedError(
    'NO_LEADER',
    "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.",
    { retryable: true },
  )
}

/** The error for a request whose outcome is unknown: the last leader may have applied it, and now there is no leader to ask. */
export function unknownOutcome(): CodedError {
  const { message } = noLeader()
  return new CodedError(
    'PROPOSAL_UNKNOWN',
    `${message} It is unknown whether this request was applied or will be once there is a leader.`,
  )
}

/** The name of this node's state in /_ping and /info. */
export function localNodeState(state: ClusterState): 'inactive' | 'pending' | 'active' | 'error' | 'locked' {
  return state.kind === 'manager' || state.kind === 'worker' ? 'active' : state.kind
}

export function swarmHeader(state: ClusterState): string {
  const local = localNodeState(state)
  return local === 'active' ? `active/${state.kind}` : local
}

export function observationOf(state: ManagerState): ManagerObservation {
  return { leaderId: state.isLeader ? state.nodeId : state.leader?.nodeId, reachability: state.reachability }
}
