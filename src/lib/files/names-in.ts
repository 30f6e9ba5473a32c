// Lists a directory that need not exist yet.

import { readdir } from 'node:fs/promises'
import { errorCode } from '../errors.ts'

export async function namesIn(directory: string): Promise<readonly string[]> {
  try {
    return await readdir(directory)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return []
    throw error
  }
}
