// Tells a node to keep the data of a database server in its image's `VOLUME` (api/mounts/database-volumes.ts).

import { databaseRole } from '../../api/database/role.ts'
import { LEVELS } from '../../api/feature-levels.ts'
import { databaseVolumesOf, isDatabaseVolume } from '../../api/mounts/database-volumes.ts'
import { imageVolumeMount } from '../../api/mounts/image-volumes.ts'
import type { Task } from '../../api/objects.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { AssignmentMarks } from '../../api/worker-task.ts'
import type { StoreView } from '../store/types.ts'
import { keepsDatabases } from '../tasks/database-volumes.ts'
import { isRunning, newest } from '../tasks/slots.ts'

/** It matters only until the task has its container, so a later change of the answer needs no new assignment. */
export function withDatabaseMark(view: StoreView, task: Task): Task & AssignmentMarks {
  const service = compareTaskStates(task.status.state, 'running') < 0 && view.get('service', task.serviceId)
  if (!service || !keepsDatabases(view, service)) return task
  const { olderLevel = Infinity } = view.get('node', task.nodeId) ?? {}
  if (olderLevel < LEVELS.imageDatabases) return forOlderNode(task)
  return { ...task, keepsDatabase: true, ...(hasRunElsewhere(view, task) && { hasRunElsewhere: true }) }
}

/** A container may have ended without a start, so only a report of the server counts. */
function hasRunElsewhere(view: StoreView, { id, serviceId, slot, nodeId }: Task): boolean {
  const wasPlaced = (one: Task): boolean => one.id !== id && one.nodeId !== '' && one.status.state !== 'rejected'
  const last = newest(view.tasksOfSlot(serviceId, slot).filter(wasPlaced))
  return last !== undefined && last.nodeId !== nodeId && (isRunning(last) || last.status.databaseTarget !== undefined)
}

/**
 * A node of 0.9.0 takes the marked mount for an ordinary one. In a stack it can do more, as for a project: it finds a `VOLUME` that no
 * manager knows yet, and takes the data of the last task along.
 */
function forOlderNode(task: Task): Task {
  const { serviceName, serviceLabels, spec } = task
  const { ContainerSpec: container = {} } = spec
  const stack = serviceLabels[STACK_LABEL] ?? ''
  const role = databaseRole(container, serviceLabels)
  const mayHaveOne = databaseVolumesOf(container).length > 0 || (role !== undefined && !role.place)
  if (!mayHaveOne || !serviceName.startsWith(`${stack}_`)) return task
  const Mounts = (container.Mounts ?? []).map((mount) =>
    isDatabaseVolume(mount) ? imageVolumeMount(stack, serviceName, mount.Target ?? '') : mount,
  )
  return {
    ...task,
    serviceLabels: { ...serviceLabels, [SERVICE.imageVolumes.label]: 'keep' },
    spec: { ...spec, ContainerSpec: { ...container, Mounts } },
  }
}
