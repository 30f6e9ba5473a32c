// Builds the error for a command whose wait for services has failed. It includes the causes and last log lines of failed tasks.

import type { TaskJson } from '../../api/docker-json.ts'
import type { Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import { type FailedTask, lastFailed, lastLines, MOST_TASKS } from './last-lines.ts'

export interface AwaitedService {
  readonly id: string
  readonly name: string
  /** the service's version when the wait began */
  readonly sinceIndex: number
}

export async function explainedFailure(
  context: Context,
  reasons: readonly string[],
  services: readonly AwaitedService[],
): Promise<CliError> {
  const said = reasons.join('\n')
  const tasks = await Promise.all(services.slice(0, MOST_TASKS).map((service) => failedTaskOf(context, service)))
  return new CliError([said, ...(await lastLines(context, tasks.flat(), said))].join('\n'))
}

/**
 * Finds the service's last failed task. Any failure during the wait counts, because after a rollback the spec that failed is no longer the
 * current one. Earlier failures count only if the task has the current spec.
 */
async function failedTaskOf(context: Context, { id, name, sinceIndex }: AwaitedService): Promise<FailedTask[]> {
  const client = await context.client()
  const list = (more = {}) =>
    client.json<TaskJson[]>('GET', '/tasks', { filters: { service: { [id]: true }, ...more } })
  try {
    const during = (await list()).filter(({ Version }) => (Version?.Index ?? 0) > sinceIndex)
    const last = lastFailed(during) ?? lastFailed(await list({ '_up-to-date': { true: true } }))
    return last ? [{ id: last.ID, name }] : []
  } catch (error) {
    if (error instanceof CliError) return []
    throw error
  }
}
