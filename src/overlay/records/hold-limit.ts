// Ends each hold of a service's connections after HOLD_MAX_MS by this node's own clock, because the leader or swarmd may be gone by then.

import { type DataPlaneKey, HOLD_MAX_MS } from '../../api/networks/data-plane.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { DesiredStore } from './desired-state.ts'

export interface HoldLimitOptions {
  /** A hold that has ended is removed from the records in this store. */
  readonly store: () => DesiredStore
  /** Called with the key of a record whose hold has expired. */
  readonly onEnd: (key: DataPlaneKey) => void
  readonly clock: Clock
}

export class HoldLimit {
  readonly #options: HoldLimitOptions
  /** The last hold of each service's record. A hold without a timer has expired, and stays expired if its record is sent again. */
  readonly #holds = new Map<string, { readonly id: string; readonly timer?: Timer }>()

  constructor(options: HoldLimitOptions) {
    this.#options = options
  }

  /** Call this after each change of the store, before anything reads the services. */
  follow(keys: readonly DataPlaneKey[]): void {
    const { store, onEnd, clock } = this.#options
    for (const key of keys) {
      if (key.kind !== 'overlay-service') continue
      const hold = store().state.services.get(key.id)?.hold
      const known = this.#holds.get(key.id)
      if (hold?.id === known?.id) {
        if (known && !known.timer) this.#end(key.id)
        continue
      }
      known?.timer?.cancel()
      this.#holds.delete(key.id)
      if (!hold) continue
      const timer = clock.setTimer(HOLD_MAX_MS, () => {
        this.#end(key.id)
        onEnd(key)
      })
      this.#holds.set(key.id, { id: hold.id, timer })
    }
  }

  /** Call this for records from the disk, whose holds have an unknown age, and before the process ends. */
  endAll(): void {
    for (const id of this.#options.store().state.services.keys()) this.#end(id)
  }

  #end(id: string): void {
    const store = this.#options.store()
    const { self, revision, services } = store.state
    const record = services.get(id)
    if (!record?.hold) return
    const { hold, ...service } = record
    this.#holds.get(id)?.timer?.cancel()
    this.#holds.set(id, { id: hold.id })
    store.apply({ self, revision, complete: false, set: [{ kind: 'overlay-service', service }], removed: [] })
  }
}
