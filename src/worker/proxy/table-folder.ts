// Writes the files of a proxy's table, which is mounted read-only in its container.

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
import { dirname, join } from 'node:path'
import { inSlices, type Steps } from '../../lib/async/slices.ts'
import type { Clock } from '../../lib/time/clock.ts'

const SCRATCH = 'scratch'

/** The name of a host's file or folder: `+.example.com` for a wildcard, `+` for every host. */
export function hostKey(host: string): string {
  return host.replace(/^\*|^$/, '+')
}

/** Reads and writes one proxy's files synchronously, which is harmless on tmpfs. No method recreates a removed task's folder. */
export class TableFolder {
  readonly #folder: string
  readonly #clock: Clock
  readonly #lingerMs: (path: string) => number
  /** the content of each file of the table, by path; undefined if the files must be read again */
  #present: Map<string, string> | undefined
  #unusedSinceMs = new Map<string, number>()

  /** @param lingerMs how long a file that is no longer wanted is kept */
  constructor(folder: string, clock: Clock, lingerMs: (path: string) => number = () => 0) {
    this.#folder = folder
    this.#clock = clock
    this.#lingerMs = lingerMs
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
      put(this.#folder, path, content)
      present.set(path, content)
      yield
    }
    const nowMs = this.#clock.nowMs()
    const unusedSinceMs = new Map<string, number>()
    for (const path of present.keys()) {
      if (wanted.has(path)) continue
      const sinceMs = this.#unusedSinceMs.get(path) ?? nowMs
      if (nowMs < sinceMs + this.#lingerMs(path)) unusedSinceMs.set(path, sinceMs)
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

  #inTable(path: string): string {
    return join(this.#folder, path)
  }
}

/**
 * Replaces a file below `folder` atomically. The file is created in that folder, because it keeps the SELinux label of the place where it
 * was created. It is world-readable, since the container's root may be another user on the host. The mode of the task's folder keeps other
 * users out.
 */
export function put(folder: string, path: string, content: string): void {
  const scratch = join(folder, SCRATCH)
  writeFileSync(scratch, content)
  chmodSync(scratch, 0o644)
  renameSync(scratch, join(folder, path))
}

/** What `put` has written; undefined if there is no such file. */
export function textIn(folder: string, name: string): string | undefined {
  const path = join(folder, name)
  return existsSync(path) ? readFileSync(path, 'utf8') : undefined
}
