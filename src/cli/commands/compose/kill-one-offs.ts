// Ends the containers of `compose run`, for `compose kill`.

import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'
import type { Context } from '../../command.ts'
import { ignoreDaemonError, restrictedRole } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { CliError } from '../../line/cli-error.ts'
import { plannedFilters, removeServices } from '../stack/stack-objects.ts'
import { waitForStop } from '../wait-for-stop.ts'
import { selectedContainers } from './containers.ts'
import type { Selection } from './services.ts'

/**
 * SIGKILL lets the waiting `run` exit with 137, as under Compose. Where that signal cannot be sent, because the container does not run yet
 * or the user is no admin, the command's job is removed.
 * @throws {CliError}
 */
export async function killOneOffs(context: Context, selection: Selection, jobs: readonly ServiceJson[]): Promise<void> {
  const client = await context.client()
  const killed = new Set<string | undefined>()
  const containers = (await restrictedRole(client)) ? [] : await selectedContainers(context, selection)
  for (const { path, task, node } of containers.filter(({ isOneOff }) => isOneOff)) {
    if (node?.Status?.State === 'down') continue
    const answer = await client.text('POST', `${path}/kill`, { headers: CLUSTER_VIEW }).catch(ignoreDaemonError)
    if (answer !== undefined) killed.add(task.ServiceID)
  }
  const filters = plannedFilters(selection.stack)
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', { filters })
  const hasEnded = (id: string): boolean => tasks.some((task) => task.ServiceID === id && isTerminal(task.Status.State))
  const rest = jobs.filter(({ ID }) => !killed.has(ID) && !hasEnded(ID))
  if (!(await removeServices(context, client, rest))) throw new CliError('failed to end some commands of `run`')
  const end = await waitForStop(context, { of: 'service', services: jobs, filters }, undefined)
  if (end.kind === 'stuck') throw new CliError(end.message)
}
