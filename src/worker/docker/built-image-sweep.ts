// Removes images that were built by a deployment with --build and that no release, service or task uses any more. This runs even if the
// general clean-up (clean-up.ts) is off, because each such deployment leaves an image on every node. Tags are removed without force, so an
// image stays if a container uses it or it has another tag. It also restores the tags that a prune has taken from needed images, because
// backups and rollbacks find an image by its name.

import { parseBuiltImage, withVariantNames } from '../../api/images/built-image.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { EngineClient } from './engine-client.ts'
import { restoreTags } from './restore-tags.ts'

export interface BuiltImageSweepOptions {
  readonly engine: Pick<EngineClient, 'docker'>
  /** The images that the cluster still needs; undefined until a leader has sent the list. */
  readonly needed: () => readonly string[] | undefined
  readonly clock: Clock
  readonly log: Log
}

/** How long an unneeded image is kept. A deployment sends its images before it stores its release, and that can take long. */
export const SPARED_MS = 3_600_000
const EVERY_MS = 600_000

export class BuiltImageSweep {
  readonly #options: BuiltImageSweepOptions
  #unneededSince: ReadonlyMap<string, number> = new Map()

  constructor(options: BuiltImageSweepOptions) {
    this.#options = options
  }

  /** Runs until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    for (await sleep(clock, EVERY_MS, signal); !signal.aborted; await sleep(clock, EVERY_MS, signal)) {
      await this.#tried(() => this.pass(signal))
    }
  }

  async pass(signal: AbortSignal): Promise<void> {
    const { engine, clock, log } = this.#options
    const images = await engine.docker(signal).listImages()
    const nowMs = clock.nowMs()
    const tags = images.flatMap(({ RepoTags }) => RepoTags ?? [])
    const missing = this.#options.needed()?.filter((name) => parseBuiltImage(name) && !tags.includes(name)) ?? []
    await this.#tried(() => restoreTags(engine.docker(signal), missing))
    const names = this.#unneeded(tags)
    this.#unneededSince = new Map(names.map((name) => [name, this.#unneededSince.get(name) ?? nowMs]))
    for (const [name, sinceMs] of this.#unneededSince) {
      // A new release may need the image by now.
      if (nowMs - sinceMs < SPARED_MS || this.#unneeded([name]).length === 0) continue
      await this.#tried(async () => {
        await engine.docker(signal).getImage(name).remove()
        log.info({ image: name }, 'removed a built image that no release names')
      })
    }
  }

  #unneeded(names: readonly string[]): readonly string[] {
    const needed = this.#options.needed()
    if (!needed) return []
    const spared = new Set(withVariantNames(needed))
    return names.filter((name) => parseBuiltImage(name) && !spared.has(name))
  }

  async #tried(work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      if (!(error instanceof CodedError)) throw error
      this.#options.log.debug({ reason: errorMessage(error) }, 'could not remove or tag a built image')
    }
  }
}
