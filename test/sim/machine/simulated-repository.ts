// A restic repository that all machines share, with its locks and the faults of its store. SimulatedBackups is restic on one machine.

import { createHash } from 'node:crypto'
import { repositoryError } from '../../../src/api/backups/repository-errors.ts'
import type { ListedSnapshot } from '../../../src/api/backups/snapshot-tags.ts'
import { formatTime } from '../../../src/lib/time/clock.ts'
import type { Write } from './simulated-volumes.ts'

export interface Content {
  /** of a volume */
  readonly writes?: readonly Write[]
  readonly files?: Readonly<Record<string, Uint8Array>>
}

export interface Lock {
  readonly host: string
  readonly isExclusive: boolean
  /** false: its restic was killed */
  isAlive: boolean
}

export class SimulatedRepository {
  /** undefined until a command creates the repository */
  id: string | undefined
  readonly passwords = new Set<string>()
  readonly snapshots = new Map<string, ListedSnapshot & Content>()
  readonly locks = new Map<string, Lock>()
  fault: 'down' | 'full' | 'slow' | undefined
  isAppendOnly = false
  /** the part of the data in which a check finds damage */
  damagedPart: number | undefined
  /** whether snapshots were forgotten since the last prune */
  hasUnusedData = false
  /** called before a snapshot or a lock is removed */
  onForget: (snapshot: ListedSnapshot) => void = () => {}
  onUnlock: (lock: Lock) => void = () => {}
  #ids = 0

  newId(): string {
    return createHash('sha256')
      .update(String(this.#ids++))
      .digest('hex')
  }

  add(tags: readonly string[], timeMs: number, content: Content = {}): string {
    if (this.fault === 'full') throw repositoryError('REPOSITORY_FULL', 'the store is full')
    const id = this.newId()
    this.snapshots.set(id, { id, time: formatTime(timeMs), tags, ...content })
    return id
  }

  content(id: string): Content {
    const snapshot = this.snapshots.get(id)
    if (!snapshot) throw repositoryError('SNAPSHOT_MISSING', 'the repository has no such snapshot')
    return snapshot
  }

  /** Returns the id of the new lock. */
  lock(host: string, isExclusive: boolean): string {
    if ([...this.locks.values()].some((other) => isExclusive || other.isExclusive))
      throw repositoryError('REPOSITORY_LOCKED', 'the repository is locked')
    const id = this.newId()
    this.locks.set(id, { host, isExclusive, isAlive: true })
    return id
  }

  forget(ids: readonly string[]): void {
    if (this.isAppendOnly) throw repositoryError('REPOSITORY_APPEND_ONLY', 'the store refuses to delete files')
    for (const snapshot of ids.flatMap((id) => this.snapshots.get(id) ?? [])) {
      this.onForget(snapshot)
      this.snapshots.delete(snapshot.id)
      this.hasUnusedData = true
    }
  }
}
