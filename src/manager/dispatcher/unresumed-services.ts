// The services whose tasks no node resumes after a boot. Nodes get them as a list, because a task keeps the labels that it was created with,
// and the label must take effect without replacing the tasks.

import type { StoreObject } from '../../api/objects.ts'
import { resumesTasks } from '../../api/settings/cluster-settings.ts'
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
    this.#ids = resumesTasks(this.#view.cluster()?.spec) ? this.#find() : []
  }

  /** A removed service counts while it has tasks: their nodes learn only later that they must stop, and would store their secrets. */
  #find(): readonly string[] {
    const view = this.#view
    const leftOut = view.list('service').flatMap((service) => (isLeftOut(service) ? [service.id] : []))
    const withTasks = new Set(view.list('task').map(({ serviceId }) => serviceId))
    const removed = [...withTasks].filter((id) => id !== '' && !view.get('service', id))
    return [...leftOut, ...removed].sort()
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

export function isLeftOut(object: StoreObject | undefined): boolean {
  return object?.kind === 'service' && !settingValue(SERVICE.resume, object.spec.Labels)
}
