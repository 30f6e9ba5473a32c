// Reads small JSON files with this machine's state; lib/files/durable-file.ts writes them.

import { readFile } from 'node:fs/promises'
import { parseChecked } from '../lib/encoding/checksum.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'

/**
 * Reads and parses the file; returns undefined if it does not exist.
 * @throws {CodedError} STATE_UNREADABLE
 */
export async function readJson(path: string): Promise<unknown> {
  try {
    return parseChecked(await readFile(path, 'utf8'))
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined
    throw new CodedError('STATE_UNREADABLE', `${path} cannot be read: ${errorMessage(error)}`, { cause: error })
  }
}

/** The error for a file that a newer version has written. The file is not damaged, so it must not be changed. */
export function ofNewerVersion(code: string, path: string): CodedError {
  const message = `${path} has a format that this version of swarmd does not know`
  return new CodedError(code, message, { details: { isNewer: true } })
}

export function isOfNewerVersion(error: unknown): boolean {
  return error instanceof CodedError && error.details.isNewer === true
}
