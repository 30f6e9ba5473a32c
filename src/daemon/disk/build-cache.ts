// Measures the engine's build cache, which the clean-up leaves alone.

import { tryJson } from '../../lib/encoding/try-json.ts'
import type { Engine } from '../engine/engine.ts'
import { asList, asObject } from '../engine/engine-json.ts'

/** The first version of the API that can measure the cache without walking through every volume and container. */
const API_MINOR = 42

/** The bytes that `docker builder prune` can free. @throws {CodedError} ENGINE_UNREACHABLE */
export async function buildCacheBytes(engine: Engine): Promise<number> {
  const { body } = await engine.get(await engine.versionedPath(API_MINOR, '/system/df?type=build-cache'))
  return asList(asObject(tryJson(body.toString())).BuildCache)
    .map(asObject)
    .reduce<number>(
      (sum, { Size, InUse, Shared }) => sum + (typeof Size === 'number' && !InUse && !Shared ? Size : 0),
      0,
    )
}
