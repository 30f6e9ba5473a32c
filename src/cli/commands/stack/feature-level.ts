// Asks which features all managers of the cluster have.

import type { FeatureLevelJson } from '../../../api/responses/feature-level-json.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'

/** 0 if the daemon is too old to tell, which is so below level 18. */
export async function featureLevel(client: ApiClient): Promise<number> {
  return (await orUndefined(client.json<FeatureLevelJson>('GET', '/swarmd/feature-level')))?.Level ?? 0
}
