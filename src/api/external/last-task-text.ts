// The words for the wait before a service's names lead to the host outside the cluster. Releases and commands share them.

/** How long the wait lasts beyond the tasks' own time to stop, before it counts as a failure. The move still goes on. */
export const LAST_TASK_MS = 120_000

export interface LastTask {
  /** such as `db.1` */
  readonly name: string
  readonly node: string
  /** undefined unless the node is down */
  readonly downNode: DownNode | undefined
}

interface DownNode {
  /** the name or id that selects the node in a command */
  readonly reference: string
  readonly isManager: boolean
}

/** @param tasks those that may still run; undefined if there is none */
export function lastTaskText(host: string, tasks: readonly LastTask[]): string | undefined {
  const task = tasks.find(({ downNode }) => downNode) ?? tasks[0]
  if (!task) return undefined
  const wait = `the name leads to ${host} only after task ${task.name} on ${task.node} has ended`
  return task.downNode ? `${wait}, and that node is down. ${downNodeAdvice(task.downNode)}` : wait
}

/** Without `--force`, `node rm` refuses a node that has the service's volume. It always refuses a manager. */
export function downNodeAdvice({ reference, isManager }: DownNode): string {
  const demote = isManager ? `\`swarmctl node demote ${reference}\` and then ` : ''
  return `Start it again. If it stays off, give it up with its volumes: run ${demote}\`swarmctl node rm --force ${reference}\``
}
