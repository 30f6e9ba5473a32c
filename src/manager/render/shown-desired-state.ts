// The desired state of a task as the API shows and filters it.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import type { TaskState } from '../../api/spec.ts'

/**
 * A successor that is prepared while the old task still serves is stored as `ready`, but shown as `running`, as in Docker's start-first.
 * Clients such as Terraform's provider take a service for converged when all its tasks with that desired state run. The old task cannot be
 * hidden instead, because Traefik routes by the same list.
 */
export function shownDesiredState(task: Task): TaskState {
  return task.desiredState === 'ready' && isBeforeTurn(task) ? 'running' : task.desiredState
}
