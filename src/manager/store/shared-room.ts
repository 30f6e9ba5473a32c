// Checks whether a task fits on a node when it takes over the resources of its slot's previous task (`Task.sharesRoom`). The store's sums
// of reservations and its port claims cannot decide that, because they count each task separately. If no task shares resources, the results
// equal those of the sums and claims, so managers of an older version decide the same.

import { hostPortClaims } from '../../api/kinds/claims.ts'
import { occupiesNode } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { type Reserved, reservationOf } from './reservations.ts'

/** The resources that other tasks on the node have reserved and that `task` cannot use. */
export function reservedBeside(task: Task, tasksOfNode: readonly Task[]): Reserved {
  const slots = [...groupBy(neighbours(task, tasksOfNode), slotOf).values()]
  const total = (what: keyof Reserved): number =>
    slots.reduce((sum, slot) => {
      const needs = slot.map((one) => reservationOf(one)[what])
      return sum + (slot.some(({ sharesRoom }) => sharesRoom) ? Math.max(...needs) : needs.reduce((a, b) => a + b))
    }, 0)
  return { nanoCpus: total('nanoCpus'), memoryBytes: total('memoryBytes') }
}

/** Says which host-mode port of the task another task has; undefined if all are free. */
export function portInUse(task: Task, tasksOfNode: () => readonly Task[]): string | undefined {
  const wanted = hostPortClaims(task)
  if (wanted.length === 0) return undefined
  for (const other of neighbours(task, tasksOfNode())) {
    const taken = hostPortClaims(other).find(({ key }) => wanted.some((one) => one.key === key))
    if (taken) return `${taken.what} is already in use by task '${other.id}' (${other.id})`
  }
  return undefined
}

function neighbours(task: Task, tasksOfNode: readonly Task[]): readonly Task[] {
  return tasksOfNode.filter((other) => occupiesNode(other) && !(task.sharesRoom && slotOf(other) === slotOf(task)))
}

function slotOf({ serviceId, slot }: Task): string {
  return `${serviceId}/${slot}`
}
