// The two exceptions to the rule that a task waits for a stopping one which writes to the same data. The scheduler and the worker both
// apply them.

import { posix } from 'node:path'
import { databaseRole } from '../database/role.ts'
import { overlaps } from '../mounts/bind-sources.ts'
import { writtenData } from '../mounts/written-places.ts'
import type { Task } from '../objects.ts'
import { copySettings } from '../volumes/labels.ts'
import type { AssignedTask } from '../worker-task.ts'

/** Whether the task's slot has already run beside the other task, so that a wait would no longer keep them apart. */
export function hasRunBeside(task: Task, other: Task): boolean {
  return task.besideTaskIds?.includes(other.id) === true
}

/**
 * Whether the task may start although the stopping one still writes to `place`.
 * @param stopping must have its `sharedPlaces`, which a task from the store lacks
 * @param place one of the stopping task's, as `writtenData` names it
 */
export function mayWriteBeside(task: Task, stopping: AssignedTask, place: string): boolean {
  const isExcepted =
    stopping.serviceId === task.serviceId ? hasRunBeside(task, stopping) : stopping.sharedPlaces?.includes(place)
  if (!isExcepted || isSoleWriter(task, place) || isSoleWriter(stopping, place)) return false
  const directory = serverDirectory(task)
  return directory === undefined || directory !== serverDirectory(stopping)
}

function isSoleWriter(task: Task, place: string): boolean {
  return writtenData(task).some(
    ({ mount, place: own }) =>
      overlaps(own, place) &&
      (task.soleWriterOf?.includes(own) ||
        copySettings({ ...task.serviceLabels, ...mount.VolumeOptions?.Labels }).hasOneWriter),
  )
}

/** The spec does not show every server. The worker finds the others by their containers (worker/tasks/server-watch.ts). */
function serverDirectory(task: Task): string | undefined {
  const server = databaseRole(task.spec.ContainerSpec, task.serviceLabels)?.place
  const data = server && writtenData(task).find(({ mount }) => mount === server.mount)
  return data && posix.join(data.place, server.path)
}
