// What a node knows about its own tasks, for `swarmctl status` while it has no leader.

import type { Task, TaskStatus } from '../../api/objects.ts'
import type { NodeTaskJson } from '../../api/observe/own-restarts.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { isTerminal } from '../../api/spec.ts'
import { EXCLUSIONS, type Exclusion, HOLDS, type Hold } from './may-restart.ts'

/** @param exclusion why the worker does not restart the task, if that is known */
export function nodeTaskJson(
  task: Task,
  status: TaskStatus,
  exclusion: Exclusion | undefined,
  hold: Hold | undefined,
): NodeTaskJson {
  const { state, timestamp, error, cause, restarts, restartPhase } = status
  const why = exclusion ?? (cause?.EndedByNode && 'reboot')
  return {
    ID: task.id,
    Name: task.slot > 0 ? `${task.serviceName}.${task.slot}` : task.serviceName,
    State: hold ? 'shutdown' : restartPhase ? 'restarting' : state,
    Since: timestamp,
    Restarts: restarts?.count ?? 0,
    Error: withCause(error, cause, 'without-output') || (restarts?.reason ?? ''),
    ...(isTerminal(state) && why && { NotRestarted: EXCLUSIONS[why] }),
    ...(hold && { NotRestarted: HOLDS[hold] }),
  }
}
