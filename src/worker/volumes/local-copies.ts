// Reads busy volumes at one moment into copies on their own node, so that whoever then reads these copies cannot prolong a pause. If the
// disk has plenty of room, a copy stays for the next time: only changes are copied then, and its unchanged files keep their inodes, by
// which restic skips them. The leader does not know these copies, and no volume is recovered from them.

import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, rename, statfs } from 'node:fs/promises'
import { hostname } from 'node:os'
import { dirname, join } from 'node:path'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Changes, SourceVolume } from '../../api/volumes/commands.ts'
import type { RequiredVolume } from '../../api/volumes/record.ts'
import { KeyedMutex } from '../../lib/async/keyed-mutex.ts'
import { Scope, unlessAborted } from '../../lib/async/scope.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { duplexPair } from '../../lib/net/duplex-pair.ts'
import { BufferCollector } from '../../lib/process/buffer-collector.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { CopyStore } from './copy-store.ts'
import { measureTree, removeTree, reserveBytes } from './directories.ts'
import type { NodeVolumes, Sender } from './node-volumes.ts'
import type { ReceiveOptions } from './rsync.ts'

export interface LocalCopiesOptions {
  readonly root: string
  readonly hasReflinks: boolean
  readonly source: Pick<NodeVolumes, 'send'> & {
    directoryOf(volume: RequiredVolume): Promise<string>
    /** As `NodeVolumes.freeze`, but leaves the lineages alone. `whileFrozen` gets the folders with the frozen files. */
    freeze(
      volumes: readonly SourceVolume[],
      maxPauseMs: number,
      whileFrozen: (folders: readonly string[]) => Promise<unknown>,
      signal: AbortSignal,
    ): Promise<number>
  }
  readonly clock: Clock
  readonly random: Random
}

type Tolerance = Pick<ReceiveOptions, 'hasHostWriters'>
type Source = SourceVolume & Tolerance

export interface MomentRequest {
  readonly volumes: readonly (RequiredVolume & Tolerance)[]
  readonly maxPauseMs: number
}

export interface Moment {
  /** for each volume, the folder with its files, which is named `data` */
  readonly directories: readonly string[]
  readonly pauseMs: number
  /** the monotonic time of the moment */
  readonly stillMs: number
}

/** As for copies on other nodes: after a long pass, much may have changed, so another one follows before the pause. */
const LONG_PASS_MS = 5_000
const MAX_LIVE_PASSES = 3
/** Local copies go when less of the disk is free than this share, and than these bytes. */
const SHORT = { share: 0.15, maxBytes: 20 * 1024 ** 3 }
/** Copies are also deleted unless the free space is this many times their size, so that they leave room for services. */
const FREE_PER_KEPT = 4

export class LocalCopies {
  readonly #options: LocalCopiesOptions
  readonly #store: CopyStore
  readonly #mutex = new KeyedMutex()
  /** the ids of the copies that each call of `during` uses or waits for */
  readonly #wanted = new Set<readonly string[]>()
  /** the disk space of the copies that were used since swarmd has started, by id */
  readonly #sizes = new Map<string, number>()

  constructor(options: LocalCopiesOptions) {
    this.#options = options
    this.#store = new CopyStore(options.root, options.clock, options.random)
  }

