// Decides whether a new task continues the log of its slot, as `compose logs` shows it. It does wherever Compose would keep the container:
// after a crash, a stop, a restart or a move. The task stores the result, because the store soon forgets the tasks before it.

import type { Service, Task } from '../../api/objects.ts'
import { recreationsOf } from '../../api/services/forced-update.ts'
import type { TaskSpec } from '../../api/spec.ts'
import { packedTargetOf } from '../../api/stacks/project-files.ts'
import { logVersionOf } from '../../api/tasks/log-version.ts'
import { differenceOf } from '../tasks/task-dirty.ts'

/**
 * @param service with the version that the new task gets
 * @param before the task that it follows, or from which a new slot takes its version
 */
export function continuedLog(service: Service, { slot }: Task, before: Task | undefined): Pick<Task, 'logVersion'> {
  if (before?.slot !== slot || !isSameContainer(service, before)) return {}
  const logVersion = logVersionOf(before)
  return logVersion === service.specVersion ? {} : { logVersion }
}

function isSameContainer(service: Service, task: Task): boolean {
  if (service.specVersion === task.specVersion) return true
  const spec = { ...service.spec, TaskTemplate: lasting(service.spec.TaskTemplate ?? {}) }
  return differenceOf({ ...service, spec }, { ...task, spec: lasting(task.spec) }) !== 'other'
}

/** Leaves out restarts, and the content of secrets and mounted files: under Compose, a container sees their edits. */
function lasting(spec: TaskSpec): TaskSpec {
  const paths = (spec.ContainerSpec?.Secrets ?? []).map((one) => packedTargetOf(one)?.path ?? one.File?.Name ?? '')
  const Secrets = [...new Set(paths)].sort().map((SecretName) => ({ SecretName }))
  return { ...spec, ForceUpdate: recreationsOf(spec), ContainerSpec: { ...spec.ContainerSpec, Secrets } }
}
