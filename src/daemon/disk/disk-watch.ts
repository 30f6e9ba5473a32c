// Measures this machine's disks every few seconds, keeps disk space in reserve for a manager, and reports changes. disk-level.ts decides
// when a disk counts as full.

import { stat, statfs } from 'node:fs/promises'
import type { DiskPressure } from '../../api/nodes/disk-pressure.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { type ManagerDisk, scarceText } from '../../manager/disk-guard.ts'
import {
  type DiskSpace,
  measuringPauseMs,
  nextPressure,
  nextReserve,
  type PressureLimit,
  RESERVE_INODES,
} from './disk-level.ts'
import type { ReserveFile } from './reserve-file.ts'

export interface DiskState {
  readonly spaces: readonly DiskSpace[]
  readonly pressure: readonly DiskPressure[]
  readonly manager: ManagerDisk
}

export interface DiskWatchOptions {
  readonly dataRoot: string
  /** disk space reserved for a manager; a size of 0 disables it, and the manager then never refuses writes */
  readonly reserve: ReserveFile
  /** returns the folders with the engine's images and containers; an empty list if they are unknown, or on another machine */
  readonly engineFolders: () => Promise<readonly string[]>
  /** is asked only while the engine's disk is short */
  readonly buildCacheBytes?: () => Promise<number>
  readonly pressureLimit: PressureLimit | undefined
  readonly clock: Clock
  readonly log: Log
  /** measures the disk of a path; only tests replace it */
  readonly measure?: (path: string) => Promise<DiskSpace>
}

/** How often the engine is asked for its folders, which change only with its configuration. */
const ENGINE_FOLDERS_MS = 300_000
const BUILD_CACHE_MS = 60_000
const ENGINE_RETRY_MS = 10_000
/** If a write fails although the reserve is already released, this manager counts as unable to write for this long. */
const STALLED_MS = 3_000
const ROOM: ManagerDisk = { kind: 'room' }

async function measureDisk(path: string): Promise<DiskSpace> {
  const [{ bavail, blocks, bsize, files, ffree }, { dev }] = await Promise.all([statfs(path), stat(path)])
  const inodes = files > 0 ? { free: ffree, total: files } : undefined
  return { path, device: dev, freeBytes: bavail * bsize, sizeBytes: blocks * bsize, inodes }
}

export class DiskWatch {
  readonly #options: DiskWatchOptions
  readonly #listeners = new Set<(state: DiskState) => void>()
  /** Ensures that only one call at a time creates or deletes the reserve. */
  readonly #mutex = new Mutex()
  #state: DiskState = { spaces: [], pressure: [], manager: ROOM }
  /** Whether a reserve should exist: this node is a manager, and the reserve is not turned off. */
  #isWanted = false
  #isLow = false
  #stalledMs = Number.NEGATIVE_INFINITY
  #engineFolders: readonly string[] = []
  #engineAskMs = Number.NEGATIVE_INFINITY
  #cacheBytes = 0
  #cacheAskMs = Number.NEGATIVE_INFINITY
  #wake = new AbortController()

  constructor(options: DiskWatchOptions) {
    this.#options = options
  }

  get state(): DiskState {
    return this.#state
  }