  /** Reads the volumes, and calls `work` after all containers have resumed. */
  async during<T>(request: MomentRequest, signal: AbortSignal, work: (moment: Moment) => Promise<T>): Promise<T> {
    // The ids differ from those of the records, so that a transfer to another node never takes this freeze for its own.
    const volumes = request.volumes.map((source) => ({ ...source, id: idOf(source.name) }))
    const ids = volumes.map(({ id }) => id)
    const directories = ids.map((id) => this.#store.filesOf(id, 'incoming'))
    this.#wanted.add(ids)
    try {
      return await this.#mutex.run(ids, async () =>
        work({ ...(await this.#read(volumes, request.maxPauseMs, signal)), directories }),
      )
    } finally {
      this.#wanted.delete(ids)
      await this.trim()
    }
  }

  /** Whether `during` could copy a volume of this size now. */
  async hasRoomFor(name: string, diskBytes: number): Promise<boolean> {
    return this.#canClone(name) || this.#isReusable(idOf(name)) || diskBytes <= (await this.#roomBytes())
  }

  /** Deletes the idle copies of volumes that are not in `keep`, and others while the disk is short. */
  async trim(keep?: readonly string[]): Promise<void> {
    const { root } = this.#options
    const kept = keep && new Set(keep.map(idOf))
    for (const id of await namesIn(root)) {
      const { bavail, blocks, bsize } = await statfs(root)
      const keptBytes = [...this.#sizes.values()].reduce((sum, bytes) => sum + bytes, 0)
      const leastBytes = Math.min(blocks * bsize * SHORT.share, SHORT.maxBytes)
      const isShort = bavail * bsize < Math.max(leastBytes, FREE_PER_KEPT * keptBytes)
      if (isShort || !this.#isReusable(id) || kept?.has(id) === false) await this.#drop(id)
    }
  }

  drop(name: string): Promise<void> {
    return this.#drop(idOf(name))
  }

  /** The folder of a bind mount may be on another file system. */
  #canClone(name: string): boolean {
    return this.#options.hasReflinks && !isFolder(name)
  }

  /** A clone is not, since nothing says which changes it has. */
  #isReusable(id: string): boolean {
    return existsSync(join(this.#options.root, id, 'incoming/since'))
  }

  async #drop(id: string): Promise<void> {
    if (![...this.#wanted].some((ids) => ids.includes(id))) await this.#mutex.run(id, () => this.#remove(id))
  }

  /** Renames the copy first, so that a half-deleted one is never brought up to date. */
  async #remove(id: string): Promise<void> {
    const path = join(this.#options.root, id)
    const discarded = join(path, 'discarded')
    await removeTree(discarded)
    if (existsSync(join(path, 'incoming'))) await rename(join(path, 'incoming'), discarded)
    await removeTree(path)
    this.#sizes.delete(id)
  }

  async #read(
    volumes: readonly Source[],
    maxPauseMs: number,
    signal: AbortSignal,
  ): Promise<Omit<Moment, 'directories'>> {
    const { clock } = this.#options
    const lack = await this.#makeRoom(volumes, signal)
    if (lack && !volumes.every(({ name }) => this.#canClone(name))) throw lack
    if (lack) return this.#clone(volumes, maxPauseMs, signal)
    // A first copy takes longer than an update, so more has changed meanwhile.
    const leastPasses = volumes.every(({ id }) => this.#isReusable(id)) ? 1 : 2
    try {
      for (let pass = 1; pass <= MAX_LIVE_PASSES; pass++) {
        const startMs = clock.nowMs()
        for (const volume of volumes) await this.#copy([volume], undefined, signal)
        if (pass >= leastPasses && clock.nowMs() - startMs < LONG_PASS_MS) break
      }
      return await this.#copy(volumes, maxPauseMs, signal)
    } catch (error) {
      if (errorCode(error) === 'VOLUME_DISK_FULL') for (const { id } of volumes) await this.#remove(id)
      throw error
    }
  }

  /** Deletes other volumes' copies if the new ones need their room. Returns the error for copies that still do not fit. */
  async #makeRoom(volumes: readonly SourceVolume[], signal: AbortSignal): Promise<CodedError | undefined> {
    const { root, source } = this.#options
    let neededBytes = 0
    const sizes = new Map<string, number>()
    for (const volume of volumes) {
      const { diskBytes } = await measureTree(await source.directoryOf(volume), signal)
      const keptBytes = this.#isReusable(volume.id) ? (this.#sizes.get(volume.id) ?? diskBytes) : 0
      neededBytes += Math.max(0, diskBytes - keptBytes)
      sizes.set(volume.id, diskBytes)
    }
    for (const id of await namesIn(root)) if (neededBytes > (await this.#roomBytes())) await this.#drop(id)
    const leftBytes = await this.#roomBytes()
    if (neededBytes > leftBytes) {
      const lack = `needs ${bytesSize(neededBytes)}, but ${root} has room for ${bytesSize(leftBytes)}`
      return new CodedError('VOLUME_DISK_FULL', `a local copy ${lack}: free some space`)
    }
    for (const [id, diskBytes] of sizes) this.#sizes.set(id, diskBytes)
    return undefined
  }

  async #roomBytes(): Promise<number> {
    const { root } = this.#options
    await mkdir(root, { recursive: true, mode: 0o700 })
    const space = await statfs(root)
    return Math.max(0, space.bavail * space.bsize - reserveBytes(space))
  }

  /** Takes reflink clones, which need no room. Their inodes are new each time, so restic has to read all files. */
  async #clone(
    volumes: readonly SourceVolume[],
    maxPauseMs: number,
    signal: AbortSignal,
  ): Promise<Omit<Moment, 'directories'>> {
    const { source, clock } = this.#options
    for (const { id } of volumes) await this.#remove(id)
    let stillMs = 0
    const keep = async (clones: readonly string[]): Promise<void> => {
      stillMs = clock.nowMs()
      for (const [at, { id }] of volumes.entries()) {
        const files = this.#store.filesOf(id, 'incoming')
        await mkdir(dirname(files), { recursive: true, mode: 0o700 })
        await rename(clones[at]!, files)
      }
    }
    // Without a pause, `freeze` would give the volumes' own folders.
    const pauseMs = await source.freeze(volumes, Math.max(1, maxPauseMs), keep, signal)
    return { pauseMs, stillMs }
  }

  /**
   * One pass. To keep the pause short, the receivers prepare before it, and verify and sync after it.
   * @param maxPauseMs undefined: the containers keep running
   */
  async #copy(
    volumes: readonly Source[],
    maxPauseMs: number | undefined,
    signal: AbortSignal,
  ): Promise<Omit<Moment, 'directories'>> {
    const { source, clock } = this.#options
    const isLive = maxPauseMs === undefined
    const scope = new Scope(signal)
    const moment = { pauseMs: 0, stillMs: 0 }
    const preparing = volumes.map((volume) => this.#receive(volume, isLive, scope))
    scope.spawn('send', async (running) => {
      const senders = await unlessAborted(Promise.all(preparing), running)
      if (!senders) return
      const send = (): Promise<unknown> => {
        moment.stillMs = clock.nowMs()
        return Promise.all(senders.map((one) => one()))
      }
      if (isLive) await send()
      else moment.pauseMs = await source.freeze(volumes, maxPauseMs, send, running)
    })
    try {
      await scope.wait()
    } finally {
      await scope.close()
    }
    signal.throwIfAborted()
    return moment
  }

  /** Starts a receiver. When it is ready, this resolves with the function that sends it the volume. */
  #receive({ hasHostWriters, ...volume }: Source, isLive: boolean, scope: Scope): Promise<() => Promise<void>> {
    const { signal } = scope
    const collector = new BufferCollector()
    const [near, far] = duplexPair((sizeBytes) => collector.count(sizeBytes))
    const send = (sinceMs: number, onChanges: (changes: Changes) => void): Promise<void> =>
      this.#options.source
        .send({ kind: 'send', volume, sinceMs }, { bytes: far, onChanges }, signal)
        .finally(() => far.end())
    return new Promise((onReady) => {
      const changesSince = async (sinceMs: number): Promise<Changes> => {
        const sent = new Promise<Changes>((onChanges) => onReady(() => send(sinceMs, onChanges)))
        const changes = await unlessAborted(sent, signal)
        if (!changes) throw signal.reason
        return changes
      }
      const sender: Sender = { bytes: near, changesSince, onProgress: () => {} }
      scope.spawn('receive', () =>
        this.#store.receive(
          { kind: 'receive', volume, keep: 0, isLive, pauses: !isLive, hasHostWriters },
          sender,
          signal,
        ),
      )
    })
  }
}

/** restic compares with the last snapshot of the same path, which must not be that of a namesake on another node. */
function idOf(name: string): string {
  return createHash('sha256').update(`${hostname()}/${name}`).digest('hex').slice(0, 20)
}
