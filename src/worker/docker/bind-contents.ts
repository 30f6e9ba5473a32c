// Computes a digest of each small bind source, so that the leader can tell whether two nodes have the same contents. A node that dies
// leaves its last report behind, so a change withdraws the digest at once.

import { createHash } from 'node:crypto'
import { type BigIntStats, constants, type FSWatcher, watch } from 'node:fs'
import { lstat, open, opendir, readlink, realpath, stat } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { EMPTY_FOLDER } from '../../api/mounts/bind-sources.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { decodeName, encodeName, fsPath } from '../../lib/files/byte-names.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { exclusiveDeviceOf } from './exclusive-device.ts'

export const MAX_COMPARED_FILES = 100
export const MAX_COMPARED_BYTES = 1024 * 1024
/** A source that has changed gets no digest for this long, so that a busy one causes no stream of reports. */
export const QUIET_MS = 5_000
const ANSWER_WITHIN_MS = 1000

interface Entry {
  readonly path: string
  readonly stats: BigIntStats
}

interface Source {
  /** The names, sizes and times at the last scan; undefined before the first one. */
  outline?: string
  changedMs: number
  /** undefined until the first scan has ended */
  digest?: string
  /** set while the source is a folder that is too large for a digest */
  identity?: string | undefined
  device?: string | undefined
  watchers: FSWatcher[]
  look?: Promise<void> | undefined
}

export class BindContents {
  readonly #clock: Clock
  readonly #onChange: () => void
  /** A call on a disk that hangs holds one of Node's four threads, so only one runs at a time. */
  readonly #queue = new Mutex()
  readonly #sources = new Map<string, Source>()

  /** @param onChange is called when a source with a digest has changed */
  constructor(clock: Clock, onChange: () => void) {
    this.#clock = clock
    this.#onChange = onChange
  }

