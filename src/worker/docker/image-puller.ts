// Pulls images for tasks. As in Swarm, a task's start always asks the registry for a newer image, unless the service
// sets another policy. No registry is asked for a built image, for an id, or for a digest that the engine
// already has. Tasks that need the same image at the same time share one pull.

import type { Readable } from 'node:stream'
import { mayNameBuiltImage } from '../../api/images/built-image.ts'
import { isImageId } from '../../api/images/image-id.ts'
import { paddedLogin } from '../../api/images/registry-login.ts'
import type { PullPolicy } from '../../api/services/service-labels.ts'
import { splitReference } from '../../api/validation/image-reference.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { stepAborted } from '../executor.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import { type EngineClient, lines } from './engine-client.ts'
import { isPullRefusal } from './pull-refusal.ts'
import { restoreTags } from './restore-tags.ts'

interface Pull {
  readonly done: Promise<void>
  readonly stalled: Promise<PullStall>
  readonly abort: AbortController
  users: number
  endedMs: number | undefined
}

/** Tasks that start shortly after each other, such as the replicas of a service, also share a pull that has just ended. */
const SHARED_FOR_MS = 2_000

export class ImagePuller {
  readonly #engine: EngineClient
  readonly #clock: Clock
  readonly #pulls = new Map<string, Pull>()

  constructor(options: { readonly engine: EngineClient; readonly clock: Clock }) {
    this.#engine = options.engine
    this.#clock = options.clock
  }

  /**
   * Resolves when the image is as new as in the registry, or when no pull is needed. The policy `missing` pulls only images that the engine
   * does not have; `never` pulls none.
   * @param onStall called when the pull has made no progress for a while; the pull continues until its timeout
   * @throws {CodedError} IMAGE_PULL_FAILED (with `details.isRefused`; the engine may still have the image), STEP_ABORTED,
   *   ENGINE_UNAVAILABLE
   */
  async pull(
    image: string,
    registryAuth: string,
    signal: AbortSignal,
    policy: PullPolicy = 'always',
    onStall?: (stall: PullStall) => void,
  ): Promise<void> {
    if (policy === 'never' || isImageId(image) || mayNameBuiltImage(image)) return
    if ((policy === 'missing' || image.includes('@')) && (await this.has(image, signal))) return
    const login = paddedLogin(registryAuth)
    const key = `${image}\n${login}`
    let pull = this.#pulls.get(key)
    const ageMs = pull?.endedMs === undefined ? 0 : this.#clock.nowMs() - pull.endedMs
    if (!pull || pull.abort.signal.aborted || ageMs > SHARED_FOR_MS) {
      pull = this.#begin(image, login)
      this.#forgetOld()
      this.#pulls.set(key, pull)
    }
    void pull.stalled.then(onStall)
    await this.#share(pull, signal)
  }

