// Gives the tasks of services that are about to be removed another time to stop than their grace period.

import { isStandInName } from '../../../api/hooks/step-job.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { isTerminal } from '../../../api/spec.ts'
import { poll } from '../../../lib/async/poll.ts'
import type { Context } from '../../command.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { setRunning } from '../compose/set-running.ts'
import { STOP_TIMEOUT_MS, tasksLeft } from '../wait-for-stop.ts'
import { plannedFilters } from './stack-objects.ts'

const POLL_MS = 50

/**
 * Stops the services, and returns when the leader has told their tasks. A removal before that would give them their usual grace period.
 * @throws {CliError}
 */
export async function giveTime(
  context: Context,
  stack: string,
  all: readonly ServiceJson[],
  seconds: number,
): Promise<void> {
  const services = all.filter(({ Spec }) => !isStandInName(Spec.Name ?? ''))
  if (services.length === 0) return
  const client = await context.client()
  for (const service of services) await setRunning(client, service, 'stop', seconds)
  const isUntold = ({ ServiceID, DesiredState }: TaskJson): boolean =>
    services.some(({ ID }) => ID === ServiceID) && (DesiredState === 'complete' || !isTerminal(DesiredState))
  const reader = new RetryingReader(context.clock)
  const areTold = async (): Promise<true | undefined> =>
    (await reader.read(() => tasksLeft(client, plannedFilters(stack), isUntold)))?.length === 0 || undefined
  if (await poll(context.clock, { everyMs: POLL_MS, withinMs: STOP_TIMEOUT_MS }, areTold)) return
  const names = services.map(({ Spec }) => Spec.Name).join(', ')
  throw new CliError(`the managers have not stopped the tasks of ${names}, so the rest is not removed: try again`)
}