  /** Calls `listener` when disk pressure or the manager's disk state has changed. Returns a function that unsubscribes. */
  subscribe(listener: (state: DiskState) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { pressureLimit, reserve, clock, log } = this.#options
    while (!signal.aborted) {
      if (this.#wake.signal.aborted) this.#wake = new AbortController()
      try {
        await this.look()
      } catch (error) {
        log.warn({ reason: errorMessage(error) }, 'could not measure the disk')
      }
      const pauseMs = measuringPauseMs(this.#state.spaces, pressureLimit, reserve.sizeBytes)
      await sleep(clock, pauseMs, signal, this.#wake.signal)
    }
  }

  /** Call this when this node becomes a manager. The next measurement creates the reserve, if there is enough space. */
  keepReserve(): void {
    this.#isWanted = this.#options.reserve.sizeBytes > 0
    this.#wake.abort()
  }

  /** Call this when this node stops. When this resolves, nothing creates or deletes the reserve any more. */
  async leaveReserve(): Promise<void> {
    this.#isWanted = false
    this.#isLow = false
    this.#stalledMs = Number.NEGATIVE_INFINITY
    await this.#mutex.idle()
  }

  /** Call this when this node is no longer a manager. Deletes the reserve. */
  async dropReserve(): Promise<void> {
    await this.leaveReserve()
    await this.#mutex.run(() => this.#options.reserve.release())
    this.#wake.abort()
  }

  /** Call this when a write has failed on a full disk: releases the reserve, so that the next attempt can succeed. */
  async full(): Promise<void> {
    const { reserve, clock, log } = this.#options
    if (!this.#isWanted) return
    await this.#mutex.run(async () => {
      if (await reserve.isMade()) {
        log.warn({ path: reserve.path, sizeBytes: reserve.sizeBytes }, 'disk full: releasing the reserve')
        await reserve.release()
      } else this.#stalledMs = clock.nowMs()
    })
    this.#isLow = true
    this.#wake.abort()
  }

  /** Measures the disks now. @throws if the data root cannot be measured */
  look(): Promise<void> {
    return this.#mutex.run(() => this.#look())
  }

  async #look(): Promise<void> {
    const { dataRoot, pressureLimit, measure = measureDisk } = this.#options
    this.#askEngine()
    const own = await measure(dataRoot)
    const engines = await Promise.all(this.#engineFolders.map((path) => measure(path).catch(() => undefined)))
    await this.#keepReserve(own)
    // If several folders are on one disk, only the first is reported. The engine's folders come first, because users know them better.
    const [ofImages, ...others] = engines.filter((space) => space !== undefined)
    const spaces = [...(ofImages ? [{ ...ofImages, buildCacheBytes: this.#cacheBytes }] : []), ...others, own]
    const refusing = this.#isLow ? own.path : undefined
    const pressure = nextPressure(this.#state.pressure, spaces, pressureLimit, refusing)
    if (pressure.some(({ Path }) => Path === ofImages?.path)) this.#askForCache()
    else this.#cacheBytes = 0
    this.#publish({ spaces, pressure, manager: this.#managerDisk(own) })
  }

  async #keepReserve({ freeBytes, inodes }: DiskSpace): Promise<void> {
    const { reserve } = this.#options
    if (!this.#isWanted) return
    const isMade = await reserve.isMade()
    const next = nextReserve({ isMade, isLow: this.#isLow }, freeBytes, reserve.sizeBytes, inodes?.free)
    if (next.make) await this.#makeReserve()
    this.#isLow = next.isLow
  }

  async #makeReserve(): Promise<void> {
    const { reserve, log } = this.#options
    try {
      await reserve.make()
    } catch (error) {
      log.warn({ path: reserve.path, reason: errorMessage(error) }, 'could not create the disk reserve')
    }
  }

  #managerDisk({ path, freeBytes, inodes }: DiskSpace): ManagerDisk {
    if (!this.#isWanted || !this.#isLow) return ROOM
    const isStalled = this.#options.clock.nowMs() - this.#stalledMs < STALLED_MS
    const scarce = inodes && inodes.free < 3 * RESERVE_INODES && { freeInodes: inodes.free }
    return { kind: 'low', path, freeBytes, wantedBytes: 2 * this.#options.reserve.sizeBytes, isStalled, ...scarce }
  }

  #publish(state: DiskState): void {
    const before = this.#state
    this.#state = state
    const { manager } = state
    if (manager.kind !== before.manager.kind) {
      if (manager.kind === 'low')
        this.#options.log.warn({ ...manager }, `disk almost full, new writes are refused: ${scarceText(manager)} free`)
      else this.#options.log.info({}, 'the disk has free space again: writes are accepted')
    }
    if (state.pressure === before.pressure && JSON.stringify(manager) === JSON.stringify(before.manager)) return
    for (const listener of [...this.#listeners]) listener(state)
  }

  /** Asks in the background, and never twice at a time, because a large cache takes long to measure. */
  #askForCache(): void {
    const { buildCacheBytes, clock } = this.#options
    if (!buildCacheBytes || clock.nowMs() - this.#cacheAskMs < BUILD_CACHE_MS) return
    this.#cacheAskMs = Number.POSITIVE_INFINITY
    const note = (bytes: number): void => {
      this.#cacheBytes = bytes
      this.#cacheAskMs = clock.nowMs()
    }
    buildCacheBytes().then(note, () => note(0))
  }

  /** Asks the engine for its folders in the background, because the engine may hang. */
  #askEngine(): void {
    const { engineFolders, clock } = this.#options
    const againMs = this.#engineFolders.length === 0 ? ENGINE_RETRY_MS : ENGINE_FOLDERS_MS
    if (clock.nowMs() - this.#engineAskMs < againMs) return
    this.#engineAskMs = clock.nowMs()
    engineFolders().then(
      (folders) => {
        if (folders.length === 0 || folders.join() === this.#engineFolders.join()) return
        this.#engineFolders = folders
        this.#wake.abort()
      },
      () => {}, // a later measurement asks again
    )
  }
}
