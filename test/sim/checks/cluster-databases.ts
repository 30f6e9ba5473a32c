// No task's database server starts beside another one on its data. The check does not ask the product what a server is.

import type { Task } from '../../../src/api/objects.ts'
import type { ContainerSpec } from '../../../src/api/spec.ts'
import type { SimulatedEngine } from '../machine/simulated-engine.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

/** Only steps that the server awaits have this script. */
export const AWAITED_SCRIPT = 'if test -e PG_VERSION; then postgres --single; fi'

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

/** A step that may start a server never runs beside a server on its data, whichever of them starts. Call this as `checkOneServer`. */
export function checkStepAlone(engine: SimulatedEngine, task: Task): void {
  const isPair = (step: Task, server: Task): boolean =>
    step.spec.ContainerSpec?.Args?.at(-1) === AWAITED_SCRIPT &&
    step.spec.ContainerSpec.Mounts?.[0]?.Source === dataOf(server.spec.ContainerSpec)
  const other = engine
    .containers()
    .flatMap(({ containerId, state }) => (state === 'running' && engine.taskAt(containerId)) || [])
    .find((one) => isPair(task, one) || isPair(one, task))
  if (other)
    throw new ClusterViolation('one database server at a time', `task ${task.id} starts beside task ${other.id}`)
}

/** undefined unless the container is a database server. The product does not know `keeper`, so its services have the label. */
export function dataOf(spec: ContainerSpec | undefined): string | undefined {
  return ['postgres', 'keeper'].includes(spec?.Args?.[0] ?? '') ? spec?.Mounts?.[0]?.Source : undefined
}