  /**
   * The value of `NodeDescription.BindContents`. Answers within a second, never rejects, and stops watching all other paths.
   * @param unread paths whose files are not read, so that they get a digest only as an empty folder
   */
  async digestsOf(read: readonly string[], unread: readonly string[] = []): Promise<Readonly<Record<string, string>>> {
    const paths = [...read, ...unread]
    for (const [path, source] of this.#sources) {
      if (paths.includes(path)) continue
      withdraw(source)
      this.#sources.delete(path)
    }
    if (paths.length === 0) return {}
    const over = new AbortController()
    const looks = Promise.all(paths.map((path) => this.#begin(path, read.includes(path) ? entriesOf : emptyFolderOf)))
    await Promise.race([looks, sleep(this.#clock, ANSWER_WITHIN_MS, over.signal)])
    over.abort()
    return Object.fromEntries(
      paths.flatMap((path) => {
        const digest = this.#sources.get(path)?.digest
        return digest === undefined || (digest !== EMPTY_FOLDER && !read.includes(path)) ? [] : [[path, digest]]
      }),
    )
  }

  /** The value of `NodeDescription.LargeFolders`, as `digestsOf` has last found it. */
  largeFolders(): Readonly<Record<string, string>> {
    return Object.fromEntries(
      [...this.#sources].flatMap(([path, { identity }]) => (identity ? [[path, identity]] : [])),
    )
  }

  /** The same for `NodeDescription.FolderDevices`. */
  folderDevices(): Readonly<Record<string, string>> {
    return Object.fromEntries([...this.#sources].flatMap(([path, { device }]) => (device ? [[path, device]] : [])))
  }

  #begin(path: string, list: typeof entriesOf): Promise<void> {
    const source: Source = this.#sources.get(path) ?? { changedMs: -Infinity, watchers: [] }
    this.#sources.set(path, source)
    source.look ??= this.#queue
      .run(() => this.#look(path, source, list))
      .catch(() => withdraw(source))
      .finally(() => {
        source.look = undefined
      })
    return source.look
  }

  async #look(path: string, source: Source, list: typeof entriesOf): Promise<void> {
    const entries = await list(path)
    const identity = list === entriesOf && entries.length === 0 ? await identityOf(path) : undefined
    source.device = identity && (await exclusiveDeviceOf(path))
    source.identity = identity
    const outline = outlineOf(entries)
    if (source.outline !== undefined && source.outline !== outline) this.#changed(source)
    source.outline = outline
    if (source.digest) return
    const { changedMs } = source
    if (entries.length === 0 || this.#clock.nowMs() - changedMs < QUIET_MS) return withdraw(source)
    const onEvent = (): void => {
      this.#changed(source)
      this.#onChange()
    }
    // The watch of a folder also reports on its files.
    for (const entry of entries.filter(({ stats }, at) => at === 0 || stats.isDirectory()))
      source.watchers.push(watch(fsPath(entry.path), { persistent: false }, onEvent).on('error', onEvent))
    const digest = await digestOf(entries)
    const isSame = outlineOf(await list(path)) === outline && source.changedMs === changedMs
    if (isSame && this.#sources.get(path) === source) source.digest = digest
    else withdraw(source)
  }

  #changed(source: Source): void {
    source.changedMs = this.#clock.nowMs()
    withdraw(source)
  }
}

function withdraw(source: Source): void {
  source.digest = ''
  for (const watcher of source.watchers.splice(0)) watcher.close()
}

/** The source itself, followed by its contents; empty if they exceed the limits. Links inside it are not followed. */
async function entriesOf(source: string): Promise<readonly Entry[]> {
  const paths = [decodeName(await realpath(source, 'buffer'))]
  const entries: Entry[] = []
  let bytes = 0
  for (const path of paths) {
    const stats = await lstat(fsPath(path), { bigint: true })
    if (stats.isFile()) bytes += Number(stats.size)
    if (bytes > MAX_COMPARED_BYTES) return []
    entries.push({ path, stats })
    if (!stats.isDirectory()) continue
    for await (const { name } of await opendir(fsPath(path), { encoding: 'latin1' }))
      if (paths.push(join(path, decodeName(Buffer.from(name, 'latin1')))) > MAX_COMPARED_FILES + 1) return []
  }
  return entries.sort((a, b) => compareText(a.path, b.path))
}

async function emptyFolderOf(source: string): Promise<readonly Entry[]> {
  const path = decodeName(await realpath(source, 'buffer'))
  const stats = await lstat(fsPath(path), { bigint: true })
  if (!stats.isDirectory()) return []
  for await (const _entry of await opendir(fsPath(path))) return []
  return [{ path, stats }]
}

async function identityOf(source: string): Promise<string | undefined> {
  const stats = await stat(source, { bigint: true })
  return stats.isDirectory() ? `${stats.ino}-${stats.birthtimeNs}` : undefined
}

function outlineOf(entries: readonly Entry[]): string {
  return entries.map(({ path, stats }) => [path, stats.ino, stats.size, stats.ctimeNs].join('\0')).join('\0')
}

/** Times, owners and modes do not count, because they often differ between two copies of a file. */
async function digestOf(entries: readonly Entry[]): Promise<string> {
  const root = entries[0]!
  if (entries.length === 1 && root.stats.isDirectory()) return EMPTY_FOLDER
  const hash = createHash('sha256')
  for (const entry of entries) {
    const contents = await contentsOf(entry)
    const type = Number(entry.stats.mode) & constants.S_IFMT
    hash.update(encodeName(`${relative(root.path, entry.path)}\0${type}\0${contents.length}\0`)).update(contents)
  }
  return hash.digest('base64url')
}

async function contentsOf({ path, stats }: Entry): Promise<Buffer> {
  if (stats.isSymbolicLink()) return readlink(fsPath(path), 'buffer')
  if (!stats.isFile()) return Buffer.alloc(0)
  // A task may have put a link or a pipe in the file's place.
  const file = await open(fsPath(path), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(Number(stats.size)), 0, Number(stats.size), 0)
    return buffer.subarray(0, bytesRead)
  } finally {
    await file.close()
  }
}
