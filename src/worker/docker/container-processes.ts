// Tells from the kernel whether a container runs, which also works while its engine does not.

import { existsSync, readFileSync } from 'node:fs'
import type { ObservedContainer } from '../executor.ts'

export class ContainerProcesses {
  readonly #proc: string
  /** The processes of an engine on another machine, or in another pid namespace, are not. */
  #areVisible = false

  constructor(proc = '/proc') {
    this.#proc = proc
  }

  /** undefined until one container was found. The first process of a container ends after all its others. */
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
