// Decides when the cluster stops waiting for a dependency with `required: false`.

import { hasFailedToStart } from '../../api/convergence/failed-start.ts'
import { hasExited } from '../../api/convergence/slot-task.ts'
import type { Service, Task } from '../../api/objects.ts'
import type { Dependency } from '../../api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { isToBeRepeated } from '../tasks/migrations.ts'
import { hasZeroReplicas } from '../tasks/service-settings.ts'
import { isLive } from '../tasks/slots.ts'
import { withoutTasksBeforeStop } from '../tasks/stopped-service.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'

/** Whether the dependency, whose condition does not hold, has failed or is not on its way. */
export function isGivenUp(view: StoreView, dependant: Service, { service: name, condition }: Dependency): boolean {
  const release = view.releasesOf(dependant.spec.Labels?.[STACK_LABEL] ?? '').at(-1)
  const step = release?.steps.find(({ service }) => service === name)
  const service = view.byName('service', name)
  // A step without a reason is about to create or start the service.
  if (release?.state === 'running' && step?.state === 'waiting' && step.reason === undefined) return false
  if (!service || service.stopped || service.hold || hasZeroReplicas(service.spec)) return true
  if (step?.state === 'failed' && service.releaseId === release?.id) return true
  const tasks = currentAttempts(view, service)
  const hasNoNode = tasks.some(
    (task) => isLive(task) && task.status.state === 'pending' && task.status.wait?.For === 'node',
  )
  return hasNoNode || hasFailedToStart(tasks) || (condition !== 'completed' && tasks.some(hasExited))
}

export function isFailingToStart(view: StoreView, name: string): boolean {
  const service = view.byName('service', name)
  return service !== undefined && hasFailedToStart(currentAttempts(view, service))
}

/** The tasks that show how the service's current spec fares. One that a release is about to start again shows nothing. */
function currentAttempts(view: StoreView, service: Service): readonly Task[] {
  const dirty = new DirtyTasks(service)
  return withoutTasksBeforeStop(service, view.tasksOfService(service.id)).filter(
    (task) =>
      task.leaving?.kind !== 'release' &&
      !dirty.has(task, view.get('node', task.nodeId)) &&
      !isToBeRepeated(view, service, task) &&
      (task.jobIteration === undefined || task.jobIteration === service.jobStatus?.iteration),
  )
}
