// No task's database server starts beside another one on its data. The check does not ask the product what a server is.

import type { Task } from '../../../src/api/objects.ts'
import type { ContainerSpec } from '../../../src/api/spec.ts'
import type { SimulatedEngine } from '../machine/simulated-engine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** Call this just before the task's program starts. */
export function checkOneServer(engine: SimulatedEngine, task: Task): void {
  const data = dataOf(task.spec.ContainerSpec)
  if (data === undefined) return
  const running = engine.containers().filter(({ state }) => state === 'running')
  const others = [
    ...running.map(({ containerId }) => engine.taskAt(containerId)?.spec.ContainerSpec),
    ...engine.runByHand.values(),
  ]
  if (others.some((other) => dataOf(other) === data))
    throw new ClusterViolation(
      'one database server at a time',
      `task ${task.id} starts beside another server on ${data}`,
    )
}

/** undefined unless the container is a database server. The product does not know `keeper`, so its services have the label. */
export function dataOf(spec: ContainerSpec | undefined): string | undefined {
  return ['postgres', 'keeper'].includes(spec?.Args?.[0] ?? '') ? spec?.Mounts?.[0]?.Source : undefined
}
