// Finds and opens the state from which `backup recover` starts. Any node can write snapshots, so one counts only if the user's password
// opens it, and if its content confirms its tags. Otherwise a worker could store an old state again and call it the newest.

import { Writable } from 'node:stream'
import type { KnownRepository } from '../../../../api/backups/repository-access.ts'
import { RepositoryDamage } from '../../../../api/backups/repository-errors.ts'
import type { Snapshot } from '../../../../api/backups/snapshot-tags.ts'
import {
  earlierPasswords,
  IDENTITY_FILE,
  MAX_SEALED_IDENTITY_BYTES,
  openStateIdentity,
  STATE_FILE,
} from '../../../../api/backups/state-keys.ts'
import { MAX_BACKUP_BYTES, readBackup } from '../../../../api/kinds/backup-archive.ts'
import { CodedError, errorCode, errorMessage } from '../../../../lib/errors.ts'
import { formatTime, parseTime } from '../../../../lib/time/clock.ts'
import { lastStates, type StateSnapshot } from '../../../../manager/backups/last-states.ts'
import { originOf, repositoryOf, requireRepository } from '../../../../manager/backups/repository.ts'
import { Store } from '../../../../manager/store/store.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { toSecond } from '../../../../manager/volumes/records/volume-texts.ts'
import type { NodeBackups } from '../../../../worker/backups/node-backups.ts'

export interface StateSource {
  readonly restic: Pick<NodeBackups, 'fetchFile'>
  /** with the user's password */
  readonly repository: KnownRepository
  /** a password from before a change that the cluster did not know of */
  readonly oldPassword: string | undefined
  readonly warn: (text: string) => void
  /** gets each error that shows damage in the repository */
  readonly onDamage: (error: unknown) => void
  readonly signal: AbortSignal
}

/** An empty text stands for any. */
export interface WantedState {
  readonly untilMs: number
  readonly writer: string
  /** the beginning of the snapshot's id */
  readonly id: string
}

export interface OpenedState {
  readonly snapshot: StateSnapshot
  readonly view: StoreView
  /** the password that has opened it */
  readonly password: string
}

/** The password that has opened an IDENTITY_FILE, and the private key in it. */
interface Identity {
  readonly password: string
  readonly key: string
}

/** Each attempt may cost a second, and a stolen worker can store any number of snapshots. */
const MAX_ATTEMPTS = 50
const MAX_NAMED = 10
/** the maximum number of states to search for earlier passwords */
const MAX_LATER_STATES = 5
/** A snapshot's time is that of its state, plus the time that its node needed to receive it. */
const MAX_DELAY_MS = 3_600_000
/** `backup repair` needs a cluster, which this machine does not have yet. */
const REBUILD_INDEX =
  'run "restic repair index" on the repository ("restic rebuild-index" before restic 0.16), and repeat this command'
/** These errors are about one snapshot. After any other, an earlier state must not be taken in its place. */
const UNUSABLE: ReadonlySet<string> = new Set([
  'AGE_FILE_CLOSED',
  'AGE_FILE_DAMAGED',
  'BACKUP_DAMAGED',
  'SNAPSHOT_MISSING',
  'REPOSITORY_DAMAGED',
])

/**
 * Returns the newest usable state.
 * @throws {CodedError} NOT_FOUND, CONFLICT if the user must choose a cluster, BACKUP_NEWER, REPOSITORY_DAMAGED for the index, the errors of restic
 */
