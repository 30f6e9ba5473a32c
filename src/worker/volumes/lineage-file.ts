// The file in which a node stores a lineage: one JSON object with the number of its format.

import { writeFile } from 'node:fs/promises'
import { type Lineage, parseLineage } from '../../api/volumes/lineage.ts'
import { parseChecked, withChecksum } from '../../lib/encoding/checksum.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import { textIn } from './directories.ts'

const FORMAT = 1
/** The file is padded to a disk block, so that it can be overwritten in place on a full disk. */
const LEAST_BYTES = 4096

/** Reads a lineage; undefined if the file is absent or damaged. @throws {CodedError} CONFLICT if a newer swarmd has written it */
export async function readLineage(path: string): Promise<Lineage | undefined> {
  const text = await textIn(path)
  let value: { readonly format?: unknown } | null
  try {
    value = parseChecked(text) as typeof value
  } catch {
    return undefined
  }
  if (typeof value?.format === 'number' && value.format > FORMAT)
    throw new CodedError('CONFLICT', `${path} has format ${value.format}: upgrade swarmd on this node`)
  return parseLineage(value)
}

/**
 * Stores a lineage. On a full disk, the file is overwritten in place, so that tasks can still start and the volume can still move away.
 * @returns false if there is no such file and no room for one
 */
export async function writeLineage(path: string, lineage: Lineage): Promise<boolean> {
  const text = `${withChecksum(JSON.stringify({ format: FORMAT, ...lineage })).padEnd(LEAST_BYTES - 1)}\n`
  try {
    await writeFileDurably(path, text, 0o600)
    return true
  } catch (error) {
    if (errorCode(error) !== 'ENOSPC' && errorCode(error) !== 'EDQUOT') throw error
  }
  try {
    await writeFile(path, text, { flag: 'r+', flush: true })
    return true
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return false
    throw error
  }
}
