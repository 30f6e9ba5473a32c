// Keeps the engine's description of this node up to date: reads it every few seconds, and whenever something may have changed.

import type { NodeDescription } from '../../api/spec.ts'
import { unlessAborted } from '../../lib/async/scope.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'

export interface NodeDescriberOptions {
  readonly describe: () => Promise<NodeDescription>
  /** Fields that are added to the description without waiting for the engine. */
  readonly facts: () => NodeDescription
  /** Called when the description has changed, but not for the first one. */
  readonly onChange: () => void
  readonly clock: Clock
  readonly log: Log
}

/** How often the description is read. The interval is short, because a task may wait for a plugin that was just installed. */
const EVERY_MS = 10_000
const ENGINE_RETRY_MS = 500

export class NodeDescriber {
  readonly #options: NodeDescriberOptions
  #description: NodeDescription | undefined
  #wake = (): void => {}
  #asked = false

  constructor(options: NodeDescriberOptions) {
    this.#options = options
  }

  /** The node's current description; undefined until `first` has resolved. */
  get description(): NodeDescription | undefined {
    return this.#description && { ...this.#description, ...this.#options.facts() }
  }

  /** Call this when the result of `facts` has changed. */
  changed(): void {
    if (this.#description) this.#options.onChange()
  }

  /** Makes `follow` read the description again now, without waiting for its interval. */
  refresh(): void {
    this.#asked = true
    this.#wake()
  }

  /** Resolves with the first description, however long the engine takes, or when `signal` aborts. */
  async first(signal: AbortSignal): Promise<void> {
    const { describe, clock, log } = this.#options
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        this.#description = await unlessAborted(describe(), signal)
        return
      } catch (error) {
        if (failures % 20 === 0) log.warn({ err: errorMessage(error) }, 'waiting for the Docker Engine')
        await sleep(clock, ENGINE_RETRY_MS, signal)
      }
    }
  }

  /** Runs until `signal` aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    const { describe, clock, log } = this.#options
    while (!signal.aborted) {
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          timer.cancel()
          signal.removeEventListener('abort', wake)
          resolve()
        }
        const timer = clock.setTimer(EVERY_MS, wake)
        this.#wake = wake
        signal.addEventListener('abort', wake, { once: true })
        if (this.#asked) wake()
      })
      if (signal.aborted) return
      this.#asked = false
      try {
        const description = await unlessAborted(describe(), signal)
        if (!description || JSON.stringify(description) === JSON.stringify(this.#description)) continue
        this.#description = description
        this.changed()
      } catch (error) {
        log.debug({ err: errorMessage(error) }, 'could not read the description of the Docker Engine')
      }
    }
  }
}
