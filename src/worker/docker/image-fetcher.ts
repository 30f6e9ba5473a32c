// Gets a service's image into the engine: from its registry, or from another node. A failed pull is not fatal, because the engine may
// already have the image.

import { comesFromPeers } from '../../api/images/comes-from-peers.ts'
import { copyName } from '../../api/images/copy-name.ts'
import type { WantedImage } from '../../api/images/next-image.ts'
import { hasCredentials } from '../../api/images/registry-login.ts'
import type { ImageRequest } from '../../api/messages/dispatcher.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { MissingImage, ResolvedTask } from '../executor.ts'
import type { ImagePuller, PullStall } from './image-puller.ts'
import { isRefusedLogin } from './pull-refusal.ts'

/** The result of a fetch. If the image is present, `name` is the name under which the engine has it. */
export type FetchedImage = { readonly kind: 'present'; readonly name: string } | MissingImage

/** Asks for the image from another node. Resolves with '' on success, and otherwise with the reason. */
export type AskPeers = (registry: Pick<ImageRequest, 'isRegistryDown' | 'isDeleted'>) => Promise<string>

type PullEnd = { readonly kind: 'done' } | MissingImage

const UNANSWERED: MissingImage = { kind: 'missing', problem: 'the registry does not answer', isRefused: false }

export class ImageFetcher {
  readonly #puller: ImagePuller
  readonly #log: Log
  readonly #isRecovered: (image: string) => boolean

  /** @param isRecovered whether `backup recover` has loaded the image on a manager */
  constructor(puller: ImagePuller, log: Log, isRecovered: (image: string) => boolean = () => false) {
    this.#isRecovered = isRecovered
    this.#puller = puller
    this.#log = log
  }

  /** @throws {CodedError} STEP_ABORTED, ENGINE_UNAVAILABLE, ENGINE_ERROR */
  async fetch(
    wanted: WantedImage & Pick<ResolvedTask, 'isFetched'>,
    askPeers: AskPeers | undefined,
    signal: AbortSignal,
  ): Promise<FetchedImage> {
    const { serviceId, image, isFetched } = wanted
    const isSettled = isFetched || image.includes('@')
    const known = isSettled && (await this.#find([image, copyName(serviceId, image)], signal))
    if (known) return known
    if (isFetched) this.#puller.forget(image)
    const over = new AbortController()
    const abort = (): void => over.abort()
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort)
    try {
      const stall = resolvable<PullStall>()
      const pull = this.#pull(wanted, over.signal, stall.resolve)
      const first = await Promise.race([pull, stall.promise])
      // If the pull stalls, try the engine's own images and other nodes. The exception is a pull that has begun to download a tag which the
      // engine already has: the engine's image is then outdated, so keep waiting for the pull.
      if ('hasBegun' in first && !(first.hasBegun && (await this.#puller.has(image, signal)))) {
        const found = await this.#after(UNANSWERED, wanted, askPeers, signal)
        if (found.kind === 'present') return found
      }
      const fetched = await this.#after(await pull, wanted, askPeers, signal)
      if (fetched.kind === 'present') return fetched
      // This comes last, because the registry or a manager may have a newer image under the tag.
      await this.#puller.restoreTag(image, serviceId, signal)
      return (await this.#find([image], signal)) ?? fetched
    } finally {
      signal.removeEventListener('abort', abort)
      abort()
    }
  }

  async #pull(wanted: WantedImage, signal: AbortSignal, onStall: (stall: PullStall) => void): Promise<PullEnd> {
    const { serviceId, image, registryAuth, policy } = wanted
    try {
      await this.#puller.pull(image, registryAuth, signal, policy, onStall)
      return { kind: 'done' }
    } catch (error) {
      if (!(error instanceof CodedError) || error.code !== 'IMAGE_PULL_FAILED') throw error
      this.#log.warn({ serviceId, image, err: error.message }, 'pulling image failed')
      return { kind: 'missing', problem: error.message, isRefused: error.details.isRefused === true }
    }
  }

  async #after(
    end: PullEnd,
    wanted: WantedImage,
    askPeers: AskPeers | undefined,
    signal: AbortSignal,
  ): Promise<FetchedImage> {
    const { serviceId, image, policy } = wanted
    const own = await this.#find([image], signal)
    if (own) return own
    const isRegistryDown = end.kind === 'missing' && (!end.isRefused || hasLoginExpired(wanted, end))
    const isDeleted = end.kind === 'missing' && isDeletedDigest(image, end)
    const expectsPeer = isRegistryDown || comesFromPeers(image, policy) || this.#isRecovered(image)
    const problems = end.kind === 'missing' ? [end.problem] : []
    // Ask other nodes before using a copy that was fetched from a node earlier, because the tag may stand for a newer image by now.
    if (askPeers && (expectsPeer || isDeleted)) {
      const answer = await askPeers({ isRegistryDown, isDeleted })
      // A digest that no node can send either fails with the registry's text alone, as in Docker.
      if (expectsPeer) problems.push(answer)
    }
    const found = await this.#find(isRegistryDown || isDeleted ? [image, copyName(serviceId, image)] : [image], signal)
    const problem = problems.filter((text) => text !== '').join('; ')
    return found ?? { kind: 'missing', problem, isRefused: end.kind === 'missing' && end.isRefused }
  }

  async #find(names: readonly string[], signal: AbortSignal): Promise<FetchedImage | undefined> {
    for (const name of names) if (await this.#puller.has(name, signal)) return { kind: 'present', name }
    return undefined
  }
}

/** An expired login counts like an outage, but only for a digest: the registry may have another image under a tag by now. */
function hasLoginExpired({ image, registryAuth }: WantedImage, { problem }: MissingImage): boolean {
  return image.includes('@') && hasCredentials(registryAuth) && isRefusedLogin(image, problem)
}

/** Only a digest counts: whoever deletes a tag may mean to replace its image. */
function isDeletedDigest(image: string, { isRefused, problem }: MissingImage): boolean {
  return image.includes('@') && isRefused && !isRefusedLogin(image, problem)
}

function resolvable<T>(): { readonly promise: Promise<T>; readonly resolve: (value: T) => void } {
  let resolve: (value: T) => void = () => {}
  const promise = new Promise<T>((settle) => {
    resolve = settle
  })
  return { promise, resolve }
}
