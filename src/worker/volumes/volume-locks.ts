// The locks that keep a node's operations on volumes apart. An operation that needs the catalog's lock and another one takes the catalog's
// last, or both at once. Two operations that took them in opposite orders would wait for each other forever.

import { KeyedMutex } from '../../lib/async/keyed-mutex.ts'

const CATALOG = 'catalog'

export class VolumeLocks {
  readonly #mutex = new KeyedMutex()

  /** For listing, installing, renaming and removing volumes. */
  catalog<T>(work: () => Promise<T>): Promise<T> {
    return this.#mutex.run(CATALOG, work)
  }

  /** For freezing these volumes, changing their files, or running a command in their containers. */
  volumes<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    return this.#mutex.run(names.map(volumeKey), work)
  }

  volumeAndCatalog<T>(name: string, work: () => Promise<T>): Promise<T> {
    return this.#mutex.run([volumeKey(name), CATALOG], work)
  }

  /** For this node's copies of the volume whose record has this id. */
  copies<T>(id: string, work: () => Promise<T>): Promise<T> {
    return this.#mutex.run(`copies/${id}`, work)
  }

  /** Resolves when all operations have ended that run or wait now. */
  settled(): Promise<void> {
    return this.#mutex.settled()
  }
}

function volumeKey(name: string): string {
  return `volume/${name}`
}
