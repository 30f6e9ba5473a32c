// Describes task failures for `swarmctl why`. Health check output needs no redaction here: a restricted caller's view has removed it.

import type { Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import type { WhyJson } from '../../api/why.ts'
import { compareText } from '../../lib/text/compare-text.ts'

/** The task's error, prefixed with its cause; empty if it has neither. */
export function errorOf({ status }: Task): string {
  return withCause(status.error, status.cause, 'with-output')
}

/** Names the task whose log is worth reading: the last one that has had a container and has failed, or whose health check fails. */
export function lastFailure(tasks: readonly Task[], nameOf: (task: Task) => string): Pick<WhyJson, 'FailedTask'> {
  const [last] = tasks
    .filter(({ status }) => status.container && (status.state === 'failed' || status.cause))
    .sort((a, b) => compareText(b.status.timestamp, a.status.timestamp))
  return last ? { FailedTask: { ID: last.id, Name: nameOf(last) } } : {}
}
