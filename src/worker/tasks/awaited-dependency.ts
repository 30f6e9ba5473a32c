// Keeps the order of `depends_on` among the tasks that a node resumes. A task waits only for what this node is about to bring up: it cannot
// see other nodes, and a task that stays down would hold it back for good. Pure.

import type { Task } from '../../api/objects.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'

/** A task of this node that runs, or is going to. */
export interface Neighbour {
  readonly task: Task
  readonly progress: 'waiting' | 'started' | 'healthy'
  /** its container has ended or is unhealthy, and not because of the node */
  readonly hasFailed?: boolean
}

/** The name of a service for which the task must still wait. One that had to complete did so before the task first ran. */
export function awaitedDependency(task: Task, neighbours: readonly Neighbour[]): string | undefined {
  return dependenciesOf(task.serviceLabels).find(({ service, condition, isOptional }) => {
    const replicas = neighbours.filter((one) => one.task.serviceName === service)
    if (isOptional && replicas.some(({ hasFailed }) => hasFailed)) return false
    const isMet = replicas.some(({ progress }) => progress === 'healthy' || progress === condition)
    const isAwaited = condition !== 'completed' && replicas.length > 0 && !isMet
    return isAwaited && !leadsTo(service, task.serviceName, neighbours)
  })?.service
}

/** Labels that were added later can form a circle, in which no task would start. */
function leadsTo(from: string, to: string, neighbours: readonly Neighbour[]): boolean {
  const reached = new Set([from])
  for (const name of reached)
    for (const { task } of neighbours.filter((one) => one.task.serviceName === name))
      for (const { service } of dependenciesOf(task.serviceLabels)) reached.add(service)
  return reached.has(to)
}
