// The bind sources that the leader asks every node to report on.

import { commonBindSources, MAX_BIND_SOURCES } from '../../api/bind-sources.ts'
import type { StoreObject } from '../../api/objects.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

export class WatchedSources {
  readonly #view: StoreView
  #paths: readonly string[] = []

  constructor(view: StoreView) {
    this.#view = view
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    this.#paths = [...new Set(this.#view.list('service').flatMap(pathsOf))].sort().slice(0, MAX_BIND_SOURCES)
  }

  get paths(): readonly string[] {
    return this.#paths
  }

  /** Updates the list, and returns whether it has changed. */
  observe(events: readonly StoreEvent[]): boolean {
    if (events.every(({ old, new: next }) => pathsOf(old).join() === pathsOf(next).join())) return false
    const before = this.#paths
    this.lead()
    return before.join() !== this.#paths.join()
  }
}

/** The previous spec counts too, because its tasks may still be restarted, and a rollback needs it. */
function pathsOf(object: StoreObject | undefined): readonly string[] {
  if (object?.kind !== 'service') return []
  return [object.spec, object.previousSpec ?? {}, object.schedule?.runTemplate?.spec ?? {}]
    .flatMap(commonBindSources)
    .map(({ path }) => path)
}
