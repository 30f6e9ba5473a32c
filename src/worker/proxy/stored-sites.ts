// The proxy's sites in the sealed store, for a proxy that starts while its node has no leader. They contain private keys, so they stay only
// as long as the node has a proxy to resume.

import type { SitesMessage } from '../../api/http/site.ts'
import type { Task } from '../../api/objects.ts'
import { isToRun } from '../../api/spec.ts'
import type { SealedStore } from '../storage/sealed-store.ts'

export interface StoredSitesOptions {
  readonly store: Pick<SealedStore, 'get' | 'put' | 'delete'>
  /** Returns the node's assigned tasks. */
  readonly tasks: () => readonly Task[]
  /** Whether the task's service is left out of the resume. */
  readonly isLeftOut: (task: Task) => boolean
  readonly hasLeader: () => boolean
}

/** All sites are one value, so that a power cut cannot leave a part of a change. */
const NAME = 'sites'

export class StoredSites {
  readonly #options: StoredSitesOptions

  constructor(options: StoredSitesOptions) {
    this.#options = options
  }

  /**
   * Call this when the sites or the node's tasks may have changed.
   * @param whole one complete message with all sites; undefined if this worker has got none, so the stored ones still apply
   */
  follow(whole: SitesMessage | undefined): void {
    const { store, tasks, isLeftOut } = this.#options
    const stored = store.get(NAME)
    if (!whole && !stored) return
    const needsSites = (task: Task): boolean =>
      task.httpRole === 'proxy' && isToRun(task.desiredState) && !isLeftOut(task)
    if (!tasks().some(needsSites)) store.delete(NAME)
    else if (whole && whole !== stored) store.put(NAME, whole)
  }

  /** What an earlier worker has stored. undefined while there is a leader, whose sites may be newer. */
  recall(): SitesMessage | undefined {
    const { store, hasLeader } = this.#options
    return hasLeader() ? undefined : (store.get(NAME) as SitesMessage | undefined)
  }
}
