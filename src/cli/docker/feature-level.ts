// Asks which features all managers of the cluster have.

import type { FeatureLevelJson } from '../../api/responses/feature-level-json.ts'
import { type ApiClient, isUnknownOpenRoute } from './client.ts'

/** 0 if the daemon is too old to tell, which is so below level 18. */
export async function featureLevel(client: ApiClient): Promise<number> {
  try {
    return (await client.json<FeatureLevelJson>('GET', '/swarmd/feature-level')).Level
  } catch (error) {
    if (isUnknownOpenRoute(error)) return 0
    throw error
  }
}
