// One writer at a time: a container does not start while another one on this node is still stopping and writes to the same volume. Managers
// cannot enforce this alone: they give up the tasks of a lost node, and the node may return with those tasks still running.
// api/tasks/write-beside.ts has the exceptions.

import { overlaps } from '../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../api/mounts/data-mounts.ts'
import { writtenData, writtenPlaces } from '../../api/mounts/written-places.ts'
import type { Task } from '../../api/objects.ts'
import { mayWriteBeside } from '../../api/tasks/write-beside.ts'
import { allowsAnyWriters } from '../../api/volumes/labels.ts'
import type { AssignedTask } from '../../api/worker-task.ts'

export interface RunningTask {
  /** the assigned task; undefined for a container whose assignment this node has lost, so that its mounts are unknown */
  readonly task: AssignedTask | undefined
  readonly isStopping: boolean
  readonly isAssigned: boolean
}

/** The names of the volumes that the task writes to. */
function writtenVolumes(task: Task): readonly string[] {
  return dataMounts(task).flatMap(({ name, writes, isBind }) => (writes && !isBind ? [name] : []))
}

/**
 * The tasks beside which this one must not start.
 * @param others the node's other tasks whose containers run or are being started
 */
export function conflictingWriters<T extends RunningTask>(task: Task, others: () => readonly T[]): readonly T[] {
  const names = writtenVolumes(task)
  const places = writtenPlaces(task)
  if (names.length + places.length === 0) return []
  return others().filter((running) => {
    const { task: other, isStopping, isAssigned } = running
    if (!other) return isStopping
    // Without an assignment, nobody would tell this node that the other task's service has lost its replicas.
    const isClosed = (place: string): boolean => !isAssigned || !mayWriteBeside(task, other, place)
    const sharesPlace = (): boolean =>
      writtenPlaces(other).some((one) => places.some((own) => overlaps(one, own)) && isClosed(one))
    if (isStopping && mayReplace(task, other, isAssigned) && sharesPlace()) return true
    const shared = writtenVolumes(other).filter((name) => names.includes(name))
    if (shared.some((name) => task.soleWriterOf?.includes(name) || other.soleWriterOf?.includes(name))) return true
    const isReplica =
      other.serviceId === task.serviceId && other.slot !== task.slot && isAssigned && other.desiredState !== 'remove'
    return isStopping && !isReplica && shared.some(isClosed)
  })
}

/**
 * Whether the task may be the successor of the stopping one. Unrelated services often share a folder, such as one for logs. So the restart
 * or update of another service holds up nothing, and a restart waits only for its own slot.
 */
function mayReplace(task: Task, other: Task, isAssigned: boolean): boolean {
  if (other.serviceId === task.serviceId) return other.slot === task.slot
  return (other.desiredState === 'remove' || !isAssigned) && task.origin?.kind !== 'restart'
}

/** Whether `next` has the place of the ended task and writes to its data, so that the ended task's container must not run again. */
export function takesOver(next: Task, ended: Task): boolean {
  if (next.serviceName !== ended.serviceName || next.slot !== ended.slot) return false
  const before = writtenData(ended)
  return writtenData(next).some(
    ({ mount, place }) =>
      !allowsAnyWriters(next.serviceLabels, mount) && before.some((one) => overlaps(one.place, place)),
  )
}