export async function newestState(
  source: StateSource,
  listed: readonly Snapshot[],
  wanted: WantedState,
): Promise<OpenedState> {
  const all = listed.filter((one) => one.kind === 'state').filter(({ id }) => id.startsWith(wanted.id))
  if (all.length === 0 && wanted.id)
    throw new CodedError('NOT_FOUND', 'no state has this id: "restic snapshots --tag kind=state" lists them')
  const left = new Set(
    all.filter(({ timeMs, writer }) => timeMs <= wanted.untilMs && [writer, ''].includes(wanted.writer)),
  )
  if (left.size === 0) throw noState(all, wanted)
  const confirmed = new Set<StateSnapshot>()
  const states = listed.filter((one) => one.kind === 'state')
  const identityOf = identities(source, states)
  let opened: OpenedState | undefined
  const causes = new Set<string | undefined>()
  for (let attempt = 0; attempt < MAX_ATTEMPTS && left.size > 0; attempt++) {
    const last = lastStates([...left])
    // Only the last state that was opened is kept, because each may be large.
    const snapshot = last.find((one) => !confirmed.has(one)) ?? last[0]!
    if (confirmed.has(snapshot) && last.length > 1) throw severalClusters(last)
    if (opened?.snapshot === snapshot) return opened
    try {
      opened = await openState(source, snapshot, identityOf)
      confirmed.add(snapshot)
    } catch (error) {
      if (!UNUSABLE.has(errorCode(error) ?? '')) throw error
      if (error instanceof RepositoryDamage && error.isInIndex)
        throw new CodedError(error.code, `${error.finding}, and no state can be read with this index: ${REBUILD_INDEX}`)
      if (errorCode(error) === 'REPOSITORY_DAMAGED') source.onDamage(error)
      causes.add(errorCode(error))
      const why = error instanceof RepositoryDamage ? error.finding : errorMessage(error)
      source.warn(`skipped the state of ${timeOf(snapshot)} (snapshot ${snapshot.id.slice(0, 8)}): ${why}`)
      left.delete(snapshot)
    }
  }
  const advice = [
    ...(causes.has('REPOSITORY_DAMAGED') ? [`if files of the index are lost, ${REBUILD_INDEX}`] : []),
    ...(causes.has('AGE_FILE_CLOSED')
      ? ['if restic has changed the password, add the one that "backup init" got with --old-password-file']
      : []),
    'give an earlier time with --at, or use another copy of the repository',
  ]
  throw new CodedError(
    'NOT_FOUND',
    `no usable state was found among the newest ${MAX_ATTEMPTS}: ${advice.join('; or ')}`,
  )
}

/**
 * Returns a function that opens a state's IDENTITY_FILE. `backup password` has left the earlier passwords in each later state. They count
 * only for states before that one, so that a password which has leaked cannot make a state the newest.
 */
function identities(
  source: StateSource,
  states: readonly StateSnapshot[],
): (snapshot: StateSnapshot) => Promise<Identity> {
  const tried = new Map<string, Promise<string>>()
  const openWith = async (
    snapshot: StateSnapshot,
    passwords: readonly string[],
    sealed?: string,
  ): Promise<Identity> => {
    const text = sealed ?? (await identityFile(source, snapshot))
    let failure: unknown
    for (const password of passwords) {
      const attempt = tried.get(`${password}\n${text}`) ?? openStateIdentity(text, password)
      tried.set(`${password}\n${text}`, attempt)
      try {
        return { password, key: await attempt }
      } catch (error) {
        if (errorCode(error) !== 'AGE_FILE_CLOSED') throw error
        failure = error
      }
    }
    throw failure
  }
  const given = [source.repository.password, ...(source.oldPassword === undefined ? [] : [source.oldPassword])]
  const lists = new Map<StateSnapshot, Promise<readonly string[] | undefined>>()
  const listIn = async (snapshot: StateSnapshot): Promise<readonly string[] | undefined> => {
    try {
      const { view, password } = await openState(source, snapshot, (one) => openWith(one, given))
      return await earlierPasswords(requireRepository(view).keys, password)
    } catch (error) {
      if (!UNUSABLE.has(errorCode(error) ?? '')) throw error
      return undefined
    }
  }
  const earlierThan = async ({ clusterId, number }: StateSnapshot): Promise<readonly string[]> => {
    const later = states.filter((one) => one.clusterId === clusterId && one.number > number)
    for (const one of later.sort((a, b) => b.number - a.number).slice(0, MAX_LATER_STATES)) {
      if (!lists.has(one)) lists.set(one, listIn(one))
      const list = await lists.get(one)
      if (list) return list
    }
    return []
  }
  return async (snapshot) => {
    const sealed = await identityFile(source, snapshot)
    return openWith(snapshot, given, sealed).catch(async (error: unknown) => {
      if (errorCode(error) !== 'AGE_FILE_CLOSED') throw error
      return openWith(snapshot, [...given, ...(await earlierThan(snapshot))], sealed)
    })
  }
}

