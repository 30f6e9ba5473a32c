// Prefetches the images that the leader has named for running updates, a few at a time, and reports the results if asked to.

import type { NextImage } from '../../api/images/next-image.ts'
import { imageVolumePaths } from '../../api/mounts/image-volumes.ts'
import type { NextImageReport } from '../../api/objects.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { Limiter } from '../../lib/async/limiter.ts'
import type { Scope } from '../../lib/async/scope.ts'
import { AssertionError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Executor } from '../executor.ts'

export interface ImagePrefetcherOptions {
  readonly executor: Pick<Executor, 'fetchImage'>
  readonly report: (taskId: string, report: NextImageReport) => void
  /** The caller closes this scope, after calling `set([])`. */
  readonly scope: Scope
  readonly clock: Clock
  readonly log: Log
}

interface Fetch {
  command: NextImage
  readonly abort: AbortController
  /** why the node lacks the image, or '' if it has the image; undefined until the first attempt has ended */
  error: string | undefined
}

/** How many images are fetched at the same time. The number is low, to leave bandwidth for the pulls of tasks that are starting. */
const AT_ONCE = 2
const RETRY_MS = { first: 15_000, max: 300_000 }

export class ImagePrefetcher {
  readonly #options: ImagePrefetcherOptions
  readonly #limiter = new Limiter(AT_ONCE)
  readonly #fetches = new Map<string, Fetch>()

  constructor(options: ImagePrefetcherOptions) {
    this.#options = options
  }

  get commands(): readonly NextImage[] {
    return [...this.#fetches.values()].map(({ command }) => command)
  }

  /** Sets the images to prefetch, replacing the previous list. Cancels the fetches of images that are no longer listed. */
  set(commands: readonly NextImage[]): void {
    const wanted = new Map(commands.map((command) => [fetchKey(command), command]))
    for (const [key, { abort }] of this.#fetches) {
      if (wanted.has(key)) continue
      abort.abort()
      this.#fetches.delete(key)
    }
    for (const [key, command] of wanted) {
      const known = this.#fetches.get(key)
      const fetch = known ?? { command, abort: new AbortController(), error: undefined }
      fetch.command = command
      this.#fetches.set(key, fetch)
      if (known) this.#report(fetch)
      else this.#options.scope.spawn('next image', () => this.#run(fetch))
    }
  }

  async #run(fetch: Fetch): Promise<void> {
    const { signal } = fetch.abort
    for (let retries = 0; !signal.aborted; retries++) {
      const work = fetch.command.reportIn.length > 0 ? 'finish' : 'begin'
      if (await this.#limiter.run(work, async () => signal.aborted || this.#attempt(fetch))) return
      await sleep(this.#options.clock, backoffMs(RETRY_MS, retries), signal)
    }
  }

  /**
   * Tries once to fetch the image.
   * @returns false if the fetch should be retried
   */
  async #attempt(fetch: Fetch): Promise<boolean> {
    const { executor, log } = this.#options
    const { command, abort } = fetch
    try {
      const missing = await executor.fetchImage?.(command, abort.signal)
      if (abort.signal.aborted) return true
      fetch.error = missing?.problem ?? ''
      this.#report(fetch)
      // A refusal is not retried: a registry may lock an account after repeated wrong passwords.
      return !missing || missing.isRefused
    } catch (error) {
      if (error instanceof AssertionError) throw error
      if (!abort.signal.aborted)
        log.warn({ image: command.image, err: errorMessage(error) }, 'could not fetch an image')
      return false
    }
  }

  #report({ command: { reportIn, specVersion }, error }: Fetch): void {
    if (error !== undefined) for (const taskId of reportIn) this.#options.report(taskId, { specVersion, error })
  }
}

function fetchKey({ serviceId, image, registryAuth, policy, replicas }: NextImage): string {
  return [serviceId, image, registryAuth, policy, ...imageVolumePaths(replicas?.container)].join('\n')
}
