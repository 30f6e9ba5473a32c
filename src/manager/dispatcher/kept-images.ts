// The images that the clean-up of workers must spare, because a rollback needs them.

import { cleanUpOf } from '../../api/cluster-settings.ts'
import { imagesOfReleases } from '../control/release-needs.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

export class KeptImages {
  readonly #view: StoreView
  #names: readonly string[] = []

  constructor(view: StoreView) {
    this.#view = view
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    this.#names = this.#find()
  }

  /** Empty while the clean-up is off, so that a deployment sends no message to every node. */
  get names(): readonly string[] {
    return this.#names
  }

  /** @returns whether the names have changed */
  observe(events: readonly StoreEvent[]): boolean {
    const matters = ({ objectKind, kind }: StoreEvent): boolean =>
      objectKind === 'cluster' || (objectKind === 'release' && kind !== 'update')
    if (!events.some(matters)) return false
    const before = this.#names
    this.#names = this.#find()
    return before.join() !== this.#names.join()
  }

  #find(): readonly string[] {
    const { afterMs, onPressure } = cleanUpOf(this.#view.cluster()?.spec)
    return afterMs !== undefined || onPressure ? imagesOfReleases(this.#view) : []
  }
}
