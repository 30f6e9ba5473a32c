// Asks which features all managers of the cluster have.

import { OLDEST_LEVEL } from '../../api/feature-levels.ts'
import type { FeatureLevelJson } from '../../api/responses/feature-level-json.ts'
import { type ApiClient, DaemonError, isUnknownRoute } from './client.ts'

/** A swarmd of 0.9.0 does not know the request, and then has OLDEST_LEVEL. */
export async function featureLevel(client: ApiClient): Promise<number> {
  try {
    return (await client.json<FeatureLevelJson>('GET', '/swarmd/feature-level')).Level
  } catch (error) {
    // A daemon refuses every unknown request in these words unless the user is an admin.
    const isDenied = error instanceof DaemonError && error.message.includes('may not administer')
    if (isUnknownRoute(error) || isDenied) return OLDEST_LEVEL
    throw error
  }
}
