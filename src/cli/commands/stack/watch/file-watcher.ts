// Reports changed files. A file system event only says where to look; changes are found by comparing the disk with the previous scan. So an
// atomic rename counts as one change, and a file that is created and deleted between two scans is not reported. The package Chokidar is not
// used, because it stops watching a folder that replaces a file.

import { type BigIntStats, existsSync, type FSWatcher, lstatSync, watch } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { errorCode, errorMessage } from '../../../../lib/errors.ts'
import { decodeName, fsPath, readNames } from '../../../../lib/files/byte-names.ts'
import { pathBelow } from '../../../../lib/files/local-path.ts'
import { type Clock, sleep } from '../../../../lib/time/clock.ts'
import { CliError } from '../../../line/cli-error.ts'

/** A path that was created, written or deleted. */
export interface FileChange {
  readonly path: string
  /** whether the path is a folder now, or was one before it was deleted */
  readonly isFolder: boolean
}

export interface FileWatcherOptions {
  /** the paths to watch: absolute and without symbolic links; they need not exist */
  readonly paths: readonly string[]
  readonly concerns: (path: string) => boolean
  readonly looksInto: (folder: string) => boolean
  /** the maximum number of watched files and folders together */
  readonly maxFiles: number
  readonly clock: Clock
  readonly warn: (text: string) => void
}

interface Folder {
  watcher: FSWatcher | undefined
  /** the fingerprint of each entry, by its name: FOLDER for a folder, or a string that changes whenever the file changes */
  readonly fingerprints: Map<string, string>
}

const FOLDER = 'folder'
/** Changes are batched until no event arrives for this long, because editors save in several steps, and Git writes many files. */
const QUIET_MS = 50
const MOST_WAITS = 10
/** After this many events in one batch, all folders are read again, because the kernel silently drops events when its queue is full. */
const FLOOD_EVENTS = 1_000

export class FileWatcher {
  /** All paths that existed at the start. */
  readonly found: readonly FileChange[]
  readonly #options: FileWatcherOptions
  readonly #roots: readonly string[]
  readonly #folders = new Map<string, Folder>()
  readonly #named = new Set<string>()
  #events = 0
  #files = 0
  #changes: FileChange[] = []
  #wake: () => void = () => {}

  /** @throws {CliError} if there are too many files */
  constructor(options: FileWatcherOptions) {
    this.#options = options
    // The parent folder is watched, because only its watcher notices when the path itself is replaced.
    const above = [...new Set(options.paths.map(existingAbove))]
    this.#roots = above.filter((one) => !above.some((other) => pathBelow(other, one)))
    try {
      for (const root of this.#roots) this.#read(root)
    } catch (error) {
      this.close()
      throw error
    }
    this.found = this.#changes.splice(0)
  }

  /** Yields batches of changes, until `signal` aborts. @throws {CliError} if there are too many files */
  async *changes(signal: AbortSignal): AsyncGenerator<readonly FileChange[]> {
    signal.addEventListener('abort', () => this.#wake(), { once: true })
    while (!signal.aborted) {
      if (this.#events === 0) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      }
      for (let waits = 0, seen = 0; seen !== this.#events && waits < MOST_WAITS; waits++) {
        seen = this.#events
        await sleep(this.#options.clock, QUIET_MS, signal)
      }
      if (signal.aborted) return
      // Sorting puts folders before their contents, so that no path is read through a symbolic link that has replaced a folder.
      for (const path of [...this.#named].sort()) this.#look(path)
      this.#named.clear()
      if (this.#events >= FLOOD_EVENTS) for (const root of this.#roots) this.#read(root)
      this.#events = 0
      if (this.#changes.length > 0) yield this.#changes.splice(0)
    }
  }

  close(): void {
    for (const { watcher } of this.#folders.values()) watcher?.close()
  }

  #look(path: string): void {
    const fingerprints = this.#folders.get(dirname(path))?.fingerprints
    const name = basename(path)
    // A file system event for the path counts as a change even if the file's fingerprint is unchanged, because two writes within one kernel tick
    // get the same timestamp.
    const isNamed = this.#named.delete(path)
    if (!fingerprints) return
    const [before, now] = [fingerprints.get(name), this.#fingerprintOf(path)]
    if (before === FOLDER && now !== FOLDER) this.#forget(path)
    if (now === undefined) fingerprints.delete(name)
    else fingerprints.set(name, now)
    this.#files += Number(now !== undefined) - Number(before !== undefined)
    if (this.#files > this.#options.maxFiles) {
      throw new CliError(
        `more than ${this.#options.maxFiles} files to watch, at ${path}: leave folders out with "ignore" or .dockerignore`,
      )
    }
    const hasChanged = before !== now || (isNamed && now !== undefined && now !== FOLDER)
    if (hasChanged) this.#changes.push({ path, isFolder: (now ?? before) === FOLDER })
    if (now === FOLDER) this.#read(path)
  }

  #fingerprintOf(path: string): string | undefined {
    let stats: BigIntStats
    try {
      stats = lstatSync(fsPath(path), { bigint: true })
    } catch {
      return undefined
    }
    if (stats.isDirectory()) return this.#options.looksInto(path) ? FOLDER : undefined
    const isCopyable = stats.isFile() || stats.isSymbolicLink()
    return isCopyable && this.#options.concerns(path) ? `${stats.ino} ${stats.size} ${stats.ctimeNs}` : undefined
  }

  /**
   * Watches a folder and reads its entries. An existing watcher is replaced, because another folder may now have this name. The entries are
   * read after the watch has begun, so that no file is missed.
   */
  #read(path: string): void {
    const folder = this.#folders.get(path) ?? { watcher: undefined, fingerprints: new Map<string, string>() }
    this.#folders.set(path, folder)
    folder.watcher?.close()
    const names = new Set(folder.fingerprints.keys())
    try {
      folder.watcher = watch(fsPath(path), 'buffer', (_, name) =>
        this.#notice(name === null ? path : join(path, decodeName(name))),
      )
      folder.watcher.on('error', () => this.#notice(path))
      for (const name of readNames(path)) names.add(name)
    } catch (error) {
      const code = errorCode(error)
      if (code === 'ENOSPC' || code === 'EMFILE') {
        throw new CliError(
          `the system cannot watch ${path}: raise fs.inotify.max_user_watches and max_user_instances, or leave folders out with "ignore"`,
        )
      }
      if (code !== 'ENOENT' && code !== 'ENOTDIR') this.#options.warn(`cannot watch ${path}: ${errorMessage(error)}`)
    }
    for (const name of names) this.#look(join(path, name))
  }

  #forget(path: string): void {
    const folder = this.#folders.get(path)
    this.#folders.delete(path)
    folder?.watcher?.close()
    for (const [name, fingerprint] of folder?.fingerprints ?? []) {
      if (fingerprint === FOLDER) this.#forget(join(path, name))
      this.#changes.push({ path: join(path, name), isFolder: fingerprint === FOLDER })
      this.#files--
    }
  }

  #notice(path: string): void {
    this.#named.add(path)
    this.#events++
    this.#wake()
  }
}

function existingAbove(path: string): string {
  const above = dirname(path)
  return existsSync(fsPath(above)) || above === path ? above : existingAbove(above)
}
