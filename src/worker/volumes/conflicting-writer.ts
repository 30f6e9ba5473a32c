// One writer at a time: a container does not start while another one on this node is still stopping and writes to the same volume. Managers
// cannot enforce this alone: they give up the tasks of a lost node, and the node may return with those tasks still running.

import { dataMounts } from '../../api/data-mounts.ts'
import type { Task } from '../../api/objects.ts'

export interface RunningTask {
  /** the assigned task; undefined for a container whose assignment this node has lost, so that its mounts are unknown */
  readonly task: Task | undefined
  readonly isStopping: boolean
  readonly isAssigned: boolean
}

/** The names of the volumes that the task writes to. */
function writtenVolumes(task: Task): readonly string[] {
  return dataMounts(task).flatMap(({ name, writes, isBind }) => (writes && !isBind ? [name] : []))
}

/** @param others the node's other tasks whose containers run or are being started */
export function hasConflictingWriter(task: Task, others: () => readonly RunningTask[]): boolean {
  const names = writtenVolumes(task)
  if (names.length === 0) return false
  return others().some(({ task: other, isStopping, isAssigned }) => {
    if (!other) return isStopping
    const shared = writtenVolumes(other).filter((name) => names.includes(name))
    if (shared.some((name) => task.soleWriterOf?.includes(name) || other.soleWriterOf?.includes(name))) return true
    const isReplica =
      other.serviceId === task.serviceId && other.slot !== task.slot && isAssigned && other.desiredState !== 'remove'
    return shared.length > 0 && isStopping && !isReplica
  })
}
