// Reads and forgets snapshots so that one which is damaged, or which another program has just removed, does not block the others. restic
// before 0.20 skips such a snapshot with a warning. Later ones fail at the first, and do nothing.

import { repositoryError } from '../../api/backups/repository-errors.ts'
import type { ListedSnapshot } from '../../api/backups/snapshot-tags.ts'
import { fewAtOnce } from '../../lib/async/few-at-once.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { repositoryFailure } from './restic-failure.ts'
import { jsonIn } from './restic-runner.ts'
import type { ResticSession } from './restic-session.ts'

/** restic loads the snapshots of a command line one by one, so a few such commands run beside each other. */
const BATCH = { ids: 1_000, atOnce: 4 }
const FIRST_VERSION_THAT_REMOVES_UNREADABLE = '0.20.0'

/**
 * The readable snapshots that have all of these tags, the oldest first. While all are readable, this starts restic once.
 * @param onSkipped is called if restic could not read a snapshot, whatever its tags
 */
export async function snapshotsWith(
  session: ResticSession,
  tags: readonly string[],
  onSkipped?: () => void,
): Promise<readonly ListedSnapshot[]> {
  try {
    return await load(session, [`--tag=${tags.join(',')}`], onSkipped)
  } catch (error) {
    if (!mayBeOneSnapshot(error)) throw error
    onSkipped?.()
    const readable = await readSnapshots(session, await session.ids('snapshots'))
    return readable.filter((one) => tags.every((tag) => one.tags?.includes(tag)))
  }
}

/** Those of the snapshots that exist and are readable, the oldest first. */
export async function readSnapshots(
  session: ResticSession,
  ids: readonly string[],
): Promise<readonly ListedSnapshot[]> {
  const batches = Array.from({ length: Math.ceil(ids.length / BATCH.ids) }, (_, at) =>
    ids.slice(at * BATCH.ids, (at + 1) * BATCH.ids),
  )
  const read: ListedSnapshot[] = []
  await fewAtOnce(batches, BATCH.atOnce, async (batch) => read.push(...(await readAround(session, batch))))
  return read.sort((a, b) => parseTime(a.time) - parseTime(b.time))
}

/** Those of the snapshots whose files are in the store, but cannot be read. */
export async function unreadableAmong(session: ResticSession, ids: readonly string[]): Promise<readonly string[]> {
  return (await tryReading(session, ids)).unreadable
}

/** A snapshot that the store no longer has is in neither list. */
export async function tryReading(
  session: ResticSession,
  ids: readonly string[],
): Promise<{ readonly readable: readonly ListedSnapshot[]; readonly unreadable: readonly string[] }> {
  const readable = await readSnapshots(session, ids)
  const read = new Set(readable.map(({ id }) => id))
  const others = ids.filter((id) => !read.has(id))
  return { readable, unreadable: await storedAmong(session, others) }
}

/** Succeeds only if all are gone, also the unreadable ones. */
export async function forgetSnapshots(session: ResticSession, ids: readonly string[]): Promise<void> {
  if (ids.length === 0) return
  const failure = await session.delete({ args: ['forget', '--', ...ids] }).catch((error: Error) => {
    // From 0.19 on, the exit code 3 says that a snapshot was not removed.
    if (mayBeOneSnapshot(error) || errorCode(error) === 'SNAPSHOT_INCOMPLETE') return error
    throw error
  })
  // An older restic ends with 0 even if it has removed nothing.
  const left = await storedAmong(session, ids)
  const removed = new Set(await removeUnreadable(session, left))
  const rest = left.filter((id) => !removed.has(id))
  if (rest.length < ids.length) return forgetSnapshots(session, rest)
  throw mayBeOneSnapshot(failure) ? failure : repositoryFailure('REPOSITORY_APPEND_ONLY', session.repository)
}

/** Removes those of the snapshots that are unreadable, which `restic forget` cannot, and returns their ids. */
export async function removeUnreadable(session: ResticSession, among: readonly string[]): Promise<readonly string[]> {
  const ids = await unreadableAmong(session, among)
  if (ids.length === 0) return ids
  if (compareVersions(await session.version(), FIRST_VERSION_THAT_REMOVES_UNREADABLE) >= 0) {
    await session.delete({ args: ['repair', 'snapshots', '--forget', ...ids] })
    return ids
  }
  for (const id of ids)
    await session.move(`snapshots/${id}`, `damaged/${id}`).catch((error: unknown) => {
      const advice = `install restic ${FIRST_VERSION_THAT_REMOVES_UNREADABLE} or later on the managers, or remove snapshots/${id} from the store`
      throw repositoryError(
        'REPOSITORY_DAMAGED',
        `cannot move an unreadable snapshot (${errorMessage(error)}): ${advice}`,
      )
    })
  return ids
}

/** False for a failure of the store or the access. Those must not make a snapshot that exists pass for gone. */
export function mayBeOneSnapshot(error: unknown): boolean {
  return ['REPOSITORY_DAMAGED', 'SNAPSHOT_MISSING', 'RESTIC_FAILED'].includes(errorCode(error) ?? '')
}

/** A snapshot is left out only if restic fails for it alone, or the store no longer has it. An id in restic's message only shortens the search. */
async function readAround(session: ResticSession, ids: readonly string[]): Promise<readonly ListedSnapshot[]> {
  if (ids.length === 0) return []
  try {
    return await load(session, ids)
  } catch (error) {
    const named = ids.filter((id) => errorMessage(error).includes(id.slice(0, 8))).slice(0, 1)
    // Without a known cause or a snapshot's id, restic may just have been killed.
    if (!mayBeOneSnapshot(error) || (errorCode(error) === 'RESTIC_FAILED' && named.length === 0)) throw error
    if (ids.length === 1) return []
    // Another program may have removed many.
    const stored = errorCode(error) === 'REPOSITORY_DAMAGED' ? ids : await storedAmong(session, ids)
    if (stored.length < ids.length) return readAround(session, stored)
    const suspects = new Set(named.length > 0 ? named : ids.slice(0, ids.length / 2))
    const others = ids.filter((id) => !suspects.has(id))
    return [...(await readAround(session, [...suspects])), ...(await readAround(session, others))]
  }
}

async function load(
  session: ResticSession,
  filter: readonly string[],
  onSkipped?: () => void,
): Promise<readonly ListedSnapshot[]> {
  const text = await session.output(['snapshots', '--json', ...filter], onSkipped)
  return (jsonIn(text, '[') as readonly ListedSnapshot[]).map(({ id, time, tags }) => ({ id, time, tags }))
}

async function storedAmong(session: ResticSession, ids: readonly string[]): Promise<readonly string[]> {
  const stored = new Set(ids.length > 0 ? await session.ids('snapshots') : [])
  return ids.filter((id) => stored.has(id))
}
