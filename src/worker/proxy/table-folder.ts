// The worker's files for one proxy: the routing table, mounted read-only in the container, and state for a restarted worker.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { chown, mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { inSlices, type Steps } from '../../lib/async/slices.ts'
import { SystemRandom } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { TABLE_FOLDER } from '../caddy/caddy-lookup.ts'
import type { FileMount } from '../docker/container-body.ts'
import type { EngineSecurity } from '../docker/describe-engine.ts'
import type { TaskFiles } from '../docker/task-files.ts'

const TABLE = 'table'
const SECRET = 'table-secret'
const NOTE = 'loaded'
const SCRATCH = 'scratch'
/** How long unused files in the table's `links/` folder are kept. A request in progress may just have read an entry that refers to one. */
const LINGER_MS = 60_000

export async function tableMount(
  files: TaskFiles,
  taskId: string,
  { rootUid, rootGid }: Pick<EngineSecurity, 'rootUid' | 'rootGid'>,
): Promise<FileMount> {
  await files.put(taskId, SECRET, new SystemRandom().id())
  const source = files.pathOf(taskId, TABLE)
  await mkdir(source, { recursive: true, mode: 0o700 })
  await chown(source, rootUid, rootGid)
  return { source, target: TABLE_FOLDER }
}

/** Reads and writes one proxy's files synchronously, which is harmless on tmpfs. No method recreates a removed task's folder. */
export class TableFolder {
  readonly #folder: string
  readonly #clock: Clock
  /** the content of each file of the table, by path; undefined if the files must be read again */
  #present: Map<string, string> | undefined
  #unusedSinceMs = new Map<string, number>()

  constructor(files: TaskFiles, taskId: string, clock: Clock) {
    this.#folder = files.pathOf(taskId, '')
    this.#clock = clock
  }

  /** The secret in the URL at which Caddy gets its certificates. undefined if an older worker created the container without a table. */
  get secret(): string | undefined {
    return this.#read(SECRET)
  }

  /**
   * What the worker has last loaded into Caddy (see proxy-loader.ts). It is kept in a file, so that it survives a restart of the worker.
   */
  get note(): string | undefined {
    return this.#read(NOTE)
  }

  set note(text: string | undefined) {
    if (text === undefined) rmSync(join(this.#folder, NOTE), { force: true })
    else put(this.#folder, NOTE, text)
  }

  /** Makes the table's files equal to `wanted`. Writes them in the given order, and only then removes the files that are not wanted. */
  async write(wanted: ReadonlyMap<string, string>): Promise<void> {
    const present = this.#present
    this.#present = undefined
    this.#present = await inSlices(this.#change(present, wanted), this.#clock)
  }

  *#change(known: Map<string, string> | undefined, wanted: ReadonlyMap<string, string>): Steps<Map<string, string>> {
    const present = known ?? new Map<string, string>()
    if (!known) yield* this.#list('', present)
    for (const [path, content] of wanted) {
      if (present.get(path) === content) continue
      this.#makeFolder(dirname(path))
      put(this.#inTable(''), path, content)
      present.set(path, content)
      yield
    }
    const nowMs = this.#clock.nowMs()
    const unusedSinceMs = new Map<string, number>()
    for (const path of present.keys()) {
      if (wanted.has(path)) continue
      const sinceMs = this.#unusedSinceMs.get(path) ?? nowMs
      if (path.startsWith('links/') && nowMs < sinceMs + LINGER_MS) unusedSinceMs.set(path, sinceMs)
      else {
        this.#remove(path)
        present.delete(path)
        yield
      }
    }
    this.#unusedSinceMs = unusedSinceMs
    return present
  }

  *#list(folder: string, found: Map<string, string>): Steps<void> {
    for (const entry of readdirSync(this.#inTable(folder), { withFileTypes: true })) {
      const path = join(folder, entry.name)
      if (entry.isDirectory()) yield* this.#list(path, found)
      else found.set(path, readFileSync(this.#inTable(path), 'utf8'))
      yield
    }
  }

  #makeFolder(folder: string): void {
    if (folder === '.' || existsSync(this.#inTable(folder))) return
    this.#makeFolder(dirname(folder))
    mkdirSync(this.#inTable(folder))
    chmodSync(this.#inTable(folder), 0o755)
  }

  /** Removes a file of the table, and the folders that become empty by that, except the top folders that all hosts share. */
  #remove(path: string): void {
    rmSync(this.#inTable(path), { force: true })
    for (let folder = dirname(path); folder.split('/').length > 2; folder = dirname(folder)) {
      if (readdirSync(this.#inTable(folder)).length > 0) return
      rmdirSync(this.#inTable(folder))
    }
  }

  #read(name: string): string | undefined {
    const path = join(this.#folder, name)
    return existsSync(path) ? readFileSync(path, 'utf8') : undefined
  }

  #inTable(path: string): string {
    return join(this.#folder, TABLE, path)
  }
}

/**
 * Replaces a file below `folder` atomically. The file is created in that folder, because it keeps the SELinux label of the place where it
 * was created. It is world-readable, since the container's root may be another user on the host. The mode of the task's folder keeps other
 * users out.
 */
function put(folder: string, path: string, content: string): void {
  const scratch = join(folder, SCRATCH)
  writeFileSync(scratch, content)
  chmodSync(scratch, 0o644)
  renameSync(scratch, join(folder, path))
}
