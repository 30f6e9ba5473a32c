// Which services wait for a missing disk. Nodes get the exceptions as a list, because the label must end the wait of a task that exists.

import { hasFeature } from '../../api/feature-levels.ts'
import type { DiskWaits } from '../../api/messages/dispatcher.ts'
import type { StoreObject } from '../../api/objects.ts'
import { labelledToStay } from '../../api/volumes/labels.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

export class DiskWaitServices {
  readonly #view: StoreView
  #waits: DiskWaits | undefined

  constructor(view: StoreView) {
    this.#view = view
  }

  /** undefined while no task waits, because a possible leader could not end the wait */
  get waits(): DiskWaits | undefined {
    return this.#waits
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    const excepted = this.#view.list('service').filter((service) => this.#isExcepted(service))
    this.#waits = hasFeature(this.#view.cluster(), 'folderData')
      ? { exceptServices: excepted.map(({ id }) => id).sort() }
      : undefined
  }

  /** Updates the list, and returns whether it has changed. */
  observe(events: readonly StoreEvent[]): boolean {
    const matters = ({ objectKind, old, new: next }: StoreEvent): boolean =>
      objectKind === 'cluster' || this.#isExcepted(old) !== this.#isExcepted(next)
    if (!events.some(matters)) return false
    const before = this.#waits
    this.lead()
    return before?.exceptServices.join() !== this.#waits?.exceptServices.join()
  }

  #isExcepted(object: StoreObject | undefined): boolean {
    if (object?.kind !== 'service' || !object.spec.TaskTemplate?.ContainerSpec?.Mounts?.length) return false
    return labelledToStay(true, {}, object.spec.Labels, this.#view.cluster()?.spec.Labels) === false
  }
}
