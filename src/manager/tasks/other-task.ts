// Describes the task that a waiting one waits for.

import type { Task } from '../../api/objects.ts'
import type { OtherTask, OtherWriter, TaskWait } from '../../api/observe/task-wait.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { isLive } from './slots.ts'
import { killAtMs } from './stop-time.ts'

/** Empty if the other task is gone, or the view hides it. */
export function otherTask(view: StoreView, task: Task, other: Task | undefined): OtherTask {
  if (!other) return {}
  const { id, serviceName, slot, nodeId } = other
  const place = slot || view.get('node', nodeId)?.description.Hostname || nodeId
  const isOld = serviceName === task.serviceName && slot === task.slot
  return { TaskID: id, Task: `${serviceName}.${place}`, ...(isOld && { IsOld: true }) }
}

/** The task that writes to the data, with its latest end if it is stopping. */
export function otherWriter(
  view: StoreView,
  task: Task,
  writer: Task,
  nowMs: number,
): OtherWriter & Pick<TaskWait, 'Until'> {
  // A task without a node waits for a wanted one only because of the label, and has no `soleWriterOf` yet.
  const hasLabel = !task.nodeId || [task, writer].some(({ soleWriterOf }) => soleWriterOf?.length)
  const isSole = hasLabel && isLive(writer) && view.get('service', writer.serviceId) !== undefined
  return { ...otherTask(view, task, writer), ...(isSole && { IsSoleWriter: true }), ...latestEnd(writer, nowMs) }
}

/** When the task is killed at the latest; empty if nobody has told it to stop, or that time has passed. */
export function latestEnd(task: Task, nowMs: number): Pick<TaskWait, 'Until'> {
  return !isLive(task) && killAtMs(task) > nowMs ? { Until: formatTime(killAtMs(task)) } : {}
}
