// Notices that a command has waited for a long time without any change. This is the last resort: waits with a known cause have shorter
// timeouts.

import { formatDuration } from '../go-text/fmt.ts'

/** How long a command waits without any change. This is longer than the pull of a large image, during which the cluster shows no change. */
export const NO_PROGRESS_MS = 30 * 60_000

export class NoProgressTimer {
  #state: string | undefined
  #sinceMs = 0

  /**
   * Returns how long `state` has been unchanged.
   * @param state a text that changes whenever there is progress
   */
  lastedMs(state: string, nowMs: number): number {
    if (state !== this.#state) this.#sinceMs = nowMs
    this.#state = state
    return nowMs - this.#sinceMs
  }
}

export function noProgressText(limitMs: number): string {
  return `nothing has changed for ${limitText(limitMs)}`
}

export function limitText(limitMs: number): string {
  return formatDuration(Math.round(limitMs / 1e3) * 1e9)
}
