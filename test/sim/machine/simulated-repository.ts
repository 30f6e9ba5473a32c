// A restic repository that all machines share, with its locks and the faults of its store. SimulatedBackups is restic on one machine.

import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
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

/** A well-formed `sealedIdentity` that tells its password; the simulator does not encrypt. */
export function sealedWith(password: string): string {
  return `-----BEGIN AGE ENCRYPTED FILE-----\n${btoa(password)}\n-----END AGE ENCRYPTED FILE-----\n`
}

export class SimulatedRepository {
  /** undefined until a command creates the repository */
  id: string | undefined
  /** the password of each key, by its id; the oldest first */
  readonly keys = new Map<string, string>()
  /** Snapshots with damaged data. Until a repair, a new snapshot with the same content shares that data. */
  readonly damaged = new Set<string>()
  isDamageIndexed = true
  /** Snapshots whose own files are damaged. They are in no listing. */
  readonly unreadable = new Set<string>()
  readonly snapshots = new Map<string, ListedSnapshot & Content>()
  readonly locks = new Map<string, Lock>()
  fault: 'down' | 'full' | 'slow' | undefined
  isAppendOnly = false
  /** the part of the data in which a check finds damage */
  damagedPart: number | undefined
  /** whether the index names a pack that is missing, which every check finds */
  lacksPack = false
  /** whether snapshots were forgotten since the last prune */
  hasUnusedData = false
  /** called before a snapshot or a lock is removed */
  onForget: (snapshot: ListedSnapshot) => void = () => {}
  onRemoveKey: (id: string) => void = () => {}
  onUnlock: (lock: Lock) => void = () => {}
  #ids = 0

  newId(): string {
    return createHash('sha256')
      .update(String(this.#ids++))
      .digest('hex')
  }

  addKey(password: string): string {
    const id = this.newId()
    this.keys.set(id, password)
    return id
  }

  keyIdFor(password: string): string | undefined {
    return [...this.keys].find(([, one]) => one === password)?.[0]
  }

  damage(id: string): void {
    this.damaged.add(id)
    this.isDamageIndexed = true
  }

  rot(id: string): void {
    this.snapshots.delete(id)
    this.unreadable.add(id)
  }

  add(tags: readonly string[], timeMs: number, content: Content = {}): string {
    if (this.fault === 'full') throw repositoryError('REPOSITORY_FULL', 'the store is full')
    const id = this.newId()
    for (const other of [...this.damaged]) {
      if (!content.writes || !isDeepStrictEqual(this.snapshots.get(other)?.writes, content.writes)) continue
      if (this.isDamageIndexed) this.damaged.add(id)
      else this.damaged.delete(other)
    }
    this.snapshots.set(id, { id, time: formatTime(timeMs), tags, ...content })
    return id
  }

  content(id: string, isPartial = false): Content {
    if (this.damaged.has(id) && !isPartial) throw repositoryError('REPOSITORY_DAMAGED', 'a pack is damaged')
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

  forget(ids: readonly string[], ifUnreadable: readonly string[] = []): void {
    if (this.isAppendOnly) throw repositoryError('REPOSITORY_APPEND_ONLY', 'the store refuses to delete files')
    for (const id of [...ids, ...ifUnreadable]) this.unreadable.delete(id)
    for (const snapshot of ids.flatMap((id) => this.snapshots.get(id) ?? [])) {
      this.onForget(snapshot)
      this.snapshots.delete(snapshot.id)
      this.damaged.delete(snapshot.id)
      this.hasUnusedData = true
    }
  }
}
