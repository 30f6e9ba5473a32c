// The state of the task whose network namespace another task has joined, as far as it decides the joiner's next step.

import type { Task, TaskStatus } from '../../api/objects.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { isTerminal } from '../../api/spec.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import type { ObservedContainer } from '../executor.ts'

/** A joiner starts only while its owner is `ready`, stops when it is `stopping` or `restarting`, and never starts once it has `ended`. */
export type OwnerState = 'not-ready' | 'ready' | 'stopping' | 'restarting' | 'ended'

export interface Owner {
  readonly container: ObservedContainer | 'absent' | 'unknown'
  readonly status: TaskStatus
  /** true if the container has got its stop signal, or gets it as soon as its joiners have stopped */
  readonly isStopping: boolean
  /** true if the container has ended or is about to, and its worker may start it again */
  readonly isRestarting?: boolean
}

/** @param owner undefined if the worker no longer knows that task */
export function ownerState(joiner: Task, owner: Owner | undefined): OwnerState {
  if (!owner) return 'ended'
  const { container, status, isStopping } = owner
  if (container === 'unknown') return 'not-ready'
  if (owner.isRestarting) return 'restarting'
  if (container === 'absent' || container.state === 'exited') return 'ended'
  if (container.state === 'created') return isTerminal(status.state) ? 'ended' : 'not-ready'
  if (isStopping) return 'stopping'
  return awaitsHealth(joiner, container) ? 'not-ready' : 'ready'
}

/**
 * Unlike other dependencies, that on the owner's health holds for every task: each new task of a VPN client must have set up its tunnel
 * before a joiner sends anything.
 */
function awaitsHealth({ serviceLabels }: Task, { health }: ObservedContainer): boolean {
  if (health === 'none' || health === 'healthy') return false
  const owner = networkOwnerName(serviceLabels)
  return dependenciesOf(serviceLabels).some(
    ({ service, condition, isOptional }) =>
      service === owner && condition === 'healthy' && !(isOptional && health === 'unhealthy'),
  )
}