async function identityFile(source: StateSource, snapshot: StateSnapshot): Promise<string> {
  return (await fetched(source, snapshot, IDENTITY_FILE, MAX_SEALED_IDENTITY_BYTES)).toString()
}

async function openState(
  source: StateSource,
  snapshot: StateSnapshot,
  identityOf: (snapshot: StateSnapshot) => Promise<Identity>,
): Promise<OpenedState> {
  const { openAgeFile } = await import('../../../../lib/crypto/age-file.ts')
  const { key, password } = await identityOf(snapshot)
  const backup = await readBackup(await openAgeFile(await fetched(source, snapshot, STATE_FILE, MAX_BACKUP_BYTES), key))
  const store = new Store()
  store.restore(backup.index, backup.objects)
  const record = repositoryOf(store)
  const origin = record?.run && originOf(store, record, record.run)
  const isOwn = (['clusterId', 'writer', 'runId', 'number'] as const).every((key) => origin?.[key] === snapshot[key])
  if (isOwn && Math.abs(snapshot.timeMs - parseTime(backup.manifest.createdAt)) <= MAX_DELAY_MS)
    return { snapshot, view: store, password }
  throw new CodedError('BACKUP_DAMAGED', 'its tags are those of another state')
}

async function fetched(
  { restic, repository, signal }: StateSource,
  { id }: StateSnapshot,
  name: string,
  maxBytes: number,
): Promise<Buffer> {
  const chunks: Buffer[] = []
  const full = new AbortController()
  let sizeBytes = 0
  const output = new Writable({
    write(chunk: Buffer, _encoding, done): void {
      sizeBytes += chunk.length
      if (sizeBytes > maxBytes) full.abort()
      else chunks.push(chunk)
      done()
    },
  })
  try {
    const command = { kind: 'fetch-file', repository, snapshotId: id, name } as const
    await restic.fetchFile(command, output, AbortSignal.any([signal, full.signal]))
  } catch (error) {
    if (!full.signal.aborted) throw error
  }
  if (full.signal.aborted) throw new CodedError('BACKUP_DAMAGED', `its file ${name} is too large`)
  return Buffer.concat(chunks)
}

function noState(all: readonly StateSnapshot[], { writer, untilMs }: WantedState): CodedError {
  const own = all.filter((one) => [one.writer, ''].includes(writer)).sort((a, b) => a.timeMs - b.timeMs)
  const earlier = all
    .filter(({ clusterId, timeMs }) => clusterId === own[0]?.clusterId && timeMs <= untilMs)
    .sort((a, b) => b.timeMs - a.timeMs)
  if (own[0] && earlier[0]) {
    return new CodedError(
      'NOT_FOUND',
      `the first state of that cluster is of ${timeOf(own[0])}, after its recovery: for the earlier one of ${timeOf(earlier[0])}, give --cluster ${earlier[0].writer}`,
    )
  }
  const message = own[0]
    ? `the repository has no state of that time: the oldest is of ${timeOf(own[0])}`
    : all.length > 0
      ? 'the repository has no state of that cluster: leave out --cluster to see which it has'
      : 'the repository has no state of a cluster: check the address'
  return new CodedError('NOT_FOUND', message)
}

function severalClusters(last: readonly StateSnapshot[]): CodedError {
  const lines = last.slice(0, MAX_NAMED).map((state) => {
    const origin = state.writer === state.clusterId ? '' : `, recovered from ${state.clusterId}`
    return `\n    --cluster ${state.writer}    # last backup ${timeOf(state)}${origin}`
  })
  return new CodedError('CONFLICT', `several clusters have written to this repository. Choose one:${lines.join('')}`)
}

function timeOf({ timeMs }: StateSnapshot): string {
  return toSecond(formatTime(timeMs))
}
