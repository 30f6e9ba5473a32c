// restic on a simulated machine. Each command takes time, and may be killed in the middle, which leaves its lock behind.

import type { Readable, Writable } from 'node:stream'
import { serialize } from 'node:v8'
import type { FolderLook } from '../../../src/api/backups/folder-look.ts'
import type { KnownRepository } from '../../../src/api/backups/repository-access.ts'
import { repositoryError } from '../../../src/api/backups/repository-errors.ts'
import { type ListedSnapshot, type SnapshotSubject, tagsOf } from '../../../src/api/backups/snapshot-tags.ts'
import { allObjects } from '../../../src/api/kinds/kinds.ts'
import type {
  AnonymousVolume,
  BackupCommandOf,
  Download,
  FailedVolume,
  OpenedRepository,
  StoredSnapshot,
  StoredVolumes,
  VolumeToStore,
} from '../../../src/api/messages/backup-commands.ts'
import type { Progress } from '../../../src/api/volumes/commands.ts'
import type { Random } from '../../../src/lib/random.ts'
import { type Clock, sleep } from '../../../src/lib/time/clock.ts'
import { RUN_STEPS } from '../../../src/manager/backups/run-steps.ts'
import { stateStep } from '../../../src/manager/backups/state-step.ts'
import type { NodeBackups } from '../../../src/worker/backups/node-backups.ts'
import type { Content, SimulatedRepository } from './simulated-repository.ts'
import type { SimulatedVolumes } from './simulated-volumes.ts'

export interface SimulatedBackupsOptions {
  readonly host: string
  readonly repository: SimulatedRepository
  readonly volumes: SimulatedVolumes
  readonly clock: Clock
  readonly random: Random
}

type Storing = Pick<BackupCommandOf<'store-image'>, 'origin' | 'nowMs'>

const COMMAND_MS = 800
const SLOW_COMMAND_MS = 20_000

/** The steps of a run, with a state in `v8.serialize`'s form. Encryption ends in real time, which no seed repeats. */
export const SIMULATED_STEPS: typeof RUN_STEPS = {
  ...RUN_STEPS,
  state: (context) => stateStep(context, async (view) => serialize({ index: view.index, objects: allObjects(view) })),
}

export class SimulatedBackups implements NodeBackups {
  anonymous: readonly AnonymousVolume[] = []
  readonly #options: SimulatedBackupsOptions
  readonly #repository: SimulatedRepository

  constructor(options: SimulatedBackupsOptions) {
    this.#options = options
    this.#repository = options.repository
  }

  async problem(): Promise<string> {
    return ''
  }

  async open(command: BackupCommandOf<'open-repository'>, signal: AbortSignal): Promise<OpenedRepository> {
    const { access, creates, addedPassword } = command
    const repository = this.#repository
    await this.#work(signal)
    const isNew = repository.id === undefined
    if (isNew && !creates) throw repositoryError('REPOSITORY_MISSING', 'there is no repository at this address')
    if (isNew) repository.addKey(access.password)
    repository.id ??= repository.newId()
    const passwordKeyId = repository.keyIdFor(access.password)
    if (!passwordKeyId) throw repositoryError('REPOSITORY_PASSWORD', 'wrong password')
    const opened = { id: repository.id, isNew, ...(command.namesKey && { passwordKeyId }) }
    return addedPassword === undefined ? opened : { ...opened, keyId: repository.addKey(addedPassword) }
  }

  probe({ repository }: BackupCommandOf<'probe-repository'>, signal: AbortSignal): Promise<void> {
    return this.#reach(repository, signal)
  }

