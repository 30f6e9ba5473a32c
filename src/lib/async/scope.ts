// Structured concurrency: when a scope ends, all its tasks end, and a failure of one task ends the scope.

import { errorMessage } from '../errors.ts'

export function untilAborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve()
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }))
}

/** The result of `work`; undefined as soon as `signal` aborts. The work is not cancelled, so it must be harmless, such as a read. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const leave = (): void => resolve(undefined)
    if (signal?.aborted) leave()
    else signal?.addEventListener('abort', leave, { once: true })
    void work.then(resolve, reject).then(() => signal?.removeEventListener('abort', leave))
  })
}

/** Runs tasks together. The first failure aborts the others; `close` waits until all tasks have ended. */
export class Scope {
  readonly #controller = new AbortController()
  readonly #running = new Set<Promise<void>>()
  readonly #failed: Promise<never>
  #reject: (error: unknown) => void = () => {}
  #failure: { readonly error: unknown } | undefined

  constructor(parent?: AbortSignal) {
    this.#failed = new Promise((_, reject) => {
      this.#reject = reject
    })
    this.#failed.catch(() => {}) // prevents an unhandled rejection if nobody calls wait()
    if (parent?.aborted) this.#controller.abort(parent.reason)
    else if (parent) {
      const follow = (): void => this.#controller.abort(parent.reason)
      parent.addEventListener('abort', follow, { once: true })
      // Not the option `signal`: after a garbage collection, Node.js 20 removes only the parent's newest such listener.
      this.signal.addEventListener('abort', () => parent.removeEventListener('abort', follow), { once: true })
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** The error that has ended the scope; undefined if there was none. */
  get failure(): unknown {
    return this.#failure?.error
  }

  /** Runs `task`. Errors after the scope was closed are ignored, because they are only results of the abort. */
  spawn(name: string, task: (signal: AbortSignal) => Promise<void>): void {
    if (this.signal.aborted) return
    const running = (async () => {
      try {
        await task(this.signal)
      } catch (error) {
        if (!this.signal.aborted) this.#fail(error, name)
      }
    })()
    this.#running.add(running)
    void running.then(() => this.#running.delete(running))
  }

  /** Rejects with the first failure. Resolves when all tasks have ended or the scope was closed. */
  async wait(): Promise<void> {
    const idle = async () => {
      while (this.#running.size > 0) await Promise.all(this.#running)
    }
    await Promise.race([this.#failed, idle()])
    if (this.#failure) throw this.#failure.error
  }

  /** Aborts all tasks and waits for them. Never throws. */
  async close(reason = 'closed'): Promise<void> {
    this.#controller.abort(new Error(reason))
    while (this.#running.size > 0) await Promise.all(this.#running)
  }

  #fail(error: unknown, name: string): void {
    if (this.#failure) return
    this.#failure = { error }
    this.#reject(error)
    this.#controller.abort(new Error(`${name} failed: ${errorMessage(error)}`))
  }
}
