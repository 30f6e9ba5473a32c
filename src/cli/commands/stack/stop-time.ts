// Decides whether the cluster can give replaced tasks the time of `--timeout`. A daemon of 0.9.0 would ignore it, and kill a slow database.

import { LEVELS } from '../../../api/feature-levels.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { DEFAULT_STOP_GRACE_NS } from '../../../api/validation/defaults.ts'
import type { ApiClient } from '../../docker/client.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { CliError } from '../../line/cli-error.ts'
import { anyOf } from '../../line/flags.ts'

/**
 * The time to send with a request; undefined if there is none, or the cluster is too old for it and no task needs it.
 * @param services the names of the existing services whose tasks the command stops
 * @throws {CliError} if a task would get another time
 */
export async function sendableStopSeconds(
  client: ApiClient,
  seconds: number | undefined,
  services: readonly string[],
): Promise<number | undefined> {
  if (seconds === undefined || (await featureLevel(client)) >= LEVELS.stopTimes) return seconds
  if (services.length === 0) return undefined
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', { filters: { service: anyOf(services) } })
  const hasOtherTime = ({ Spec, Status }: TaskJson): boolean =>
    !isTerminal(Status.State) && (Spec?.ContainerSpec?.StopGracePeriod ?? DEFAULT_STOP_GRACE_NS) !== seconds * 1e9
  if (!tasks.some(hasOtherTime)) return undefined
  throw new CliError(
    `--timeout needs feature level ${LEVELS.stopTimes}: upgrade swarmd on every manager, or leave the flag out. Nothing was changed.`,
  )
}

/** The names of the services that lose running tasks in the plan. */
export function stoppedByPlan({ Actions }: StackPlan): readonly string[] {
  return Actions.flatMap(({ Name, Tasks, StopsServers = [] }) => [...(Tasks ? [Name] : []), ...StopsServers])
}
