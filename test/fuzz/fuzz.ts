// Runs feed.ts in a process of its own, which the kernel and V8 end if an input makes it spin or fills its memory.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const FEED = fileURLToPath(new URL('feed.js', import.meta.url))

export interface Run {
  readonly firstSeed: number
  readonly count: number
  /** The size of the large inputs. */
  readonly size: number
  readonly heapMiB: number
  /** For all inputs together. */
  readonly cpuSeconds: number
}

/** @returns '' if the parser has read or refused each input within the bounds; else what happened, and how to repeat it */
export function fuzz(parser: string, { firstSeed, count, size, heapMiB, cpuSeconds }: Run): string {
  const program = [process.execPath, `--max-old-space-size=${heapMiB}`, FEED, parser, firstSeed, count, size].map(
    String,
  )
  const { status, signal, stdout, stderr } = spawnSync(
    'sh',
    ['-c', `ulimit -c 0; ulimit -t ${cpuSeconds}; exec "$@"`, 'sh', ...program],
    {
      encoding: 'utf8',
      maxBuffer: 64 * 2 ** 20,
    },
  )
  if (status === 0) return ''
  return `feed.js ${stdout.trimEnd().split('\n').at(-1)} ended with ${signal ?? status}: ${stderr.slice(0, 2000)}`
}
