// The role manager gives each node the role in its spec. To promote a node, it only changes the node's record; the node then renews its
// certificate and joins the consensus group itself. To demote a node, it first removes the node from the consensus group, which works only
// if the remaining managers have a quorum.

import type { Node } from '../../api/objects.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { updateNode } from '../store/node-writer.ts'
import type { Proposer, StoreEvent, StoreView } from '../store/types.ts'

const RETRY_MS = 1000

export interface Consensus {
  /** Removes the member, and resolves when the removal is committed. Also succeeds if there is no such member. */
  remove(raftId: string): Promise<void>
  transferLeadership(): Promise<void>
  readonly ownRaftId: string
  /** all members of the consensus group: voters and learners */
  members(): readonly { readonly raftId: string; readonly nodeId: string }[]
}

export type RoleStep =
  | { readonly kind: 'none' }
  | { readonly kind: 'promote' }
  | { readonly kind: 'leave-consensus'; readonly raftId: string }
  | { readonly kind: 'hand-over' }
  | { readonly kind: 'demote' }

/** Returns the next step towards the role in the node's spec. Pure. */
function nextRoleStep(node: Node, ownRaftId: string): RoleStep {
  const requested = node.spec.Role ?? 'worker'
  if (requested === 'manager') return node.role === 'manager' ? { kind: 'none' } : { kind: 'promote' }
  if (node.manager?.raftId === ownRaftId) return { kind: 'hand-over' }
  if (node.manager) return { kind: 'leave-consensus', raftId: node.manager.raftId }
  return node.role === 'worker' ? { kind: 'none' } : { kind: 'demote' }
}

export class RoleManager {
  readonly #view: StoreView
  readonly #proposer: Proposer
  readonly #consensus: Consensus
  readonly #subscribe: (listener: (events: readonly StoreEvent[]) => void) => () => void
  readonly #clock: Clock
  readonly #log: Log

  constructor(options: {
    readonly view: StoreView
    readonly subscribe: (listener: (events: readonly StoreEvent[]) => void) => () => void
    readonly proposer: Proposer
    readonly consensus: Consensus
    readonly clock: Clock
    readonly log: Log
  }) {
    this.#view = options.view
    this.#subscribe = options.subscribe
    this.#proposer = options.proposer
    this.#consensus = options.consensus
    this.#clock = options.clock
    this.#log = options.log
  }

  /**
   * Removes members of the consensus group whose nodes were removed, and changes the roles of nodes. Handles one node at a time, because
   * each step changes the quorum.
   */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    let wake: () => void = () => {}
    let changed = true
    const unsubscribe = this.#subscribe((events) => {
      if (!events.some((event) => event.objectKind === 'node')) return
      changed = true
      wake()
    })
    signal.addEventListener('abort', () => wake(), { once: true })
    try {
      while (!signal.aborted) {
        if (!changed) {
          await new Promise<void>((resolve) => {
            wake = resolve
          })
          continue
        }
        changed = false
        if (!(await this.#removeStrangers())) {
          changed = true
          await sleep(this.#clock, RETRY_MS, signal)
        }
        for (const node of this.#view.managers()) {
          if (signal.aborted) return
          const step = nextRoleStep(node, this.#consensus.ownRaftId)
          if (step.kind !== 'none' && !(await this.#settle(node, step))) {
            changed = true
            await sleep(this.#clock, RETRY_MS, signal)
          }
        }
      }
    } finally {
      unsubscribe()
    }
  }

  /**
   * Removes members whose node no longer exists or is not a manager. Such members remain if a node is removed or demoted while it joins the
   * consensus group.
   * @returns false if another attempt is necessary
   */
  async #removeStrangers(): Promise<boolean> {
    const { ownRaftId } = this.#consensus
    for (const { raftId, nodeId } of this.#consensus.members()) {
      const node = this.#view.get('node', nodeId)
      if (raftId === ownRaftId || node?.manager || node?.role === 'manager') continue
      try {
        await this.#consensus.remove(raftId)
        this.#log.info({ nodeId, raftId }, 'removed a member that is no manager from the consensus group')
      } catch (error) {
        this.#log.warn(
          { nodeId, raftId, code: errorCode(error) },
          'could not remove a member from the consensus group, will try again',
        )
        return false
      }
    }
    return true
  }

  /**
   * Takes the node's next step towards its role.
   * @returns false if another attempt is necessary
   */
  async #settle(node: Node, step: Exclude<RoleStep, { kind: 'none' }>): Promise<boolean> {
    try {
      switch (step.kind) {
        case 'promote':
          await updateNode(this.#view, this.#proposer, node.id, (current) => ({ ...current, role: 'manager' }))
          return true
        case 'demote':
          await updateNode(this.#view, this.#proposer, node.id, (current) =>
            current.spec.Role === 'worker' && !current.manager ? { ...current, role: 'worker' } : undefined,
          )
          return true
        case 'leave-consensus':
          await this.#consensus.remove(step.raftId)
          await updateNode(this.#view, this.#proposer, node.id, (current) =>
            current.manager?.raftId === step.raftId ? { ...current, manager: undefined, role: 'worker' } : undefined,
          )
          return true
        case 'hand-over':
          await this.#consensus.transferLeadership()
          return true
      }
    } catch (error) {
      this.#log.warn(
        { nodeId: node.id, step: step.kind, code: errorCode(error) },
        'could not change the role of a node, will try again',
      )
      return false
    }
  }
}
