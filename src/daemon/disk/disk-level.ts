// Decides when a disk counts as full. A disk stays full until its free space is well above the limit, so that the state does not flap.

import type { DiskPressure } from '../../api/nodes/disk-pressure.ts'
import type { DiskJson } from '../../api/observe/usage.ts'

export interface DiskSpace {
  /** a folder on this disk */
  readonly path: string
  /** device number of the file system; the same for all paths on this disk */
  readonly device: number
  readonly freeBytes: number
  readonly sizeBytes: number
  /** undefined if the file system reports no total, as Btrfs does */
  readonly inodes?: { readonly free: number; readonly total: number } | undefined
  /** what the engine's build cache takes of this disk, if that is known */
  readonly buildCacheBytes?: number
}

// ---- a manager's reserve ----

/** The inodes in a manager's reserve. LevelDB needs a few new files at each start of a log and at each compaction. */
export const RESERVE_INODES = 32

export interface ReserveState {
  /** whether the file that reserves disk space exists */
  readonly isMade: boolean
  /** the disk is low: the manager refuses writes that would make its log grow */
  readonly isLow: boolean
}

/**
 * Decides whether the manager's disk is low, and whether to create the reserve now (`make`).
 * The space of the reserve counts as free. The disk becomes low when less than 2 * `reserveBytes` is free, and stays
 * low until 3 * `reserveBytes` is free. A released reserve is created again when 2 * `reserveBytes` is free.
 * The same holds for inodes and RESERVE_INODES.
 */
export function nextReserve(
  { isMade, isLow }: ReserveState,
  freeBytes: number,
  reserveBytes: number,
  freeInodes = Number.POSITIVE_INFINITY,
): { readonly isLow: boolean; readonly make: boolean } {
  const freeReserves = Math.min(freeBytes / reserveBytes, freeInodes / RESERVE_INODES)
  return { isLow: freeReserves + (isMade ? 1 : 0) < (isLow ? 3 : 2), make: !isMade && freeReserves >= 2 }
}

// ---- pressure on a node ----

/** Free space below which a node reports disk pressure: a share of the disk, but at most `atMostBytes`. */
export interface PressureLimit {
  readonly share: number
  readonly atMostBytes: number
}

/** Disk pressure ends when the free space has risen to this many times the pressure limit. */
const RELIEF = 1.5
/** The free space is reported again only after it has changed by this share. */
const REPORTED_CHANGE_SHARE = 0.25

/** Free inodes below which a node reports disk pressure. `atMost` is enough for a large image. */
const INODE_LIMIT = { share: 0.05, atMost: 50_000 } as const

function isUnderPressure(wasUnder: boolean, space: DiskSpace, limit: PressureLimit | undefined): boolean {
  if (limit === undefined) return false
  return space.freeBytes < limitBytes(space, limit) * (wasUnder ? RELIEF : 1)
}

function limitInodes({ inodes }: DiskSpace, limit: PressureLimit | undefined): number {
  return limit && inodes ? Math.min(inodes.total * INODE_LIMIT.share, INODE_LIMIT.atMost) : 0
}

/** The free inodes if they are too few; otherwise undefined. */
function scarceInodes(
  known: DiskPressure | undefined,
  space: DiskSpace,
  limit: PressureLimit | undefined,
  refusesWrites: boolean,
): number | undefined {
  const forTasks = limitInodes(space, limit) * (known?.FreeInodes === undefined ? 1 : RELIEF)
  const wanted = Math.max(forTasks, refusesWrites ? 3 * RESERVE_INODES : 0)
  return space.inodes && space.inodes.free < wanted ? space.inodes.free : undefined
}

function reported(known: number | undefined, now: number): number {
  return known === undefined || Math.abs(known - now) > REPORTED_CHANGE_SHARE * Math.max(known, 1) ? now : known
}

/** A build cache is worth naming from 1 GiB, or on a small disk from 5 % of its size. */
function largeCacheBytes({ sizeBytes }: DiskSpace): number {
  return Math.max(1, Math.min(1024 ** 3, sizeBytes / 20))
}

function limitBytes({ sizeBytes }: DiskSpace, limit: PressureLimit | undefined): number {
  return limit ? Math.min(sizeBytes * limit.share, limit.atMostBytes) : 0
}

/**
 * Returns the disks under pressure, for the report to the managers. If there is nothing new to report, returns `before`
 * itself.
 * @param refusing path of the manager's data root while its disk is so low that the manager refuses writes; otherwise
 *   undefined
 */
export function nextPressure(
  before: readonly DiskPressure[],
  spaces: readonly DiskSpace[],
  limit: PressureLimit | undefined,
  refusing: string | undefined,
): readonly DiskPressure[] {
  const devices = new Set<number>()
  const now: DiskPressure[] = []
  for (const space of spaces) {
    const known = before.find(({ Path }) => Path === space.path)
    const RefusesWrites = space.path === refusing
    const isSecond = devices.has(space.device)
    devices.add(space.device)
    const inodes = scarceInodes(known, space, limit, RefusesWrites)
    const isShort = inodes !== undefined || isUnderPressure(known !== undefined, space, limit)
    if (!RefusesWrites && (isSecond || !isShort)) continue
    const { buildCacheBytes: cacheBytes = 0 } = space
    now.push({
      Path: space.path,
      FreeBytes: reported(known?.FreeBytes, space.freeBytes),
      SizeBytes: space.sizeBytes,
      ...(inodes !== undefined && { FreeInodes: reported(known?.FreeInodes, inodes) }),
      ...(RefusesWrites && { RefusesWrites }),
      ...(cacheBytes >= largeCacheBytes(space) && { BuildCacheBytes: reported(known?.BuildCacheBytes, cacheBytes) }),
    })
  }
  return JSON.stringify(now) === JSON.stringify(before) ? before : now
}

// ---- how often to measure ----

const PAUSE_MS = { least: 2_000, most: 20_000 } as const
/** The assumed speed of a program that fills a disk: 1 GB a second. */
const FAST_WRITER_BYTES_PER_MS = 1e6
const FAST_WRITER_INODES_PER_MS = 20

/** The time until the disks are measured again: about as long as a fast writer would need to fill one of them almost to its limit. */
export function measuringPauseMs(
  spaces: readonly DiskSpace[],
  limit: PressureLimit | undefined,
  reserveBytes: number,
): number {
  if (spaces.length === 0) return PAUSE_MS.least
  const untilFullMs = spaces.flatMap((space) => [
    (space.freeBytes - Math.max(RELIEF * limitBytes(space, limit), 3 * reserveBytes)) / FAST_WRITER_BYTES_PER_MS,
    ((space.inodes?.free ?? Infinity) - RELIEF * limitInodes(space, limit)) / FAST_WRITER_INODES_PER_MS,
  ])
  return Math.max(PAUSE_MS.least, Math.min(PAUSE_MS.most, ...untilFullMs))
}

/** Lists each file system once, under the path of its first folder. */
export function disksOf(spaces: readonly DiskSpace[]): readonly DiskJson[] {
  return spaces
    .filter(({ device }, at) => spaces.findIndex((other) => other.device === device) === at)
    .map(({ path, freeBytes, sizeBytes }) => ({ Path: path, FreeBytes: freeBytes, SizeBytes: sizeBytes }))
}
