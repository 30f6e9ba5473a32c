// What a node knows about its own tasks, for `swarmctl status` while it has no leader.

import type { Task } from '../../api/objects.ts'
import type { NodeTaskJson } from '../../api/observe/own-restarts.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { isTerminal } from '../../api/spec.ts'
import { EXCLUSIONS, type Exclusion } from '../../api/tasks/restart-exclusions.ts'
import { TIMES } from '../../api/times.ts'
import type { WorkerStatus } from '../../api/worker-task.ts'
import { RESTART_OBSTACLES, type RestartObstacle } from './may-restart.ts'
import type { ResumeWait } from './restart-step.ts'

/** @param exclusion why the worker does not restart the task, if that is known */
export function nodeTaskJson(
  task: Task,
  status: WorkerStatus,
  exclusion: Exclusion | undefined,
  obstacle: RestartObstacle | undefined,
  wait: ResumeWait | undefined,
): NodeTaskJson {
  const { state, timestamp, error, cause, restarts, restartPhase, resumedAt } = status
  return {
    ID: task.id,
    Name: task.slot > 0 ? `${task.serviceName}.${task.slot}` : task.serviceName,
    State: obstacle ? 'shutdown' : restartPhase ? 'restarting' : state,
    Since: timestamp,
    Restarts: restarts?.count ?? 0,
    Error: withCause(error, cause, 'without-output') || (restarts?.reason ?? ''),
    ...(isTerminal(state) && exclusion && { NotRestarted: EXCLUSIONS[exclusion] }),
    ...(wait && { NotRestarted: waitText(wait) }),
    ...(obstacle && { NotRestarted: RESTART_OBSTACLES[obstacle] }),
    ...(resumedAt && { ResumedAt: resumedAt }),
  }
}

function waitText(wait: ResumeWait): string {
  switch (wait.kind) {
    case 'leader':
      return `the node first looks for a leader for ${TIMES.resumeAloneMs / 1000}s`
    case 'disk':
      return `the disk of ${wait.path} is missing: mount ${wait.fileSystem}`
    case 'refused':
      return `a manager does not accept this node: ${wait.reason}`
    case 'dependency':
      return `it depends on ${wait.service}, which is not up yet`
    case 'preparation':
      return `its files or networks are not ready: ${wait.reason}`
  }
}
