// Tells a failure that still explains the state of a service from one that only its task history remembers.

import { specsEqual } from '../specs/spec-equality.ts'
import { oldestFirst, type SlotTask } from './slot-task.ts'

/**
 * Whether a later task cannot start for a cause of its own, or has a new version. A return to an earlier version does not count, because the
 * failure explains that rollback.
 * @param tasks the tasks of the same service
 */
export function isSuperseded(failed: SlotTask, tasks: readonly SlotTask[]): boolean {
  const later = tasks.filter((task) => oldestFirst(task, failed) > 0)
  const newest = later.length > 0 && later.reduce((last, task) => (oldestFirst(task, last) >= 0 ? task : last))
  if (!newest) return false
  if (later.some((task) => cannotStart(task) && (task === newest || !specsEqual(task.spec, failed.spec)))) return true
  return !tasks.some((task) => oldestFirst(task, failed) <= 0 && specsEqual(task.spec, newest.spec))
}

function cannotStart({ status: { state, error } }: SlotTask): boolean {
  return state === 'rejected' || (state === 'pending' && error !== '')
}
