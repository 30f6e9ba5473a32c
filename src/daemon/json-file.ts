// Reads small JSON files with this machine's state; lib/durable-file.ts writes them.

import { readFile } from 'node:fs/promises'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'

/**
 * Reads and parses the file; returns undefined if it does not exist.
 * @throws {CodedError} STATE_UNREADABLE
 */
export async function readJson(path: string): Promise<unknown> {
  try {
    return JSON.parse(await readFile(path, 'utf8'))
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined
    throw new CodedError('STATE_UNREADABLE', `${path} cannot be read: ${errorMessage(error)}`, { cause: error })
  }
}
