// A temporary folder that only this user can read.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { errorMessage } from '../../lib/errors.ts'
import { CliError } from '../line/cli-error.ts'

export async function inTemporaryFolder<T>(work: (folder: string) => Promise<T>): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'swarmctl-build-')).catch((error: unknown) => {
    throw new CliError(`--build needs a temporary folder (see TMPDIR): ${errorMessage(error)}`)
  })
  try {
    return await work(folder)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
