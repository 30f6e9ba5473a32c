// Finds folders with unencrypted keys, so that `status` can name them. Autolock encrypts only the keys in use, not those set aside earlier.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Lists the folders with unencrypted keys. The swarm directory is searched only once; later calls only check the folders found then, to
 * notice when the user has removed them.
 */
export class ClearKeys {
  readonly #directory: string
  #folders: readonly string[] | undefined

  /** @param directory the swarm directory under the data root */
  constructor(directory: string) {
    this.#directory = directory
  }

  folders(): readonly string[] {
    this.#folders ??= namesIn(this.#directory)
      .filter((name) => /^(damaged|earlier)-\d+$/.test(name))
      .map((name) => join(this.#directory, name))
    this.#folders = this.#folders.filter((folder) =>
      namesIn(folder).some((name) => hasClearKey(name, join(folder, name))),
    )
    return this.#folders
  }

  /** Makes the next call of `folders` search the swarm directory again. Call this after keys were set aside. */
  searchAgain(): void {
    this.#folders = undefined
  }
}

function hasClearKey(name: string, path: string): boolean {
  if (name.startsWith('identity.json')) return textOf(path).includes('PRIVATE KEY')
  return name.startsWith('raft.key') && /^[^{]/.test(textOf(path))
}

/** The names in a folder; empty if it cannot be read, for example because the user is deleting it. */
function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1')
  } catch {
    return ''
  }
}
