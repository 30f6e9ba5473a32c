// Names the small files of an operation on volumes, which must be written even when the volumes' disk is full.

import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Random } from '../../lib/random.ts'

/** Returns an unused path in `runDirectory`, and creates that directory if it is missing. */
export async function newRunFile(
  { runDirectory, random }: { readonly runDirectory: string; readonly random: Random },
  prefix: string,
): Promise<string> {
  await mkdir(runDirectory, { recursive: true, mode: 0o700 })
  return join(runDirectory, `${prefix}${random.id()}`)
}
