// The folders of a simulated machine that tasks bind: on its root disk, on a data disk that may not be mounted, or on a file server.
// Like a volume, a folder is the list of all writes to it.

import { EMPTY_FOLDER, isWithin } from '../../../src/api/mounts/bind-sources.ts'
import type { BindSourceState } from '../../../src/api/spec.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import type { DiskAccess } from '../../../src/worker/disks/disk-access.ts'
import { QUIET_MS } from '../../../src/worker/docker/bind-contents.ts'
import type { SourceReaders } from '../../../src/worker/tasks/source-describer.ts'
import type { Write } from './simulated-volumes.ts'

export const MOUNT_POINT = '/mnt/disk'
export const FILE_SERVER = '/net'

/** by path */
export type FileSystem = Map<string, Write[]>

export class SimulatedFolders {
  /** Whether a folder with files is too large for a digest. */
  areLarge = false
  /** called when the node has renamed a folder, or one changes whose digest it has reported */
  onChange: () => void = () => {}
  readonly #host: string
  readonly #clock: Clock
  readonly #root: FileSystem = new Map([[MOUNT_POINT, []]])
  readonly #disk: FileSystem = new Map([[MOUNT_POINT, []]])
  readonly #server: FileSystem
  readonly #changedMs = new Map<string, number>()
  readonly #watched = new Set<string>()
  #isMounted = true
  #noted: string | undefined
  #large: Readonly<Record<string, string>> = {}

  /** @param server what all machines have mounted at FILE_SERVER */
  constructor(host: string, clock: Clock, server: FileSystem) {
    this.#host = host
    this.#clock = clock
    this.#server = server
  }

  /** Whether the data disk is not mounted, and nothing has been written in its place. */
  get lacksDisk(): boolean {
    return (
      !this.#isMounted && ![...this.#root].some(([path, writes]) => isWithin(path, MOUNT_POINT) && writes.length > 0)
    )
  }

  /** Never hides files. */
  mount(): void {
    this.#isMounted ||= this.lacksDisk
  }

  unmount(): void {
    this.#isMounted = false
  }

  isMountPoint(path: string): boolean {
    return path === MOUNT_POINT && this.#isMounted
  }

  /** undefined if the folder is missing */
  at(path: string): Write[] | undefined {
    return this.#fileSystemOf(path).get(path)
  }

  /** Also those on a disk that is not mounted, and those that it hides. */
  all(): readonly (readonly [path: string, writes: readonly Write[]])[] {
    return [...this.#root, ...this.#disk, ...this.#server]
  }

  /** Creates, replaces or deletes a folder. */
  set(path: string, writes: readonly Write[] | undefined): void {
    if (writes) this.#fileSystemOf(path).set(path, [...writes])
    else this.#fileSystemOf(path).delete(path)
    this.#changed(path)
  }

  write(path: string, write: Write): void {
    this.at(path)?.push(write)
    this.#changed(path)
  }

  /** Gives the folder the first free name that begins with `keepAs`. */
  rename(path: string, keepAs: string): void {
    const writes = this.at(path)
    if (!writes) return
    let free = keepAs
    for (let number = 2; this.at(free); number++) free = `${keepAs}-${number}`
    this.set(free, writes)
    this.set(path, undefined)
    this.onChange()
  }

  readers(): SourceReaders {
    return {
      lookAtSources: async (paths) => Object.fromEntries(paths.map((path) => [path, this.#stateOf(path)])),
      digestSources: async (read, unread) => this.#digests(read, unread),
      largeFolders: () => this.#large,
    }
  }

  disks(): DiskAccess {
    return {
      lookAt: async (path) => {
        const on = this.#fileSystemOf(path)
        const id = on === this.#server ? 'server' : on === this.#disk ? 'disk' : 'root'
        const point = on === this.#server ? FILE_SERVER : on === this.#disk ? MOUNT_POINT : '/'
        const fileSystem = { id, name: id, point, kind: on === this.#server ? 'network' : 'local' } as const
        return { hasData: Boolean(this.at(path)?.length), fileSystem }
      },
      read: async () => this.#noted,
      write: async (text) => {
        this.#noted = text
      },
    }
  }

  #fileSystemOf(path: string): FileSystem {
    if (isWithin(path, FILE_SERVER)) return this.#server
    return this.#isMounted && isWithin(path, MOUNT_POINT) ? this.#disk : this.#root
  }

  #stateOf(path: string): BindSourceState {
    return !this.at(path) ? 'missing' : isWithin(path, FILE_SERVER) ? 'network' : 'local'
  }

  /** Follows BindContents. */
  #digests(read: readonly string[], unread: readonly string[]): Readonly<Record<string, string>> {
    const digests = [...read, ...unread].map((path) => [path, this.#digestOf(path)] as const)
    const told = digests.filter(([path, digest]) => digest === EMPTY_FOLDER || read.includes(path))
    this.#watched.clear()
    for (const [path, digest] of told) if (digest) this.#watched.add(path)
    this.#large = Object.fromEntries(read.flatMap((path) => (this.#isLarge(path) ? [[path, this.#host]] : [])))
    return Object.fromEntries(told)
  }

  #digestOf(path: string): string {
    const isBusy = this.#clock.nowMs() - (this.#changedMs.get(path) ?? -Infinity) < QUIET_MS
    return isBusy || this.#isLarge(path) ? '' : (this.at(path)?.at(-1)?.id ?? EMPTY_FOLDER)
  }

  #isLarge(path: string): boolean {
    return this.areLarge && Boolean(this.at(path)?.length)
  }

  #changed(path: string): void {
    this.#changedMs.set(path, this.#clock.nowMs())
    if (this.#watched.delete(path)) this.onChange()
  }
}
