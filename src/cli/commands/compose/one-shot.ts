// Services that do their work and end, such as a migration or a backup.

import { newestFirst } from '../../../api/convergence/slot-state.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal, type ServiceSpec } from '../../../api/spec.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import { poll } from '../../../lib/async/poll.ts'
import type { Context } from '../../command.ts'
import { orUndefined } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'

const POLL_MS = 1_000

async function newestTask(context: Context, service: string): Promise<TaskJson | undefined> {
  const filters = { service: { [service]: true } } as const
  const tasks = await (await context.client()).json<readonly TaskJson[]>('GET', '/tasks', { filters })
  return tasks.toSorted(newestFirst)[0]
}

/** Those of the services, by name, that have exited with 0 and have no successor. */
export async function completed(context: Context, services: readonly string[]): Promise<readonly string[]> {
  const tasks = await Promise.all(services.map((name) => newestTask(context, name)))
  return services.filter((_, at) => tasks[at]?.Status.State === 'complete')
}

export async function untilAllCompleted(
  context: Context,
  services: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const areDone = async (): Promise<true | undefined> =>
    (await completed(context, services)).length === services.length || undefined
  await poll(context.clock, { everyMs: POLL_MS, signal }, areDone)
}

/** Waits for the services whose completion `spec` depends on. @throws {CliError} if one fails */
export async function awaitCompletions(context: Context, spec: ServiceSpec): Promise<void> {
  for (const { service, condition, isOptional } of dependenciesOf(spec.Labels)) {
    if (condition !== 'completed') continue
    const found = await orUndefined((await context.client()).json<ServiceJson>('GET', `/services/${service}`))
    const getsNoTask = !found || found.StoppedAt !== undefined || found.Spec.Mode?.Replicated?.Replicas === 0
    if (found?.External || (isOptional && getsNoTask)) continue
    const last = await poll(context.clock, { everyMs: POLL_MS, signal: context.interrupted() }, async () => {
      const task = await newestTask(context, service)
      return task && (isTerminal(task.Status.State) || task.Failures) ? task : undefined
    })
    if (last?.Status.State !== 'complete') reportIncomplete(context, service, isOptional && last !== undefined)
  }
}

/** @throws {CliError} unless the service is an optional dependency */
export function reportIncomplete(context: Context, name: string, isOptional = false): void {
  const reason = `has not completed successfully: see \`${PROGRAM} why ${name}\``
  if (!isOptional) throw new CliError(`service ${name} ${reason}`)
  context.stderr.write(`Warning: optional dependency ${name} ${reason}\n`)
}
