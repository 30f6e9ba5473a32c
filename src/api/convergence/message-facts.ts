// The only module that parses message texts. Docker's tasks, and stored ones of earlier releases, have only a message, so a function
// prefers the typed field, if there is one. The patterns match what released programs write: do not update them when our wording
// changes.

import type { TaskOrigin, TaskStatus, UpdateProgress } from '../objects.ts'
import { type AwaitedService, type TaskWait, UNTIL_WORDS } from '../observe/task-wait.ts'
import type { ServiceJson } from '../responses/docker-json.ts'

export interface UpdateWait {
  readonly waitsFor: NonNullable<UpdateProgress['waitsFor']>
  readonly reason: string
}

/** What a pending task waits for, according to the scheduler. The caller must check that the task is pending and has an error. */
export function schedulerWait({ wait, error }: Pick<TaskStatus, 'wait' | 'error'>): TaskWait {
  if (wait) return wait
  if (error.startsWith('waiting for service ')) return { For: 'services', Services: servicesIn(error) }
  if (/^waiting for the (volume|directory) .* to move to node \S+$/.test(error)) return { For: 'volume-move' }
  return { For: error.startsWith('waiting for ') ? 'volume' : 'node' }
}

/** What the service's update waits for; undefined if it is not waiting. */
export function updateWait({ UpdateStatus, UpdateWaitsFor }: ServiceJson): UpdateWait | undefined {
  if (!UpdateWaitsFor) return undefined
  const { Message = '' } = UpdateStatus ?? {}
  return { waitsFor: UpdateWaitsFor, reason: Message.replace(/^(?:update|rollback) waits: /, '') }
}

/**
 * Whether the task with this origin replaces a task whose node is down, drained or removed. If that node returns, it reports the old task
 * as failed, although the service was not at fault.
 */
export function followsLostNode(origin: TaskOrigin | undefined): boolean {
  if (origin?.kind === 'node' || origin?.isAfterLostNode) return true
  return origin?.kind === 'restart' && origin.detail?.startsWith('node ') === true
}

/** The error of the task's predecessor, for when the predecessor has been deleted from the task history. */
export function predecessorError(origin: TaskOrigin | undefined): string {
  return (origin?.detail ?? '').replace(/^task \w+ \w+: /, '')
}

/** Whether the leader has rejected the task, because its node no longer fits it. */
export function isMisplaced(status: Pick<TaskStatus, 'isMisplaced' | 'message'>): boolean {
  return status.isMisplaced ?? status.message.endsWith('by constraint enforcer')
}

/** Whether the task was stopped as unhealthy before its health check had ever passed. */
export function wasNeverHealthy({ state, message, error, cause }: Pick<TaskStatus, Told>): boolean {
  if (state !== 'failed') return false
  return cause?.HealthCheck?.NeverPassed ?? (message === 'starting' && error.includes('unhealthy container'))
}

type Told = 'state' | 'message' | 'error' | 'cause'

function servicesIn(error: string): readonly AwaitedService[] {
  const conditions = Object.keys(UNTIL_WORDS) as AwaitedService['Until'][]
  return [...error.matchAll(/service (\S+) (to [^,]+)/g)].map(([, Name = '', words]) => ({
    Name,
    Until: conditions.find((until) => UNTIL_WORDS[until] === words) ?? 'started',
  }))
}
