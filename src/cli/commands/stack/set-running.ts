// The request that stops or starts one service.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { type ApiClient, DaemonError, isUnknownRoute } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'

/** @param seconds for a stop: replaces the grace period */
export async function setRunning(
  client: ApiClient,
  { ID, Spec }: ServiceJson,
  action: 'stop' | 'start',
  seconds?: number,
): Promise<void> {
  const query = { t: seconds?.toString() }
  await client.text('POST', `/swarmd/services/${ID}/${action}`, { query }).catch((error: unknown) => {
    const isGone = error instanceof DaemonError && error.status === 404 && !isUnknownRoute(error)
    throw isGone ? new CliError(`somebody has removed service ${Spec.Name}`) : error
  })
}
