// GET /system/df for the whole cluster. API 1.52 replaced its lists by sums. Nodes may have older engines, so all of them are asked for the
// lists, and the sums are calculated here, as docker 29 does for an older engine.

import { asObject, asText, type JsonObject } from '../../engine/engine-json.ts'

/** The answer to GET /system/df up to API 1.51. */
export interface DiskLists {
  readonly LayersSize: number
  readonly Images: readonly JsonObject[]
  readonly Containers: readonly JsonObject[]
  readonly Volumes: readonly JsonObject[]
  readonly BuildCache: readonly JsonObject[]
  readonly BuilderSize: number
}

/** The newest API version in which GET /system/df returns only lists, and no sums. */
export const DISK_LISTS_MINOR = 51

interface Use {
  readonly isActive: boolean
  /** the item's size; negative if the engine has not measured it */
  readonly sizeBytes: number
}

const ACTIVE_STATES: ReadonlySet<string> = new Set(['running', 'paused', 'restarting'])

/** Converts the lists to the answer for API version `minor`. With `isVerbose`, each sum comes with the items that it counts. */
export function diskUsage(lists: DiskLists, minor: number, isVerbose: boolean): object {
  if (minor <= DISK_LISTS_MINOR) return lists
  const summed = (items: readonly JsonObject[], useOf: (item: JsonObject) => Use) => {
    const uses = items.map(useOf)
    return {
      ActiveCount: uses.filter(({ isActive }) => isActive).length,
      TotalCount: uses.length,
      Reclaimable: bytesOf(uses.filter(({ isActive }) => !isActive)),
      TotalSize: bytesOf(uses),
      ...(isVerbose && { Items: items }),
    }
  }
  return {
    // In API 1.52 the answer has the old lists as well as the sums, for clients that ask without a version.
    ...(minor === DISK_LISTS_MINOR + 1 && !isVerbose && lists),
    ImageUsage: { ...summed(lists.Images, imageUse), TotalSize: lists.LayersSize },
    ContainerUsage: summed(lists.Containers, containerUse),
    VolumeUsage: summed(lists.Volumes, volumeUse),
    BuildCacheUsage: summed(lists.BuildCache, cacheUse),
  }
}

function bytesOf(uses: readonly Use[]): number {
  return uses.reduce((total, { sizeBytes }) => total + (sizeBytes > 0 ? sizeBytes : 0), 0)
}

function imageUse({ Containers, Size, SharedSize }: JsonObject): Use {
  const sharedBytes = Number(SharedSize)
  return { isActive: Number(Containers) > 0, sizeBytes: sharedBytes < 0 ? -1 : Number(Size) - sharedBytes }
}

function containerUse({ State, SizeRw }: JsonObject): Use {
  return { isActive: ACTIVE_STATES.has(asText(State)), sizeBytes: Number(SizeRw) }
}

function volumeUse({ UsageData }: JsonObject): Use {
  const { RefCount, Size } = asObject(UsageData)
  return { isActive: Number(RefCount) > 0, sizeBytes: Number(Size) }
}

function cacheUse({ InUse, Shared, Size }: JsonObject): Use {
  return { isActive: InUse === true, sizeBytes: Shared === true ? 0 : Number(Size) }
}
