// Takes damaged packs out of a repository's index. restic never stores data that its index lists, so only then can a backup mend the damage.

import { repositoryError } from '../../api/backups/repository-errors.ts'
import { type CodedError, errorMessage } from '../../lib/errors.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { resticFailure } from './restic-failure.ts'
import { damageIn, type ResticSession, runCheck } from './restic-session.ts'
import { mayBeOneSnapshot, readSnapshots, unreadableAmong } from './restic-snapshots.ts'

/** The first version whose `repair packs` needs no feature flag. */
const FIRST_SALVAGING_VERSION = '0.17.0'
const DAMAGED_PACK =
  /^(?:Pack ID does not match, want ([0-9a-f]{64})|pack ([0-9a-f]{64})(?: contains \d+ errors|: unexpected file size))/
const IDS_AT_ONCE = 1_000
const NAMED_PACKS = 6

/**
 * Reads all data. It can be repeated after any interruption.
 * @param scratch a folder for the copies that restic makes of the packs that it removes
 */
export async function removeDamagedPacks(session: ResticSession, scratch: string | undefined): Promise<void> {
  const salvages = compareVersions(await session.version(), FIRST_SALVAGING_VERSION) >= 0
  const rebuildIndex = (): Promise<void> => session.delete({ args: ['rebuild-index'], passesDamage: true })
  // This drops missing and truncated packs, each of which an old restic would try to read for a minute.
  if (!salvages && (await checkStructure(session))) await rebuildIndex()
  let found = await readAll(session)
  if (found.damage && !found.hasReadData) {
    // A damaged index ends the check early.
    await rebuildIndex()
    found = await readAll(session)
  }
  if (!found.damage) return
  if (!found.hasReadData) throw found.damage
  // Somebody may have removed the packs already, with credentials that may delete.
  if (found.packs.length === 0 && !found.lacksPacks) return
  if (!salvages) await setAside(session, found.packs)
  for (let from = 0; salvages && from < found.packs.length; from += IDS_AT_ONCE)
    await session.delete({ args: ['repair', 'packs', ...found.packs.slice(from, from + IDS_AT_ONCE)], cwd: scratch })
  await rebuildIndex()
}

/**
 * The ids of the snapshots, of any program, that are unreadable or need data which the index lacks.
 * @throws {CodedError} REPOSITORY_DAMAGED if the repository has damage that no snapshot explains
 */
export async function brokenSnapshots(session: ResticSession): Promise<readonly string[]> {
  const damage = await checkStructure(session)
  if (!damage) return []
  const ids = await session.ids('snapshots')
  const unreadable = new Set(await unreadableAmong(session, ids))
  const others = ids.filter((id) => !unreadable.has(id))
  const broken = [...unreadable, ...(await brokenAmong(session, others))]
  if (broken.length === 0) throw damage
  return broken
}

/** `check` names trees, not snapshots. `stats` fails at the first missing data, so bisect to find the broken snapshots. */
async function brokenAmong(session: ResticSession, ids: readonly string[]): Promise<readonly string[]> {
  if (ids.length === 0) return []
  if (ids.length <= IDS_AT_ONCE) {
    const end = await session.run({ args: ['stats', '--no-lock', '--mode=raw-data', ...ids] })
    if (end.code === 0 && !end.stoppedFor) return []
    const error = resticFailure(end, session.repository)
    if (error.code !== 'REPOSITORY_DAMAGED') {
      // Another program may have forgotten some meanwhile.
      const left = mayBeOneSnapshot(error) ? (await readSnapshots(session, ids)).map(({ id }) => id) : ids
      if (left.length === ids.length) throw error
      return brokenAmong(session, left)
    }
    if (ids.length === 1) return ids
  }
  const half = Math.ceil(ids.length / 2)
  return [...(await brokenAmong(session, ids.slice(0, half))), ...(await brokenAmong(session, ids.slice(half)))]
}

async function checkStructure(session: ResticSession): Promise<CodedError | undefined> {
  return damageIn(session, await runCheck(session, { args: [] }))
}

async function readAll(session: ResticSession) {
  const packs = new Set<string>()
  let hasBegun = false
  let lacksPacks = false
  const end = await runCheck(session, {
    args: ['--read-data'],
    passesDamage: true,
    onLine: (line) => {
      hasBegun ||= line === 'read all data'
    },
    onComplaint: (line) => {
      const [, old, id = old] = DAMAGED_PACK.exec(line) ?? []
      if (id) packs.add(id)
      lacksPacks ||= /^pack [0-9a-f]+: does not exist/.test(line)
    },
  })
  return {
    damage: damageIn(session, end),
    hasReadData: hasBegun && !end.stoppedFor,
    lacksPacks,
    packs: [...packs].sort(),
  }
}

async function setAside(session: ResticSession, packs: readonly string[]): Promise<void> {
  const pathOf = (id: string): string => `data/${id.slice(0, 2)}/${id}`
  for (const [at, id] of packs.entries()) {
    try {
      // Most of the file may be whole, so it stays in the store.
      await session.move(pathOf(id), `damaged/${id}`)
    } catch (error) {
      const advice = `install restic ${FIRST_SALVAGING_VERSION} or later on the managers, or move these files out of the store, and repair again`
      const files = someOf(packs.slice(at).map(pathOf), NAMED_PACKS)
      throw repositoryError(
        'REPOSITORY_DAMAGED',
        `cannot move a damaged pack (${errorMessage(error)}): ${advice}: ${files}`,
      )
    }
  }
}