  async list(
    command: BackupCommandOf<'list-snapshots'>,
    signal: AbortSignal,
    onUnreadable?: (ids: readonly string[]) => void,
  ): Promise<readonly ListedSnapshot[]> {
    await this.#reach(command.repository, signal)
    if (this.#repository.unreadable.size > 0) onUnreadable?.([...this.#repository.unreadable])
    return [...this.#repository.snapshots.values()].map(({ id, time, tags }) => ({ id, time, tags }))
  }

  async storeVolumes(command: BackupCommandOf<'store-volumes'>, signal: AbortSignal): Promise<StoredVolumes> {
    const { volumes } = this.#options
    const isTorn = ({ source: { name } }: VolumeToStore): boolean =>
      volumes.tooLarge.has(name) && volumes.writersOf(name).length > 0
    const whole = command.volumes.filter((one) => !isTorn(one))
    const contents = await volumes.read(
      whole.map(({ source }) => source),
      command.maxPauseMs,
      signal,
    )
    const snapshots: (StoredSnapshot | FailedVolume)[] = []
    for (const volume of command.volumes) {
      const { identity } = volume
      const read = contents[whole.indexOf(volume)]
      const writes = read ?? [...(volumes.volumes.get(identity.name)?.writes ?? [])]
      const size = { sizeBytes: writes.length, isEmpty: writes.length === 0 }
      const subject = { kind: 'volume', ...identity, ...size, mark: read ? undefined : 'inconsistent' } as const
      const stored = await this.#locked(command.repository, false, signal, () =>
        this.#add(command, subject, { writes }),
      )
      snapshots.push(read ? stored : { failure: 'it was written while it was read', markedId: stored.snapshotId })
    }
    return { pauseMs: 1, snapshots }
  }

  async storeFiles(
    command: BackupCommandOf<'store-files'>,
    input: Readable,
    signal: AbortSignal,
  ): Promise<StoredSnapshot> {
    const chunks: Buffer[] = []
    for await (const chunk of input.iterator({ destroyOnReturn: false })) chunks.push(chunk as Buffer)
    const beside = Object.entries(command.beside).map(([name, text]) => [name, Buffer.from(text)] as const)
    const files = { ...Object.fromEntries(beside), [command.name]: Buffer.concat(chunks) }
    return this.#locked(command.repository, false, signal, () => this.#add(command, command.subject, { files }))
  }

  storeImage(command: BackupCommandOf<'store-image'>, signal: AbortSignal): Promise<StoredSnapshot> {
    return this.#locked(command.repository, false, signal, () => this.#add(command, command.subject, {}))
  }

  async fetchFile(command: BackupCommandOf<'fetch-file'>, output: Writable, signal: AbortSignal): Promise<void> {
    await this.#reach(command.repository, signal)
    const { files = {} } = this.#repository.content(command.snapshotId)
    output.write(command.name === '' ? Buffer.concat(Object.values(files)) : (files[command.name] ?? ''))
  }

  async download(
    { repository, snapshotId, id, generation, lineage, isPartial }: BackupCommandOf<'download-volume'>,
    _onProgress: (progress: Progress) => void,
    signal: AbortSignal,
  ): Promise<Download> {
    const { volumes } = this.#options
    if (volumes.hasCopy(id, generation)) return { needsRoom: false }
    await this.#reach(repository, signal)
    volumes.addCopy(id, generation, this.#repository.content(snapshotId, isPartial).writes ?? [], lineage)
    return { needsRoom: false }
  }

  forget({ repository, ids, ifUnreadable }: BackupCommandOf<'forget-snapshots'>, signal: AbortSignal): Promise<void> {
    return this.#locked(repository, true, signal, () => this.#repository.forget(ids, ifUnreadable))
  }

  prune({ repository }: BackupCommandOf<'prune-repository'>, signal: AbortSignal): Promise<void> {
    return this.#locked(repository, true, signal, () => {
      this.#repository.forget([])
      this.#repository.hasUnusedData = false
    })
  }

