// Why a task has ended, without anything that its container has printed.

import { predecessorError } from '../../api/convergence/older-texts.ts'
import type { Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import type { CrashLoop } from './slot-conditions.ts'

export function failureText({ status }: Task): string {
  if (status.state === 'complete') return 'its program exits with 0'
  return withCause(status.error, status.cause, 'without-output') || status.state
}

export function loopText({ series, task }: CrashLoop): string {
  return series.last ? failureText(series.last) : predecessorError(task.origin)
}
