// Why a task has ended, without anything that its container has printed.

import type { Task } from '../../api/objects.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import type { CrashLoop } from './crash-loop.ts'

export function failureText({ status }: Task): string {
  if (status.state === 'complete') return 'its program exits with 0'
  return withCause(status.error, status.cause, 'without-output') || status.state
}

export function loopText({ ended, task }: CrashLoop): string {
  return ended ? failureText(ended) : (task.origin?.detail ?? '').replace(/^task \w+ \w+: /, '')
}
