// Remembers which paths of a service have changed, so that each container gets the changes that it lacks, even if it starts later.

import type { Copy } from './watch-rule.ts'

export class SyncJournal {
  /** the latest change of each path, by its target path in the container */
  readonly #entries = new Map<string, { readonly copy: Copy; readonly version: number }>()
  /** for each image, the journal version up to which the image already contains the changes */
  readonly #images = new Map<string, number>()
  #version = 0
  #builtVersion = 0

  /** The journal's version, which rises with each recorded batch of changes. */
  get version(): number {
    return this.#version
  }

  record(copies: readonly Copy[]): void {
    this.#version++
    for (const copy of copies) this.#entries.set(copy.target, { copy, version: this.#version })
  }

  /** Call this before a rebuild: images that appear from now on contain all changes so far. */
  rebuilds(): void {
    this.#builtVersion = this.#version
  }

  sawImage(image: string): void {
    if (!this.#images.has(image)) this.#images.set(image, this.#builtVersion)
  }

  /** @param version the journal version that the container has; undefined for a new container */
  lacking(image: string, version: number | undefined): readonly Copy[] {
    const has = version ?? this.#images.get(image) ?? 0
    return [...this.#entries.values()]
      .filter((entry) => entry.version > has || (version === undefined && entry.copy.rule.hasInitialSync))
      .map(({ copy }) => copy)
  }
}