  /** Call this when the image has been removed, so that no task reuses a finished pull of it. */
  forget(image: string): void {
    for (const [key, { endedMs }] of this.#pulls)
      if (endedMs !== undefined && key.startsWith(`${image}\n`)) this.#pulls.delete(key)
  }

  #begin(image: string, registryAuth: string): Pull {
    const abort = new AbortController()
    let timeout: CodedError | undefined
    const watch = new PullWatch(this.#clock, (afterMs) => {
      timeout = new CodedError('IMAGE_PULL_FAILED', `the pull has made no progress for ${afterMs / 60_000} minutes`)
      abort.abort()
    })
    const done = this.#fetch(image, registryAuth, watch, abort.signal).catch((error: unknown) => {
      throw timeout ?? error
    })
    const pull: Pull = { done, stalled: watch.stalled, abort, users: 0, endedMs: undefined }
    const end = () => {
      watch.end()
      pull.endedMs = this.#clock.nowMs()
    }
    done.then(end, end)
    return pull
  }

  /** Waits for the pull, which is cancelled when nobody waits for it any more. */
  async #share(pull: Pull, signal: AbortSignal): Promise<void> {
    pull.users++
    let leave = () => {}
    const left = new Promise<never>((_, reject) => {
      leave = () => reject(stepAborted())
      if (signal.aborted) leave()
      else signal.addEventListener('abort', leave, { once: true })
    })
    try {
      await Promise.race([pull.done, left])
    } finally {
      signal.removeEventListener('abort', leave)
      pull.users--
      if (pull.users === 0 && pull.endedMs === undefined && signal.aborted) pull.abort.abort()
    }
  }

  #forgetOld(): void {
    const nowMs = this.#clock.nowMs()
    for (const [key, { endedMs }] of this.#pulls)
      if (endedMs !== undefined && nowMs - endedMs > SHARED_FOR_MS) this.#pulls.delete(key)
  }

  async has(image: string, signal: AbortSignal): Promise<boolean> {
    return (await this.#engine.docker(signal).getImage(image).inspect().catch(unlessGone)) !== undefined
  }

  /** Call this only for an image that the engine lacks: see `restoreTags`. */
  restoreTag(image: string, serviceId: string, signal: AbortSignal): Promise<void> {
    return restoreTags(this.#engine.docker(signal), [image], serviceId)
  }

  async #fetch(image: string, registryAuth: string, watch: PullWatch, signal: AbortSignal): Promise<void> {
    const { name, tag } = pullTarget(image)
    const failure = async (message: string, cause?: CodedError): Promise<CodedError> => {
      const details = {
        isRefused: isPullRefusal(image, message) ?? (await this.#isRefusedLookUp(image, registryAuth, signal)),
      }
      return new CodedError('IMAGE_PULL_FAILED', message, { cause, details })
    }
    let body: Readable
    try {
      body = (await this.#engine
        .docker(signal)
        .createImage({ base64: registryAuth }, { fromImage: name, tag })) as Readable
    } catch (error) {
      if (error instanceof CodedError && error.code === 'ENGINE_ERROR') throw await failure(error.message, error)
      throw error
    }
    try {
      for await (const line of lines(body)) {
        const failed = line.includes('"error"') ? (JSON.parse(line) as { error?: string }).error : undefined
        if (failed) throw await failure(failed)
        watch.heard(line)
      }
    } catch (error) {
      if (signal.aborted) throw stepAborted()
      if (error instanceof CodedError) throw error
      throw new CodedError('IMAGE_PULL_FAILED', 'the pull was interrupted', { cause: error })
    }
  }

  /** Asks for the image's digest. With either image store, the engine then reads the body of the answer, which shows who has sent it. */
  async #isRefusedLookUp(image: string, registryAuth: string, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#engine
        .docker(signal)
        .getImage(image)
        .distribution({ authconfig: { base64: registryAuth } } as object)
      return false
    } catch (error) {
      if (!isEngineError(error)) throw error
      return isPullRefusal(image, errorMessage(error)) === true
    }
  }
}

/** The name and the tag that the engine pulls. Without a tag it would pull all tags. A digest is passed as the tag, and takes precedence. */
export function pullTarget(image: string): { readonly name: string; readonly tag: string } {
  const { name, tag, digest } = splitReference(image)
  return { name, tag: digest ?? tag ?? 'latest' }
}

export interface PullStall {
  /** whether the registry has named the image's layers */
  readonly hasBegun: boolean
}

/** Without progress for this long, a pull counts as stalled. A stalled pull is not aborted, because a caching registry can be that slow. */
export const STALL_MS = 20_000
/** A pull fails after this long without progress: `unanswered` applies before the registry's first answer, `begun` after it. */
export const PULL_TIMEOUT_MS = { unanswered: 120_000, begun: 600_000 } as const

/** Follows the progress of one pull, because the engine waits for ever for a registry that accepts a request and never answers. */
export class PullWatch {
  readonly #clock: Clock
  readonly #onTimeout: (afterMs: number) => void
  /** the last progress line of each layer; containerd's image store repeats a line while there is no progress */
  readonly #lines = new Map<string, string>()
  #timers: readonly Timer[] = []
  #onStall: (stall: PullStall) => void = () => {}
  /** Resolves when the pull stalls for the first time. */
  readonly stalled: Promise<PullStall>

  constructor(clock: Clock, onTimeout: (afterMs: number) => void) {
    this.#clock = clock
    this.#onTimeout = onTimeout
    this.stalled = new Promise((resolve) => {
      this.#onStall = resolve
    })
    this.#wait(true)
  }

  /** @param line a progress line from the engine */
  heard(line: string): void {
    const layer = /"id":"([^"]*)"/.exec(line)?.[1] ?? ''
    if (this.#lines.get(layer) === line) return
    this.#lines.set(layer, line)
    // Some engines report no progress while they unpack a large layer, so that is no stall.
    this.#wait(!line.includes('"status":"Extracting"'))
  }

  end(): void {
    for (const timer of this.#timers) timer.cancel()
  }

  #wait(mayStall: boolean): void {
    const hasBegun = this.#lines.size > 0
    const timeoutMs = hasBegun ? PULL_TIMEOUT_MS.begun : PULL_TIMEOUT_MS.unanswered
    this.end()
    this.#timers = [
      this.#clock.setTimer(timeoutMs, () => this.#onTimeout(timeoutMs)),
      ...(mayStall ? [this.#clock.setTimer(STALL_MS, () => this.#onStall({ hasBegun }))] : []),
    ]
  }
}
