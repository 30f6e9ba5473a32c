// restic's commands on a repository. It needs no engine and no cluster. Each start of restic derives a key, which takes half a second, so
// the usual commands start it once.

import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { type KnownRepository, parseAccess, type RepositoryAccess } from '../../api/backups/repository-access.ts'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import { FORMAT_TAG, type ListedSnapshot, SNAPSHOT_ID } from '../../api/backups/snapshot-tags.ts'
import type { BackupCommandOf, OpenedRepository } from '../../api/messages/backup-commands.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import { type ResticAccess, withAccess } from './restic-access.ts'
import { keepsLock, type ResticEnd, repositoryFailure, resticFailure } from './restic-failure.ts'
import { keyOfPassword, keysBefore, keysOfUsers, NODES_OWNER, removeKey } from './restic-keys.ts'
import type { ResticRun } from './restic-process.ts'
import { brokenSnapshots, removeDamagedPacks } from './restic-repair.ts'
import { jsonIn, mayBeTheCache, ResticRunner, type ResticRunnerOptions } from './restic-runner.ts'
import { damageIn, runCheck } from './restic-session.ts'
import {
  forgetSnapshots,
  mayBeOneSnapshot,
  readSnapshots,
  removeUnreadable,
  snapshotsWith,
  tryReading,
} from './restic-snapshots.ts'
import { restoreReadable } from './restore-readable.ts'

export interface NewSnapshot {
  readonly host: string
  readonly tags: readonly string[]
  readonly timeMs: number
  /** Names the snapshot whose unchanged files restic need not read; empty: none. By default it is the last with the same host and path. */
  readonly parentId?: string | undefined
  /** keeps a snapshot that lacks a file */
  readonly allowsGaps?: boolean | undefined
  /** files and folders in a directory, or the content of one file */
  readonly source:
    | { readonly directory: string; readonly names: readonly string[]; readonly view?: ResticRun['view'] }
    | { readonly input: Readable; readonly name: string }
}

export interface Saved {
  readonly snapshotId: string
  readonly sizeBytes: number
  readonly addedBytes: number
  /** why the snapshot lacks a file */
  readonly gap?: CodedError
}

interface Summary {
  readonly snapshot_id: string
  readonly total_bytes_processed: number
  readonly data_added: number
}

const MAX_FORGOTTEN = 10_000
/** restic's limit for `--read-data-subset` */
const MAX_PARTS = 256
const FIRST_SPARSE_VERSION = '0.15.0'
const FIRST_VERSION_THAT_LOCKS_TAGS = '0.17.0'

export class ResticRepository {
  readonly #options: ResticRunnerOptions
  readonly #restic: ResticRunner

  constructor(options: ResticRunnerOptions) {
    this.#options = options
    this.#restic = new ResticRunner(options)
  }

  problem(): Promise<string> {
    return this.#restic.version().then(() => '', errorMessage)
  }

