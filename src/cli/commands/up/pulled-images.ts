// Remembers the images that `compose pull` has found or a build has made, until an `up` on the same machine deploys them.
// Compose keeps them in its engine.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { errorMessage } from '../../../lib/errors.ts'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'

/** What the flags of `compose build` add to a service's `build`. */
export interface BuildFlags {
  readonly args?: Readonly<Record<string, string>>
  readonly ssh?: Readonly<Record<string, string>>
  readonly noCache?: boolean
  readonly pull?: boolean
}

export interface PulledImage {
  /** With its digest. Empty for a build, which the next `up` repeats from the builder's cache. */
  readonly image: string
  /** The image that the service had then; empty if it was not deployed. The pull is void once somebody has deployed another. */
  readonly before: string
  /** those that the repeated build needs to give the same image */
  readonly flags?: BuildFlags
  /** Only for a build of `compose build`: the service's `image` in the file then, or empty. The build is void once the file names another. */
  readonly tag?: string
}

/** by the service's name */
export type Pulled = Readonly<Record<string, PulledImage>>

export class PulledImages {
  readonly #path: string

  constructor({ config }: Context, clusterId: string, stack: string) {
    this.#path = join(config.directory, 'swarmctl', 'pulled', `${encodeURIComponent(clusterId)}-${stack}.json`)
  }

  read(): Pulled {
    try {
      const found = Object.entries((tryJson(readFileSync(this.#path, 'utf8')) ?? {}) as Pulled)
      return Object.fromEntries(found.filter(([, one]) => typeof one?.image === 'string'))
    } catch {
      return {}
    }
  }

  /** @throws {CliError} */
  write(pulled: Pulled): void {
    try {
      if (Object.keys(pulled).length > 0) {
        mkdirSync(dirname(this.#path), { recursive: true })
        writeFileSync(this.#path, JSON.stringify(pulled), { mode: 0o600 })
      } else rmSync(this.#path, { force: true })
    } catch (error) {
      throw new CliError(`cannot remember the pulled images: ${errorMessage(error)}`)
    }
  }
}
