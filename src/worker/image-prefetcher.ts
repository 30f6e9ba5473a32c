// Fetches the images that the leader has named for the updates under way, a few at a time, and reports the results that it asks for.

import type { NextImage } from '../api/images/next-image.ts'
import type { NextImageReport } from '../api/objects.ts'
import { backoffMs } from '../lib/backoff.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import { AssertionError, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Scope } from '../lib/scope.ts'
import { Limiter } from './docker/limiter.ts'
import type { Executor } from './executor.ts'

export interface ImagePrefetcherOptions {
  readonly executor: Pick<Executor, 'fetchImage'>
  readonly report: (taskId: string, report: NextImageReport) => void
  /** Its owner closes it, after `set([])`. */
  readonly scope: Scope
  readonly clock: Clock
  readonly log: Log
}

interface Fetch {
  order: NextImage
  readonly abort: AbortController
  /** as in NextImageReport; undefined until the first attempt has ended */
  error: string | undefined
}

/** The pulls of tasks that start now need the line more. */
const AT_ONCE = 2
const RETRY_MS = { first: 15_000, max: 300_000 }

export class ImagePrefetcher {
  readonly #options: ImagePrefetcherOptions
  readonly #limiter = new Limiter(AT_ONCE)
  readonly #fetches = new Map<string, Fetch>()

  constructor(options: ImagePrefetcherOptions) {
    this.#options = options
  }

  get orders(): readonly NextImage[] {
    return [...this.#fetches.values()].map(({ order }) => order)
  }

  /** Replaces all orders. A fetch that has no order any more is cancelled. */
  set(orders: readonly NextImage[]): void {
    const wanted = new Map(orders.map((order) => [keyOf(order), order]))
    for (const [key, { abort }] of this.#fetches) {
      if (wanted.has(key)) continue
      abort.abort()
      this.#fetches.delete(key)
    }
    for (const [key, order] of wanted) {
      const known = this.#fetches.get(key)
      const fetch = known ?? { order, abort: new AbortController(), error: undefined }
      fetch.order = order
      this.#fetches.set(key, fetch)
      if (known) this.#report(fetch)
      else this.#options.scope.spawn('next image', () => this.#run(fetch))
    }
  }

  async #run(fetch: Fetch): Promise<void> {
    const { signal } = fetch.abort
    for (let retries = 0; !signal.aborted; retries++) {
      const work = fetch.order.reportIn.length > 0 ? 'finish' : 'begin'
      if (await this.#limiter.run(work, async () => signal.aborted || this.#attempt(fetch))) return
      await sleep(this.#options.clock, backoffMs(RETRY_MS, retries), signal)
    }
  }

  /** @returns whether the result is final */
  async #attempt(fetch: Fetch): Promise<boolean> {
    const { executor, log } = this.#options
    const { order, abort } = fetch
    try {
      const missing = await executor.fetchImage?.(order, abort.signal)
      if (abort.signal.aborted) return true
      fetch.error = missing?.problem ?? ''
      this.#report(fetch)
      // A registry may lock an account whose wrong password is repeated.
      return !missing || missing.isRefused
    } catch (error) {
      if (error instanceof AssertionError) throw error
      if (!abort.signal.aborted) log.warn({ image: order.image, err: errorMessage(error) }, 'could not fetch an image')
      return false
    }
  }

  #report({ order: { reportIn, specVersion }, error }: Fetch): void {
    if (error !== undefined) for (const taskId of reportIn) this.#options.report(taskId, { specVersion, error })
  }
}

function keyOf({ serviceId, image, registryAuth, policy }: NextImage): string {
  return [serviceId, image, registryAuth, policy].join('\n')
}
