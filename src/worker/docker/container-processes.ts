// Finds out from /proc whether a container runs. This also works while the engine is down.

import { existsSync, readFileSync } from 'node:fs'
import type { ObservedContainer } from '../executor.ts'

export class ContainerProcesses {
  readonly #proc: string
  /** Whether the containers' processes appear in `#proc`. They do not if the engine is on another machine or in another pid namespace. */
  #areVisible = false

  constructor(proc = '/proc') {
    this.#proc = proc
  }

  /**
   * Whether the container still runs. Checks only its main process, which is the last to exit. Returns undefined as long as no container at
   * all has been found in `#proc`.
   */
  runs({ pid, containerId }: Pick<ObservedContainer, 'pid' | 'containerId'>): boolean | undefined {
    if (pid <= 0) return undefined
    if (this.#areVisible) return existsSync(`${this.#proc}/${pid}`)
    try {
      this.#areVisible = readFileSync(`${this.#proc}/${pid}/cgroup`, 'utf8').includes(containerId)
    } catch {
      return undefined
    }
    return this.#areVisible || undefined
  }
}
