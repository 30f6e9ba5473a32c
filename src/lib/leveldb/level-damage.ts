// Checks a LevelDB directory without changing it. LevelDB itself silently skips damaged parts of its log, does not verify the checksums of
// tables, and treats a directory without CURRENT as new. Opening the directory then deletes the evidence.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { CodedError, errorCode } from '../errors.ts'
import { namesIn } from '../files/names-in.ts'
import { type LevelVersion, levelName, levelNumbers } from './level-bytes.ts'
import { batchVersions, decodeManifest, type LevelManifest, readLevelLog } from './level-log.ts'
import type { SyncedPosition } from './level-mark.ts'
import { blockVersions, checkLevelTable, dataBlocks } from './level-table.ts'

/**
 * Checks the files of a LevelDB directory for damage. A new directory passes, and so does one whose last write was interrupted.
 * @throws {CodedError} LEVEL_DAMAGED, whose message names the file
 */
export async function checkLevelDirectory(directory: string, synced: SyncedPosition | undefined): Promise<void> {
  const names = await namesIn(directory)
  const logs = levelNumbers(names, 'log')
  const isNew = !synced && !names.includes('CURRENT') && logs.length + levelNumbers(names, 'ldb').length === 0
  if (isNew) return
  const { firstLog, tables } = await readManifest(directory)
  for (const [number, sizeBytes] of tables) {
    await examine(join(directory, levelName(number, 'ldb')), (file, refuse) => {
      if (file.length < sizeBytes) throw refuse('is cut short')
      checkLevelTable(file.subarray(0, sizeBytes))
    })
  }
  // Log number 0 is left out: the first manifest of a new directory names it, but it never exists.
  const needed = [firstLog, ...logs, synced?.log ?? 0].filter((number) => number > 0 && number >= firstLog)
  for (const number of new Set(needed)) {
    await examine(join(directory, levelName(number, 'log')), (file, refuse) => {
      const { wholeBytes, flaw } = readLevelLog(file)
      // A hole (unwritten sectors in the log) is harmless only if the sync mark (level-mark.ts) shows that the writes in it were never
      // synced.
      if (flaw === 'changed' || (flaw === 'hole' && !synced)) throw refuse(`is damaged after byte ${wholeBytes}`)
      if (number !== synced?.log) return
      if (wholeBytes < synced.sizeBytes)
        throw refuse(`has lost acknowledged writes: ${synced.sizeBytes} bytes were synced, and ${wholeBytes} are left`)
      if (file.readUInt32LE() !== synced.head) throw refuse('has the content of another log')
    })
  }
}

/**
 * The newest readable value of each key in a damaged directory. Values may be outdated or corrupt, and deleted keys may reappear, so the
 * caller must validate the result.
 */
export async function salvageLevelDirectory(directory: string): Promise<ReadonlyMap<string, Uint8Array>> {
  const names = await namesIn(directory)
  const newest = new Map<string, LevelVersion>()
  const keep = (versions: Iterable<LevelVersion>): void => {
    for (const version of versions)
      if (version.sequence >= (newest.get(version.key)?.sequence ?? 0)) newest.set(version.key, version)
  }
  const read = (name: string): Promise<Buffer> => readFile(join(directory, name)).catch(() => Buffer.alloc(0))
  for (const number of levelNumbers(names, 'ldb')) {
    const file = await read(levelName(number, 'ldb'))
    asFarAsReadable(() => {
      for (const block of dataBlocks(file)) asFarAsReadable(() => keep(blockVersions(block)))
    })
  }
  for (const number of levelNumbers(names, 'log'))
    for (const record of readLevelLog(await read(levelName(number, 'log'))).records)
      asFarAsReadable(() => keep(batchVersions(record)))
  return new Map([...newest.values()].flatMap(({ key, value }) => (value ? [[key, value] as const] : [])))
}

export function damagedLevel(path: string, why: string): CodedError {
  return new CodedError('LEVEL_DAMAGED', `${path} ${why}`)
}

async function readManifest(directory: string): Promise<LevelManifest> {
  const name = await examine(join(directory, 'CURRENT'), (file, refuse) => {
    if (!/^MANIFEST-\d+\n$/.test(file.toString())) throw refuse('is damaged')
    return file.toString().trim()
  })
  // A truncated manifest is detected later, because it names tables or a log that LevelDB has since deleted.
  return await examine(join(directory, name), (file, refuse) => {
    const { records, flaw } = readLevelLog(file)
    if (flaw === 'changed' || flaw === 'hole') throw refuse('is damaged')
    return decodeManifest(records)
  })
}

async function examine<T>(path: string, check: (file: Buffer, refuse: (why: string) => CodedError) => T): Promise<T> {
  try {
    return check(await readFile(path), (why) => damagedLevel(path, why))
  } catch (error) {
    const code = errorCode(error)
    if (code === 'ENOENT') throw damagedLevel(path, 'is missing')
    if (code === 'EIO') throw damagedLevel(path, 'cannot be read from the disk')
    throw code === 'LEVEL_MALFORMED' ? damagedLevel(path, 'is damaged') : error
  }
}

function asFarAsReadable(read: () => void): void {
  try {
    read()
  } catch (error) {
    if (errorCode(error) !== 'LEVEL_MALFORMED') throw error
  }
}
