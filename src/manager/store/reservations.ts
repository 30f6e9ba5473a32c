// Sums up the CPUs and memory that tasks have reserved on each node. If two proposals at the same time assign tasks to the same free
// resources, `Store.apply` refuses the second proposal with the help of these sums.

import { hostPortClaims } from '../../api/kinds/claims.ts'
import { occupiesNode } from '../../api/object-facts.ts'
import type { Node, Task } from '../../api/objects.ts'
import { groupBy } from '../../lib/collections/group-by.ts'

export interface Reserved {
  readonly nanoCpus: number
  readonly memoryBytes: number
}

const NOTHING: Reserved = { nanoCpus: 0, memoryBytes: 0 }

/** Returns the resources that a task reserves: nothing before its assignment and after its end. */
export function reservationOf(task: Task): Reserved {
  const asked = task.spec.Resources?.Reservations
  if (!asked || !occupiesNode(task)) return NOTHING
  return { nanoCpus: asked.NanoCPUs ?? 0, memoryBytes: asked.MemoryBytes ?? 0 }
}

export class Reservations {
  readonly #byNode = new Map<string, Reserved>()

  of(nodeId: string): Reserved {
    return this.#byNode.get(nodeId) ?? NOTHING
  }

  add(task: Task): void {
    this.#shift(task, 1)
  }

  subtract(task: Task): void {
    this.#shift(task, -1)
  }

  /** Whether the node has room for `extra` in addition to what is already reserved. */
  fits(node: Node, extra: Reserved, reserved = this.of(node.id)): boolean {
    const total = node.description.Resources
    if (!total) return true
    return (
      (extra.nanoCpus === 0 || reserved.nanoCpus + extra.nanoCpus <= (total.NanoCPUs ?? 0)) &&
      (extra.memoryBytes === 0 || reserved.memoryBytes + extra.memoryBytes <= (total.MemoryBytes ?? 0))
    )
  }

  #shift(task: Task, sign: 1 | -1): void {
    const { nanoCpus, memoryBytes } = reservationOf(task)
    if (nanoCpus === 0 && memoryBytes === 0) return
    const before = this.of(task.nodeId)
    const after = {
      nanoCpus: before.nanoCpus + sign * nanoCpus,
      memoryBytes: before.memoryBytes + sign * memoryBytes,
    }
    if (after.nanoCpus === 0 && after.memoryBytes === 0) this.#byNode.delete(task.nodeId)
    else this.#byNode.set(task.nodeId, after)
  }
}

// Checks whether a task fits on a node when it takes over the resources of its slot's previous task (`Task.sharesRoom`). The store's sums
// of reservations and its port claims cannot decide that, because they count each task separately. If no task shares resources, the results
// equal those of the sums and claims, so stored log entries keep their results.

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
