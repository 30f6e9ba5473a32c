// Asks the file system what has changed in a volume lately. The top directory does not count, because a rename of the volume changes it.

import { runProgram } from './program.ts'

export async function hasChangedSince(directory: string, sinceMs: number): Promise<boolean> {
  return (await findNewer(directory, sinceMs, ['-printf', 'x', '-quit'])) !== ''
}

/** The sum of the sizes of the files that have changed. Small files are left out, because they take no time to read. */
export async function bytesChangedSince(directory: string, sinceMs: number, signal: AbortSignal): Promise<number> {
  const sizes = await findNewer(directory, sinceMs, ['-type', 'f', '-size', '+256k', '-printf', '%s\\n'], signal)
  return sizes.split('\n').reduce((sum, size) => sum + Number(size), 0)
}

function findNewer(directory: string, sinceMs: number, rest: readonly string[], signal?: AbortSignal): Promise<string> {
  const tests = ['-ignore_readdir_race', '-mindepth', '1', '-newerct', `@${(sinceMs / 1000).toFixed(3)}`]
  // find ends with 1 if a directory disappears while it is read.
  return runProgram('find', [`${directory}/`, ...tests, ...rest], { signal, tolerated: [1] })
}

/**
 * When a file was last written, in wall time; undefined if none has changed since `sinceMs`. A file that is restored from a snapshot has a
 * new ctime, and a program can set any mtime, so the earlier of the two is used.
 */
export async function lastChangeSince(
  directory: string,
  sinceMs: number,
  signal: AbortSignal,
): Promise<number | undefined> {
  const lines = await findNewer(directory, sinceMs, ['-printf', '%C@ %T@\\n'], signal)
  if (lines === '') return undefined
  const writtenMs = (line: string): number => 1000 * Math.min(...line.split(' ').map(Number))
  return lines.split('\n').reduce((latest, line) => Math.max(latest, writtenMs(line)), 0)
}
