// Computes the digests of this node's folders that may be the copy for which a database server waits. A copy may still be in progress, so
// each description of the node begins another look.

import { isDeepStrictEqual } from 'node:util'
import type { DigestFolder } from '../../api/mounts/bind-sources.ts'
import type { NodeDescription } from '../../api/spec.ts'

export class CopyDigests {
  readonly #digestFolder: DigestFolder
  readonly #onChange: () => void
  #wanted: readonly string[] = []
  #digests: Readonly<Record<string, string>> = {}
  #look: AbortController | undefined

  constructor(digestFolder: DigestFolder, onChange: () => void) {
    this.#digestFolder = digestFolder
    this.#onChange = onChange
  }

  get facts(): Pick<NodeDescription, 'FolderCopies'> {
    return Object.keys(this.#digests).length > 0 ? { FolderCopies: this.#digests } : {}
  }

  /** Forgets all other directories. Does not wait for the digests, so that a large folder holds up no other news. */
  lookAt(directories: readonly string[]): void {
    if (!isDeepStrictEqual(directories, this.#wanted)) {
      this.close()
      this.#wanted = directories
      this.#set(Object.entries(this.#digests).filter(([directory]) => directories.includes(directory)))
    }
    if (this.#look || directories.length === 0) return
    this.#look = new AbortController()
    void this.#digestAll(directories, this.#look.signal)
  }

  close(): void {
    this.#look?.abort()
    this.#look = undefined
  }

  async #digestAll(directories: readonly string[], signal: AbortSignal): Promise<void> {
    const found: [string, string][] = []
    for (const directory of directories) {
      const digest = await this.#digestFolder(directory, signal)
      if (signal.aborted) return
      if (digest !== undefined) found.push([directory, digest])
    }
    this.#look = undefined
    this.#set(found)
  }

  #set(entries: readonly (readonly [string, string])[]): void {
    const before = this.#digests
    this.#digests = Object.fromEntries(entries)
    if (!isDeepStrictEqual(before, this.#digests)) this.#onChange()
  }
}
