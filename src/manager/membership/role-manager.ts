// The role manager gives each node the role in its spec. To promote a node, it only changes the node's record; the node then renews its
// certificate and joins the consensus group itself. To demote a node, it first removes the node from the consensus group, which works only
// if the remaining managers have a quorum.

import type { Node } from '../../api/objects.ts'
import { errorCode } from '../../lib/errors.ts'
import { sleep } from '../../lib/time/clock.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { updateNode } from '../store/node-writer.ts'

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

type RoleManagerOptions = Omit<LoopOptions, 'random'> & { readonly consensus: Consensus }

export class RoleManager {
  readonly #options: RoleManagerOptions

  constructor(options: RoleManagerOptions) {
    this.#options = options
  }

  /**
   * Removes members of the consensus group whose nodes were removed, and changes the roles of nodes. Handles one node at a time, because
   * each step changes the quorum.
   */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { view, subscribe, consensus, clock } = this.#options
    let wake: () => void = () => {}
    let changed = true
    const unsubscribe = subscribe((events) => {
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
        if (!(await this.#removeStaleMembers())) {
          changed = true
          await sleep(clock, RETRY_MS, signal)
        }
        for (const node of view.managers()) {
          if (signal.aborted) return
          const step = nextRoleStep(node, consensus.ownRaftId)
          if (step.kind !== 'none' && !(await this.#settle(node, step))) {
            changed = true
            await sleep(clock, RETRY_MS, signal)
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
  async #removeStaleMembers(): Promise<boolean> {
    const { view, consensus, log } = this.#options
    for (const { raftId, nodeId } of consensus.members()) {
      const node = view.get('node', nodeId)
      if (raftId === consensus.ownRaftId || node?.manager || node?.role === 'manager') continue
      try {
        await consensus.remove(raftId)
        log.info({ nodeId, raftId }, 'removed a member that is no manager from the consensus group')
      } catch (error) {
        log.warn(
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
    const { view, proposer, consensus, log } = this.#options
    try {
      switch (step.kind) {
        case 'promote':
          await updateNode(view, proposer, node.id, (current) => ({ ...current, role: 'manager' }))
          return true
        case 'demote':
          await updateNode(view, proposer, node.id, (current) =>
            current.spec.Role === 'worker' && !current.manager ? { ...current, role: 'worker' } : undefined,
          )
          return true
        case 'leave-consensus':
          await consensus.remove(step.raftId)
          await updateNode(view, proposer, node.id, (current) =>
            current.manager?.raftId === step.raftId ? { ...current, manager: undefined, role: 'worker' } : undefined,
          )
          return true
        case 'hand-over':
          await consensus.transferLeadership()
          return true
      }
    } catch (error) {
      log.warn(
        { nodeId: node.id, step: step.kind, code: errorCode(error) },
        'could not change the role of a node, will try again',
      )
      return false
    }
  }
}
