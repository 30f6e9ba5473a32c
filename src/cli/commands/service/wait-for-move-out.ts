// Waits until the names of a service lead to the host outside the cluster. Unlike a scale to 0, this also waits for a task on a node that
// is down, because the names do.

import { LAST_TASK_MS, lastTaskText } from '../../../api/external/last-task-text.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { poll } from '../../../lib/async/poll.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { NoProgressTimer, noProgressText } from '../../../lib/time/no-progress.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import type { ProgressDisplay } from '../../output/progress-display.ts'
import { stopMs } from '../wait-for-stop.ts'
import { lastTasks } from './last-tasks.ts'

const POLL_MS = 200

/**
 * @returns false after Ctrl-C
 * @throws {CliError} if a task does not end
 */
export async function waitForMoveOut(
  context: Context,
  service: ServiceJson,
  host: string,
  display: ProgressDisplay | undefined,
): Promise<boolean> {
  const { Spec, PreviousSpec = Spec } = service
  const client = await context.client()
  const reader = new RetryingReader(context.clock)
  const noProgress = new NoProgressTimer()
  const limitMs = LAST_TASK_MS + stopMs(PreviousSpec.TaskTemplate, PreviousSpec.Labels)
  let awaited: ReadonlySet<string> | undefined
  let isShown = false
  const hasMoved = await poll(context.clock, { everyMs: POLL_MS, signal: context.interrupted() }, async () => {
    const all = await reader.read(() => tasksThatMayRun(client, service))
    if (!all) return undefined
    // Later tasks are those of somebody else's update, which has removed the label again.
    awaited ??= new Set(all.map(({ id }) => id))
    const left = all.filter(({ id }) => awaited?.has(id))
    const wait = lastTaskText(host, left)
    if (wait === undefined) {
      if (isShown) display?.update({ id: 'tasks', action: 'all stopped' })
      return true
    }
    display?.update({ id: 'tasks', action: printable(wait) })
    isShown = true
    if (noProgress.lastedMs(String(left.length), reader.nowMs()) < limitMs) return undefined
    throw new CliError(`${noProgressText(limitMs)}: ${printable(wait)}`)
  })
  return hasMoved === true
}

async function tasksThatMayRun(client: ApiClient, service: ServiceJson): Promise<ReturnType<typeof lastTasks>> {
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters: { service: { [service.ID]: true } } })
  return lastTasks(service, tasks, await client.json<NodeJson[]>('GET', '/nodes'))
}
