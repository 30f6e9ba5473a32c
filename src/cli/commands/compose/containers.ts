// Finds the containers of a project's services, on all nodes.

import { newestFirst } from '../../../api/convergence/slot-state.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal, type ServiceSpec } from '../../../api/spec.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { oneOffJobs } from '../stack/helper-services.ts'
import { plannedFilters } from '../stack/stack-objects.ts'
import { deployedServices, type Selection } from './services.ts'

export interface ProjectContainer {
  /** of its service, without the stack's name */
  readonly key: string
  /** as in `compose ps` */
  readonly name: string
  /** its path in the API */
  readonly path: string
  readonly task: TaskJson
  readonly service: ServiceSpec
  readonly node: NodeJson | undefined
  readonly isRunning: boolean
  /** whether `compose run` has made it */
  readonly isOneOff: boolean
}

/**
 * The running containers, and the last one of each replica that has none, by service and replica.
 * @param names empty: all services
 * @throws {CliError} for a name that the project does not have
 */
export async function projectContainers(
  context: Context,
  flags: Flags,
  names: readonly string[],
): Promise<readonly ProjectContainer[]> {
  return await selectedContainers(context, await deployedServices(context, flags, names, 'project'))
}

export async function selectedContainers(context: Context, selection: Selection): Promise<readonly ProjectContainer[]> {
  const { stack, services, keys, all } = selection
  const client = await context.client()
  const [tasks, nodes] = await Promise.all([
    client.json<readonly TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) }),
    client.json<readonly NodeJson[]>('GET', '/nodes'),
  ])
  const containersOf = (key: string, { ID, Spec }: ServiceJson, isOneOff: boolean): readonly ProjectContainer[] =>
    latest(tasks.filter(({ ServiceID }) => ServiceID === ID))
      .map((task) => {
        const node = nodes.find((one) => one.ID === task.NodeID)
        const name = `${Spec.Name}.${task.Slot || (node?.Description?.Hostname ?? '')}`
        const path = `/containers/${task.Status.ContainerStatus?.ContainerID}`
        return { key, name, path, task, service: Spec, node, isRunning: isRunning(task), isOneOff }
      })
      .sort((a, b) => (a.task.Slot ?? 0) - (b.task.Slot ?? 0) || compareText(a.name, b.name))
  return keys.flatMap((key) => [
    ...services.filter((one) => one.key === key).flatMap(({ service }) => containersOf(key, service, false)),
    ...oneOffJobs(scopedName(stack, key), all).flatMap((job) =>
      containersOf(key, job, true).filter((one) => one.isRunning),
    ),
  ])
}

/** Names the container in the error of `work`. @throws {CliError} at once if its node is down */
export async function atContainer<T>({ name, node }: ProjectContainer, work: () => Promise<T>): Promise<T> {
  if (node?.Status?.State === 'down') throw new CliError(`${name}: its node ${node.Description?.Hostname} is down`)
  try {
    return await work()
  } catch (error) {
    throw error instanceof CliError ? new CliError(`${name}: ${error.message}`) : error
  }
}

/** A container runs before its task counts as healthy. */
function isRunning({ Status }: TaskJson): boolean {
  return Status.State === 'running' || Status.State === 'starting'
}

/** A task that is being replaced, or is on a lost node, counts only until its successor runs. */
function latest(tasks: readonly TaskJson[]): readonly TaskJson[] {
  const started = tasks
    .filter(({ Status }) => Status.ContainerStatus?.ContainerID)
    .filter((task) => isRunning(task) || (isTerminal(task.Status.State) && task.DesiredState !== 'remove'))
    .toSorted(newestFirst)
  return [...groupBy(started, ({ Slot, NodeID }) => String(Slot || NodeID)).values()].flatMap((own) => {
    const wanted = own.filter((task) => isRunning(task) && !isTerminal(task.DesiredState))
    return wanted.length > 0 ? wanted : own.slice(0, 1)
  })
}
