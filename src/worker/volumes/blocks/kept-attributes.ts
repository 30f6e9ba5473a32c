// Saves and restores the attributes of a file that is patched, since a write changes its time and removes its capabilities. rsync does it,
// because Node.js cannot, and `cp --attributes-only` differs between GNU and uutils.

import { link, open, rm, stat } from 'node:fs/promises'
import { runProgram } from '../../../lib/process/program.ts'

/** rsync copies only the attributes if both files have the same size. */
const FLAGS = ['--size-only', '--modify-window=-1', '--times', '--perms', '--xattrs', '--xattrs']

/** @param keptAt an unused path on the same file system */
export async function saveAttributes(file: Buffer, keptAt: string, signal: AbortSignal): Promise<void> {
  await rm(keptAt, { force: true })
  const kept = await open(keptAt, 'wx', 0o600)
  try {
    await kept.truncate((await stat(file)).size)
  } finally {
    await kept.close()
  }
  await withPlainName(file, keptAt, (name) => runProgram('rsync', [...FLAGS, name, keptAt], { signal }))
}

/** The file must still have the size that it had at `saveAttributes`. */
export async function restoreAttributes(file: Buffer, keptAt: string, signal: AbortSignal): Promise<void> {
  await withPlainName(file, keptAt, (name) => runProgram('rsync', [...FLAGS, keptAt, name], { signal }))
  await rm(keptAt)
}

/** Node.js cannot give a program an argument that is not UTF-8, so the file gets a second name for a moment. */
async function withPlainName(file: Buffer, keptAt: string, work: (name: string) => Promise<unknown>): Promise<void> {
  const name = `${keptAt}.link`
  await rm(name, { force: true })
  await link(file, name)
  try {
    await work(name)
  } finally {
    await rm(name)
  }
}
