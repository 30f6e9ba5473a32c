// Asks which features all managers of the cluster have.

import { OLDEST_LEVEL } from '../../api/feature-levels.ts'
import type { FeatureLevelJson } from '../../api/responses/feature-level-json.ts'
import { type ApiClient, DaemonError, isUnknownRoute } from './client.ts'

export async function featureLevel(client: ApiClient): Promise<number> {
  return (await unlessTooOld(client.json<FeatureLevelJson>('GET', '/swarmd/feature-level')))?.Level ?? OLDEST_LEVEL
}

/** undefined if the daemon is a swarmd of 0.9.0, which does not know the request. */
export async function unlessTooOld<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer
  } catch (error) {
    // A daemon refuses every unknown request in these words unless the user is an admin.
    const isDenied = error instanceof DaemonError && error.message.includes('may not administer')
    if (isUnknownRoute(error) || isDenied) return undefined
    throw error
  }
}
