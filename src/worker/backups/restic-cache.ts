// restic's cache of encrypted metadata on a node. Commands that store share one, which is deleted only while none of them runs. Commands
// that read data get an empty one each: they must see what a new machine would see, and their failure must not take files from a backup.

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Random } from '../../lib/random.ts'
import { removeTree } from '../volumes/directories.ts'

export class ResticCache {
  readonly #directory: () => Promise<string>
  readonly #random: Random
  #users = 0
  #isSuspect = false
  #cleaned: Promise<void> | undefined

  constructor(directory: () => Promise<string>, random: Random) {
    this.#directory = directory
    this.#random = random
  }

  /** @param blamesCache whether an error of `work` may come from the cache, which is then deleted when its last user ends */
  async shared<T>(work: (directory: string) => Promise<T>, blamesCache: (error: unknown) => boolean): Promise<T> {
    const directory = await this.#directory()
    if (this.#isSuspect) return this.empty(work)
    this.#users++
    try {
      return await work(directory)
    } catch (error) {
      this.#isSuspect ||= blamesCache(error)
      throw error
    } finally {
      if (--this.#users === 0 && this.#isSuspect) {
        await removeTree(directory).catch(() => {}) // the next failure tries again
        this.#isSuspect = false
      }
    }
  }

  async empty<T>(work: (directory: string) => Promise<T>): Promise<T> {
    const parent = `${await this.#directory()}-single`
    // A crash leaves such caches behind.
    this.#cleaned ??= removeTree(parent).catch(() => {})
    await this.#cleaned
    const directory = join(parent, this.#random.id())
    await mkdir(directory, { recursive: true, mode: 0o700 })
    try {
      return await work(directory)
    } finally {
      await removeTree(directory).catch(() => {})
    }
  }
}
