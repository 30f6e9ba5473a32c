// The words for the wait before a service's names lead to the host outside the cluster. Releases and commands share them.

/** How long the wait lasts beyond the tasks' own time to stop, before it counts as a failure. The move still goes on. */
export const LAST_TASK_MS = 120_000

export interface LastTask {
  /** such as `db.1` */
  readonly name: string
  readonly node: string
  readonly isNodeDown: boolean
}

/** @param tasks those that may still run; undefined if there is none */
export function lastTaskText(host: string, tasks: readonly LastTask[]): string | undefined {
  const task = tasks.find(({ isNodeDown }) => isNodeDown) ?? tasks[0]
  if (!task) return undefined
  const wait = `the name leads to ${host} only after task ${task.name} on ${task.node} has ended`
  return task.isNodeDown
    ? `${wait}, and that node is down. If it is off for good, run \`swarmctl node rm ${task.node}\``
    : wait
}