  async check({ repository, part }: BackupCommandOf<'check-repository'>, signal: AbortSignal): Promise<void> {
    await this.#reach(repository, signal)
    if (this.#repository.lacksPack) throw repositoryError('REPOSITORY_DAMAGED', 'a pack is missing')
    if (this.#repository.unreadable.size > 0) throw repositoryError('REPOSITORY_DAMAGED', 'a snapshot is unreadable')
    if (part !== undefined && this.#repository.damagedPart === part)
      throw repositoryError('REPOSITORY_DAMAGED', 'a pack is damaged')
  }

  repair({ repository }: BackupCommandOf<'repair-repository'>, signal: AbortSignal): Promise<void> {
    return this.#locked(repository, true, signal, () => {
      this.#repository.isDamageIndexed = false
      this.#repository.damagedPart = undefined
      this.#repository.lacksPack = false
    })
  }

  async broken(
    { repository }: BackupCommandOf<'list-broken-snapshots'>,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    await this.#reach(repository, signal)
    const { unreadable, isDamageIndexed, damaged } = this.#repository
    return [...unreadable, ...(isDamageIndexed ? [] : damaged)]
  }

  async keys(
    { repository, before, ofUsers }: BackupCommandOf<'list-keys'>,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    await this.#reach(repository, signal)
    const ids = [...this.#repository.keys.keys()]
    if (ofUsers) return ids.filter((id) => this.#repository.keys.get(id) !== repository.password)
    return before === undefined ? ids : ids.slice(0, ids.indexOf(before))
  }

  removeKey({ repository, id }: BackupCommandOf<'remove-key'>, signal: AbortSignal): Promise<void> {
    return this.#locked(repository, true, signal, () => {
      if (this.#repository.isAppendOnly) throw repositoryError('REPOSITORY_APPEND_ONLY', 'the store keeps its files')
      this.#repository.onRemoveKey(id)
      this.#repository.keys.delete(id)
    })
  }

  async locks({ repository }: BackupCommandOf<'list-locks'>, signal: AbortSignal): Promise<readonly string[]> {
    await this.#reach(repository, signal)
    return [...this.#repository.locks.keys()]
  }

  async unlock({ repository, all }: BackupCommandOf<'unlock-repository'>, signal: AbortSignal): Promise<void> {
    await this.#reach(repository, signal)
    const { locks, onUnlock } = this.#repository
    if (!all && [...locks.values()].some(({ host, isAlive }) => isAlive || host !== this.#options.host)) return
    for (const lock of locks.values()) onUnlock(lock)
    locks.clear()
  }

  async measureFolders({ paths }: BackupCommandOf<'measure-folders'>): Promise<readonly FolderLook[]> {
    return paths.map((path) => {
      const sizeBytes = this.#options.volumes.contentsOf(path)?.length
      return sizeBytes ? { kind: 'data', sizeBytes } : { kind: 'empty' }
    })
  }

  async anonymousVolumes(): Promise<readonly AnonymousVolume[]> {
    return this.anonymous
  }

  async trimLocalCopies(): Promise<void> {
    // The model reads volumes without a local copy.
  }

  #add({ origin, nowMs }: Storing, subject: SnapshotSubject, content: Content): StoredSnapshot {
    const [timeMs, sizeBytes] = [Math.round(nowMs), content.writes?.length ?? 1]
    return {
      snapshotId: this.#repository.add(tagsOf(origin, subject), timeMs, content),
      timeMs,
      sizeBytes,
      addedBytes: 1,
    }
  }

  async #locked<T>(known: KnownRepository, isExclusive: boolean, signal: AbortSignal, change: () => T): Promise<T> {
    const { host, random } = this.#options
    const { locks } = this.#repository
    if (known.isReadOnly) throw repositoryError('REPOSITORY_DENIED', 'the repository is read-only')
    await this.#reach(known, signal)
    const id = this.#repository.lock(host, isExclusive)
    try {
      await this.#work(signal)
      return change()
    } finally {
      const lock = locks.get(id)
      if (lock && signal.aborted && random.float() < 0.5) lock.isAlive = false
      else locks.delete(id)
    }
  }

  async #reach({ id, password }: KnownRepository, signal: AbortSignal): Promise<void> {
    await this.#work(signal)
    if (id !== this.#repository.id || !this.#repository.keyIdFor(password))
      throw repositoryError('REPOSITORY_OTHER', 'the address leads to another repository')
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options
    await sleep(clock, random.float() * (this.#repository.fault === 'slow' ? SLOW_COMMAND_MS : COMMAND_MS), signal)
    signal.throwIfAborted()
    if (this.#repository.fault === 'down') throw repositoryError('REPOSITORY_UNREACHABLE', 'the store does not answer')
  }
}
