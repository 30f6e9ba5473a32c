// The services whose tasks no node resumes after a boot. Nodes get them as a list, because a task keeps the labels that it was created with,
// and the label must take effect without replacing the tasks.

import { resumesTasks } from '../../api/cluster-settings.ts'
import type { StoreObject } from '../../api/objects.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

export class UnresumedServices {
  readonly #view: StoreView
  #ids: readonly string[] = []

  constructor(view: StoreView) {
    this.#view = view
  }

  /** Empty while the cluster resumes nothing. */
  get ids(): readonly string[] {
    return this.#ids
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    const services = resumesTasks(this.#view.cluster()?.spec) ? this.#view.list('service') : []
    this.#ids = services
      .filter(isLeftOut)
      .map(({ id }) => id)
      .sort()
  }

  /** Updates the list, and returns whether it has changed. */
  observe(events: readonly StoreEvent[]): boolean {
    const matters = ({ objectKind, old, new: next }: StoreEvent): boolean =>
      objectKind === 'cluster' || isLeftOut(old) !== isLeftOut(next)
    if (!events.some(matters)) return false
    const before = this.#ids
    this.lead()
    return before.join() !== this.#ids.join()
  }
}

function isLeftOut(object: StoreObject | undefined): boolean {
  return object?.kind === 'service' && !settingValue(SERVICE.resume, object.spec.Labels)
}
