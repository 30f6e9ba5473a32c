// Remembers the volumes that a user has removed by name through this node's swarmd, so that the leader can tell that decision from a loss.
// The list is in memory only: if swarmd restarts before the leader has read it, the task waits as after a loss.

import { MAX_REMOVED_VOLUMES, type RemovedVolume } from '../../api/nodes/removed-volume.ts'

export class RemovedVolumes {
  readonly #identify: (name: string) => Promise<RemovedVolume | undefined>
  readonly #onChange: () => void
  #all: readonly RemovedVolume[] = []

  /** @param identify returns undefined if the engine has no such volume */
  constructor(identify: (name: string) => Promise<RemovedVolume | undefined>, onChange: () => void) {
    this.#identify = identify
    this.#onChange = onChange
  }

  description(): { readonly RemovedVolumes?: readonly RemovedVolume[] } {
    return this.#all.length > 0 ? { RemovedVolumes: this.#all } : {}
  }

  /** @param remove asks the engine, and returns whether it has removed the volume */
  async during(name: string, remove: () => Promise<boolean>): Promise<void> {
    // If the engine fails, the removal gets its error.
    const volume = await this.#identify(name).catch(() => undefined)
    if (!(await remove()) || !volume) return
    this.#all = [...this.#all, volume].slice(-MAX_REMOVED_VOLUMES)
    this.#onChange()
  }

  /** Call this when a task begins to write to a volume of this name. Without a stamp, the new volume would be mistaken for the removed one. */
  reused(name: string): void {
    const rest = this.#all.filter(({ Name, Stamp }) => Name !== name || Stamp !== '')
    if (rest.length === this.#all.length) return
    this.#all = rest
    this.#onChange()
  }
}
