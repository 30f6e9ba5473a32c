// Runs GNU tar for an export. It keeps owners, ACLs, extended attributes, hard links, holes and any bytes in names, and no file passes
// through this process's memory.

import { spawnSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { withoutLinks } from '../../../lib/files/byte-names.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'
import { BufferCollector } from '../../../lib/process/buffer-collector.ts'
import { startProgram } from '../../../lib/process/program.ts'
import { CliError } from '../../line/cli-error.ts'

export interface TarRun {
  readonly signal: AbortSignal
  /** Gets the first thing that tar has left out without failing, such as an attribute that the file system does not know. */
  warn(text: string): void
}

const FLAGS = [
  '--numeric-owner',
  '--acls',
  '--xattrs',
  '--xattrs-include=*',
  '--no-unquote',
  '--record-size=256K',
  '--file=-',
]
/** These lose nothing, and would hide the cause of a failure. */
const QUIET = ['--warning=no-file-ignored', '--warning=no-timestamp']
/** A file has changed while tar read it. The project's data does not come this way. */
const HAS_CHANGED = 1

/** @throws {CliError} unless this machine and user can give files their owners */
export function requireTar(): void {
  if (process.getuid?.() !== 0)
    throw new CliError('only root can give the exported files their owners: run the command with `sudo -E`')
  if (!spawnSync('tar', ['--version'], { encoding: 'utf8' }).stdout?.includes('GNU tar'))
    throw new CliError('an export needs GNU tar: install it as `tar`, or run the command on a manager')
}

/** Unpacks archives in a row. Returns only when tar has ended, so that the caller can delete the folder. */
export async function unpack(archives: Readable, folder: string, { signal, warn }: TarRun): Promise<void> {
  const args = [
    '--extract',
    '--same-owner',
    '--same-permissions',
    '--ignore-zeros',
    '--read-full-records',
    `--directory=${folder}`,
  ]
  const { child, ended } = startProgram('tar', [...FLAGS, ...QUIET, ...args], { signal })
  child.stderr.once('data', (chunk: Buffer) => warn(chunk.toString().split('\n', 1)[0]!))
  const garbage = new BufferCollector()
  let broken: unknown
  archives.once('error', (error) => {
    // If tar has gone first, its complaint is the cause.
    if (child.stdin.writable) broken = error
  })
  const fed = pipeline(archives, child.stdin, { signal })
  archives.on('data', (chunk: Buffer) => garbage.count(chunk.length))
  const [ending, feeding] = await Promise.allSettled([ended, fed])
  signal.throwIfAborted()
  if (broken) throw broken
  for (const result of [ending, feeding]) if (result.status === 'rejected') throw result.reason
}

/** Copies a file or folder of this machine, without the paths in `skipped`. @returns the copy, which lies below `scratch` */
export async function copyPath(
  path: string,
  skipped: readonly string[],
  scratch: string,
  run: TarRun,
): Promise<string> {
  const real = withoutLinks(path)
  const member = `./${basename(real)}`
  const exclusions = skipped.flatMap((one) => {
    const inside = pathBelow(real, join(withoutLinks(dirname(one)), basename(one)))
    return inside ? `--exclude=${member}/${inside.replace(/[\\*?[]/g, '\\$&')}` : []
  })
  const args = ['--create', '--format=posix', '--sparse', '--anchored', ...exclusions, `--directory=${dirname(real)}`]
  const folder = mkdtempSync(join(scratch, 'copy-'))
  const options = { signal: run.signal, tolerated: [HAS_CHANGED] }
  const { child, ended } = startProgram('tar', [...FLAGS, ...QUIET, ...args, member], options)
  await unpack(child.stdout, folder, run)
  await ended
  return join(folder, member)
}