  async open(command: BackupCommandOf<'open-repository'>, signal: AbortSignal): Promise<OpenedRepository> {
    const { creates, addedPassword, namesKey } = command
    const access = parseAccess(command.access)
    if (creates || namesKey || addedPassword !== undefined) requireWritable(access)
    return withAccess(access, this.#options, async (given) => {
      let isNew = false
      const id = await this.#restic.idOf(access, given, signal).catch(async (error: unknown) => {
        if (!creates || errorCode(error) !== 'REPOSITORY_MISSING') throw error
        await this.#restic.call(access, given, { args: ['init'] }, signal)
        isNew = true
        return this.#restic.idOf(access, given, signal)
      })
      const passwordKeyId = namesKey
        ? await keyOfPassword(this.#restic.session({ ...access, id }, given, signal))
        : undefined
      const opened = { id, isNew, passwordKeyId, sshHostKeys: await given.sshHostKeys() }
      if (addedPassword === undefined) return opened
      // The new key's id is found by comparing the ids before and after. `key list` would name it, but restic 0.14 takes a lock for that.
      const known = await this.#restic.ids(access, given, 'keys', signal)
      const owner = command.isForUser ? [] : ['--user', NODES_OWNER.userName, '--host', NODES_OWNER.hostName]
      const args = ['key', 'add', ...owner, '--new-password-file', await given.file(addedPassword)]
      const end = await this.#restic.run(given, { args, isOver: keepsLock }, signal)
      // If only the removal of the lock has failed, the next step shows whether the key was added.
      if (end.code !== 0 && !end.complaints.some(keepsLock)) throw resticFailure(end, access)
      const asNode = { ...given, env: { ...given.env, RESTIC_PASSWORD: addedPassword } }
      return {
        ...opened,
        keyId: (await this.#restic.ids(access, asNode, 'keys', signal)).find((key) => !known.includes(key)),
      }
    })
  }

  probe({ repository }: BackupCommandOf<'probe-repository'>, signal: AbortSignal): Promise<void> {
    return this.#restic.withSharedCache(repository, signal, (given) =>
      this.#restic.requireSame(repository, given, signal),
    )
  }

  /** Leaves out the snapshots that are unreadable. @param onUnreadable gets their ids if there are any */
  async list(
    { repository }: BackupCommandOf<'list-snapshots'>,
    signal: AbortSignal,
    onUnreadable?: (ids: readonly string[]) => void,
  ): Promise<readonly ListedSnapshot[]> {
    const { listed, others } = await this.#restic.withSharedCache(repository, signal, async (given) => {
      const session = this.#restic.session(repository, given, signal)
      let hasSkipped = false
      const found = await snapshotsWith(session, [FORMAT_TAG], () => {
        hasSkipped = true
      })
      const known = new Set(found.map(({ id }) => id))
      return {
        listed: found,
        others: hasSkipped ? (await session.ids('snapshots')).filter((id) => !known.has(id)) : [],
      }
    })
    if (others.length === 0) return listed
    // Only the store's own file counts, not a damaged copy in the cache.
    const { readable, unreadable } = await this.#restic.withEmptyCache(repository, signal, (given) =>
      tryReading(this.#restic.session(repository, given, signal), others),
    )
    if (unreadable.length > 0) onUnreadable?.(unreadable)
    return [...listed, ...readable.filter(({ tags }) => tags?.includes(FORMAT_TAG))]
  }

  /** Succeeds only for a complete snapshot, unless it `allowsGaps`. */
  async save(repository: KnownRepository, snapshot: NewSnapshot, signal: AbortSignal): Promise<Saved> {
    requireWritable(repository)
    const { host, tags, timeMs, source, allowsGaps } = snapshot
    // A stream cannot be read a second time, and a parent is of no use for it.
    const parentId = repository.isDamaged || 'input' in source ? '' : snapshot.parentId
    const flags = [
      'backup',
      '--json',
      '--quiet',
      `--host=${host}`,
      `--time=${resticTime(timeMs)}`,
      ...tags.map((tag) => `--tag=${tag}`),
      ...(parentId === undefined ? [] : [parentId ? `--parent=${requireIds([parentId])[0]}` : '--force']),
    ]
    const what =
      'input' in source
        ? { args: [...flags, '--stdin', `--stdin-filename=${source.name}`], input: source.input }
        : { args: [...flags, '--', ...source.names], cwd: source.directory, view: source.view, allowsGaps }
    return this.#restic.withSharedCache(repository, signal, async (given) => {
      let summary: Summary | undefined
      const onLine = (line: string): void => {
        if (line.startsWith('{"message_type":"summary"')) summary = JSON.parse(line) as Summary
      }
      // restic 0.14 would try for a minute to remove its lock from a store that keeps locks.
      const end = await this.#restic.run(
        given,
        { ...what, onLine, isOver: (line) => !!summary && keepsLock(line) },
        signal,
      )
      const isWhole = end.code !== 3 && end.stoppedFor !== 'unreadable'
      if (summary?.snapshot_id && (isWhole || allowsGaps)) {
        const snapshotId = await this.#wholeId(repository, given, summary.snapshot_id, signal)
        const gap = !isWhole && { gap: resticFailure(end, repository) }
        return { snapshotId, sizeBytes: summary.total_bytes_processed, addedBytes: summary.data_added, ...gap }
      }
      // restic is stopped at the first file that it cannot read, but may have stored the snapshot before that. Remove it, or it would be
      // listed like a complete backup.
      if (summary?.snapshot_id)
        await this.#wholeId(repository, given, summary.snapshot_id, signal)
          .then((id) => forgetSnapshots(this.#restic.session(repository, given, signal), [id]))
          .catch(() => {})
      const error = resticFailure(end, repository)
      // restic fails if the parent is gone, or if its search for one meets any unreadable snapshot.
      if (parentId === '' || summary || end.code === null || !mayBeOneSnapshot(error)) throw error
      return this.save(repository, { ...snapshot, parentId: '' }, signal)
    })
  }

  /**
   * Gives a snapshot other tags, and returns its new id. An append-only store keeps the old snapshot too. restic's lock for this is
   * exclusive, and other nodes are storing, so it is told to take none. See `canRetag`.
   */
  async retag(
    repository: KnownRepository,
    snapshotId: string,
    { tags, timeMs }: Pick<NewSnapshot, 'tags' | 'timeMs'>,
    signal: AbortSignal,
  ): Promise<string> {
    requireWritable(repository)
    const args = ['tag', '--json', '--no-lock', `--set=${tags.join(',')}`, ...requireIds([snapshotId])]
    return this.#restic.withSharedCache(repository, signal, async (given) => {
      const known = new Set([snapshotId, ...(await cachedSnapshots(repository, given))])
      const output: string[] = []
      const end = await this.#restic.run(given, { args, onLine: (line) => void output.push(line) }, signal)
      // restic does not print the new id, and its exit code does not say whether there is one. Reading its cache avoids a second restic
      // run.
      const [added, other] = (await cachedSnapshots(repository, given)).filter((id) => !known.has(id))
      if (added && !other && output.includes('modified tags on 1 snapshots')) return added
      return this.#changedId(repository, given, { tags, timeMs }, end, signal)
    })
  }

  /** Whether restic changes tags while other nodes are storing. From 0.17 on, it takes its exclusive lock although it is told not to. */
  async canRetag(): Promise<boolean> {
    return compareVersions(await this.#restic.version(), FIRST_VERSION_THAT_LOCKS_TAGS) < 0
  }

  /** Stores a snapshot again with another host and time, and returns the new id. The old one stays, so a shared lock is enough. */
  async redate(
    repository: KnownRepository,
    snapshotId: string,
    wanted: Pick<NewSnapshot, 'host' | 'tags' | 'timeMs'>,
    signal: AbortSignal,
  ): Promise<string> {
    requireWritable(repository)
    const changes = [`--new-host=${wanted.host}`, `--new-time=${resticTime(wanted.timeMs)}`]
    const args = ['rewrite', ...changes, ...requireIds([snapshotId])]
    return this.#restic.withSharedCache(repository, signal, async (given) => {
      let named: string | undefined
      const onLine = (line: string): void => {
        named ??= /^saved new snapshot ([0-9a-f]{8,64})$/.exec(line)?.[1]
      }
      const end = await this.#restic.run(given, { args, onLine, isOver: (line) => !!named && keepsLock(line) }, signal)
      return named
        ? this.#wholeId(repository, given, named, signal)
        : this.#changedId(repository, given, wanted, end, signal)
    })
  }

  /** Finds the snapshot that a command has made without naming it. @throws the command's failure if there is none */
  async #changedId(
    repository: KnownRepository,
    given: ResticAccess,
    { tags, timeMs }: Pick<NewSnapshot, 'tags' | 'timeMs'>,
    end: ResticEnd,
    signal: AbortSignal,
  ): Promise<string> {
    const listed = await snapshotsWith(this.#restic.session(repository, given, signal), tags)
    const changed = listed.find(({ time }) => parseTime(time) === timeMs)
    if (!changed) throw resticFailure(end, repository)
    return changed.id
  }

  /** Undefined if the repository lacks the snapshot. */
  find(repository: KnownRepository, id: string, signal: AbortSignal): Promise<ListedSnapshot | undefined> {
    return this.#restic.withSharedCache(
      repository,
      signal,
      async (given) => (await readSnapshots(this.#restic.session(repository, given, signal), requireIds([id])))[0],
    )
  }

  async keepsHoles(): Promise<boolean> {
    return compareVersions(await this.#restic.version(), FIRST_SPARSE_VERSION) >= 0
  }

  /** Leaves `output` open. */
  async fetchFile(command: BackupCommandOf<'fetch-file'>, output: Writable, signal: AbortSignal): Promise<void> {
    const { repository, snapshotId, name } = command
    const args = ['dump', '--no-lock', '--', ...requireIds([snapshotId]), `/${name}`]
    await this.#restic.withEmptyCache(repository, signal, (given) =>
      this.#restic.call(repository, given, { args, output }, signal),
    )
  }

  /** Writes a snapshot's files into `target`, and returns whether restic has left holes for their zeros. */
  async restore(
    {
      repository,
      snapshotId,
      isPartial,
    }: Pick<BackupCommandOf<'download-volume'>, 'repository' | 'snapshotId' | 'isPartial'>,
    target: string,
    onWritten: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<boolean> {
    const isSparse = await this.keepsHoles()
    const args = [
      'restore',
      '--no-lock',
      `--target=${target}`,
      ...(isSparse ? ['--sparse'] : []),
      ...requireIds([snapshotId]),
    ]
    await this.#restic.withEmptyCache(repository, signal, async (given) => {
      if (!isPartial) await this.#restic.call(repository, given, { args, onWritten }, signal)
      else
        await restoreReadable(
          this.#restic.session(repository, given, signal),
          { args, onWritten },
          { snapshotId, target },
        )
    })
    return isSparse
  }

  async forget(command: BackupCommandOf<'forget-snapshots'>, signal: AbortSignal): Promise<void> {
    const { repository, ids, ifUnreadable = [] } = command
    requireWritable(repository)
    if (requireIds([...ids, ...ifUnreadable]).length > MAX_FORGOTTEN)
      throw new CodedError('MALFORMED', `one command forgets at most ${MAX_FORGOTTEN} snapshots`)
    if (ids.length > 0)
      await this.#restic.withSharedCache(repository, signal, (given) =>
        forgetSnapshots(this.#restic.session(repository, given, signal), ids),
      )
    // Only the store's own file counts, not a damaged copy in the cache.
    if (ifUnreadable.length > 0)
      await this.#restic.withEmptyCache(repository, signal, (given) =>
        removeUnreadable(this.#restic.session(repository, given, signal), ifUnreadable),
      )
  }

  async prune({ repository }: BackupCommandOf<'prune-repository'>, signal: AbortSignal): Promise<void> {
    requireWritable(repository)
    await this.#restic.withSharedCache(repository, signal, (given) =>
      this.#restic.delete(repository, given, { args: ['prune'] }, signal),
    )
  }

  async check({ repository, part, parts }: BackupCommandOf<'check-repository'>, signal: AbortSignal): Promise<void> {
    if (part === undefined) return this.#checkStructure(repository, signal)
    if (![part, parts].every(Number.isInteger) || part < 1 || part > parts || parts > MAX_PARTS)
      throw new CodedError('MALFORMED', `a check reads one of at most ${MAX_PARTS} parts`)
    await this.#restic.withEmptyCache(repository, signal, (given) =>
      this.#check(repository, given, `--read-data-subset=${part}/${parts}`, signal),
    )
  }

  async repair({ repository }: BackupCommandOf<'repair-repository'>, signal: AbortSignal): Promise<void> {
    requireWritable(repository)
    await this.#restic.withEmptyCache(repository, signal, (given) =>
      removeDamagedPacks(this.#restic.session(repository, given, signal), given.cache),
    )
  }

  broken({ repository }: BackupCommandOf<'list-broken-snapshots'>, signal: AbortSignal): Promise<readonly string[]> {
    return this.#restic.withEmptyCache(repository, signal, (given) =>
      brokenSnapshots(this.#restic.session(repository, given, signal)),
    )
  }

  keys({ repository, before, ofUsers }: BackupCommandOf<'list-keys'>, signal: AbortSignal): Promise<readonly string[]> {
    return this.#restic.withSharedCache(repository, signal, (given) => {
      const session = this.#restic.session(repository, given, signal)
      if (ofUsers) return keysOfUsers(session)
      return before === undefined ? session.ids('keys') : keysBefore(session, before)
    })
  }

  async removeKey({ repository, id }: BackupCommandOf<'remove-key'>, signal: AbortSignal): Promise<void> {
    requireWritable(repository)
    requireIds([id])
    await this.#restic.withSharedCache(repository, signal, (given) =>
      removeKey(this.#restic.session(repository, given, signal), id),
    )
  }

  locks({ repository }: BackupCommandOf<'list-locks'>, signal: AbortSignal): Promise<readonly string[]> {
    return this.#restic.withSharedCache(repository, signal, (given) =>
      this.#restic.ids(repository, given, 'locks', signal),
    )
  }

  async unlock({ repository, all }: BackupCommandOf<'unlock-repository'>, signal: AbortSignal): Promise<void> {
    requireWritable(repository)
    await this.#restic.withSharedCache(repository, signal, async (given) => {
      if (all) return this.#restic.removing(repository, given, { args: ['unlock', '--remove-all'] }, signal)
      // `restic unlock` also removes locks that seem old, and with a wrong clock a running backup's lock does. So it runs only if every
      // lock belongs to an ended process of this host.
      const ids = await this.#restic.ids(repository, given, 'locks', signal)
      for (const id of ids) {
        const lock = await this.#restic.output(repository, given, ['cat', 'lock', id], signal)
        const { hostname: host, pid } = jsonIn(lock, '{') as { readonly hostname: string; readonly pid: number }
        if (host !== hostname() || existsSync(`/proc/${Number(pid)}`)) return
      }
      if (ids.length > 0) await this.#restic.removing(repository, given, { args: ['unlock'] }, signal)
    })
  }

  /**
   * The shared cache hides no missing pack, since restic still asks the store for the packs' names and sizes. But a damaged cache looks
   * like a damaged repository, so such a failure counts only if it recurs with an empty cache.
   */
  async #checkStructure(repository: KnownRepository, signal: AbortSignal): Promise<void> {
    const check = (given: ResticAccess): Promise<void> => this.#check(repository, given, '--with-cache', signal)
    await this.#restic.withSharedCache(repository, signal, check).catch((error: unknown) => {
      if (!mayBeTheCache(error)) throw error
      return this.#restic.withEmptyCache(repository, signal, check)
    })
  }

  async #check(repository: KnownRepository, given: ResticAccess, flag: string, signal: AbortSignal): Promise<void> {
    const session = this.#restic.session(repository, given, signal)
    const damage = damageIn(session, await runCheck(session, { args: [flag] }))
    if (damage) throw damage
  }

  /** restic 0.14 tells only the first digits of a new snapshot's id. Its cache has the rest, which saves another start. */
  async #wholeId(repository: KnownRepository, given: ResticAccess, id: string, signal: AbortSignal): Promise<string> {
    if (SNAPSHOT_ID.test(id)) return id
    const { cache } = given
    const cached = cache ? await namesIn(join(cache, repository.id, 'snapshots', id.slice(0, 2))) : []
    const matches = (ids: readonly string[]) => ids.filter((one) => SNAPSHOT_ID.test(one) && one.startsWith(id))
    const [whole, other] = matches(
      matches(cached).length > 0 ? cached : await this.#restic.ids(repository, given, 'snapshots', signal),
    )
    if (whole === undefined || other !== undefined)
      throw repositoryFailure('RESTIC_FAILED', repository, `no single snapshot ${id}`)
    return whole
  }
}

async function cachedSnapshots({ id }: KnownRepository, { cache }: ResticAccess): Promise<readonly string[]> {
  if (!cache) return []
  const folder = join(cache, id, 'snapshots')
  const names = await Promise.all(
    (await namesIn(folder)).map((prefix) => orIfAbsent(namesIn(join(folder, prefix)), [])),
  )
  return names.flat().filter((name) => SNAPSHOT_ID.test(name))
}

function resticTime(timeMs: number): string {
  return formatTime(timeMs).slice(0, 23).replace('T', ' ')
}

function requireWritable({ isReadOnly }: RepositoryAccess): void {
  if (isReadOnly)
    throw repositoryError(
      'REPOSITORY_DENIED',
      'this cluster is a rehearsal, and only reads the repository: use the original cluster',
    )
}

function requireIds(ids: readonly string[]): readonly string[] {
  if (!ids.every((id) => SNAPSHOT_ID.test(id))) throw new CodedError('MALFORMED', 'invalid id of a snapshot')
  return ids
}
