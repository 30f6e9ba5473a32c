// The request that stops or starts one service.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'

/** @param seconds for a stop: replaces the grace period */
export async function setRunning(
  client: ApiClient,
  { ID, Spec }: ServiceJson,
  action: 'stop' | 'start',
  seconds?: number,
): Promise<void> {
  const query = { t: seconds?.toString() }
  if ((await orUndefined(client.text('POST', `/swarmd/services/${ID}/${action}`, { query }))) !== undefined) return
  const exists = await orUndefined(client.text('GET', `/services/${ID}`))
  throw new CliError(
    exists === undefined
      ? `somebody has removed service ${Spec.Name}`
      : `compose ${action} needs a newer swarmd on every manager: upgrade it, or use \`compose down\` and \`compose up\``,
  )
}
