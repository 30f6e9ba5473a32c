// A stack whose services have `pre_start` steps. A step's task runs until the test ends it.

import type { PreStartJson } from '../../../src/api/hooks/pre-start.ts'
import type { Release, Service, Task } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { type ReleasedStack, shopService } from './released-stack.ts'

export const MIGRATE: PreStartJson = { command: ['migrate'] }

export function stepped(name: string, image: string, over: ServiceSpec = {}, steps = [MIGRATE]): ServiceSpec {
  const Labels = { 'io.swarmctl.pre-start': JSON.stringify(steps), ...over.Labels }
  return shopService(name, image, { ...over, Labels })
}

export function stepJobs({ cluster }: ReleasedStack): readonly Service[] {
  return cluster.store.list('service').filter(({ preStartOf }) => preStartOf)
}

/** All tasks of steps that were ever created. */
export function stepRuns({ cluster }: ReleasedStack): readonly Task[] {
  return cluster.events.flatMap(({ old, new: next }) => (!old && next?.kind === 'task' && next.standsFor ? [next] : []))
}

export async function runningStep({ cluster }: ReleasedStack): Promise<Task> {
  const find = (): Task | undefined =>
    cluster.store.list('task').find((task) => task.standsFor && task.status.state === 'running')
  await cluster.until(() => find() !== undefined, 'a step that runs')
  return find()!
}

/** Lets the next step that runs succeed. */
export async function finishStep(shop: ReleasedStack): Promise<Task> {
  const task = await runningStep(shop)
  await shop.cluster.write([{ kind: 'task-status', taskId: task.id, status: { ...task.status, state: 'complete' } }])
  return task
}

/** Deploys a release with one step, which succeeds. */
export async function deployStepped(
  shop: ReleasedStack,
  specs: readonly ServiceSpec[],
): Promise<{ readonly task: Task; readonly release: Release }> {
  const { release } = await shop.submit(specs)
  const task = await finishStep(shop)
  return { task, release: await shop.endOf(release) }
}

/** What the newest release says about the service, after a while. */
export async function reasonOf(shop: ReleasedStack, name: string): Promise<string | undefined> {
  await shop.pass(10_000)
  return shop.history.at(-1)?.steps.find(({ service }) => service === name)?.reason
}
