// The words for a task's wait in a client, which has only the API's answer.

import { replacesError, type TaskWait, waitLine } from '../observe/task-wait.ts'
import type { TaskJson } from '../responses/docker-json.ts'

/** The task's wait, unless its error or its cause says the same in more detail. */
export function unsaidWait({ Status: { Wait, Err, Cause } }: TaskJson): TaskWait | undefined {
  if (replacesError(Wait)) return Wait
  return Err || Cause?.HealthCheck || Cause?.OtherServer?.IsAwaited ? undefined : Wait
}

/** What one of the tasks waits for; '' if none does. A task that waits for its turn only follows another one. */
export function waitingText(tasks: readonly TaskJson[]): string {
  const waits = tasks.flatMap((task) => unsaidWait(task) ?? [])
  const wait = waits.find(({ For }) => For !== 'turn')
  return wait ? waitLine(wait) : ''
}
