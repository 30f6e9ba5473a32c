// Runs GNU tar for an export. It keeps owners, ACLs, extended attributes, hard links, holes and any bytes in names, and no file passes
// through this process's memory.

import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { withoutLinks } from '../../../lib/files/byte-names.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'
import { BufferCollector } from '../../../lib/process/buffer-collector.ts'
import { CliError } from '../../line/cli-error.ts'

interface Tar {
  readonly child: ChildProcessWithoutNullStreams
  /** resolves when tar has ended, with its complaint if it has failed */
  readonly ended: Promise<string | undefined>
}

const FLAGS = ['--numeric-owner', '--acls', '--xattrs', '--xattrs-include=*', '--no-unquote', '--file=-']
const COMPLAINT_CHARACTERS = 400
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
export async function unpack(archives: Readable, folder: string, signal: AbortSignal): Promise<void> {
  const args = ['--extract', '--same-owner', '--same-permissions', '--ignore-zeros', `--directory=${folder}`]
  const { child, ended } = startTar(args)
  const garbage = new BufferCollector()
  let broken: unknown
  archives.once('error', (error) => {
    // If tar has gone first, its complaint is the cause.
    if (child.stdin.writable) broken = error
  })
  const fed = pipeline(archives, child.stdin, { signal })
  archives.on('data', (chunk: Buffer) => garbage.count(chunk.length))
  const [feeding] = await Promise.allSettled([fed])
  const complaint = await ended
  signal.throwIfAborted()
  if (broken) throw broken
  if (complaint) throw new Error(complaint)
  if (feeding.status === 'rejected') throw feeding.reason
}

/** Copies a file or folder of this machine, without the paths in `skipped`. @returns the copy, which lies below `scratch` */
export async function copyPath(
  path: string,
  skipped: readonly string[],
  scratch: string,
  signal: AbortSignal,
): Promise<string> {
  const real = withoutLinks(path)
  const member = `./${basename(real)}`
  const exclusions = skipped.flatMap((one) => {
    const inside = pathBelow(real, join(withoutLinks(dirname(one)), basename(one)))
    return inside ? `--exclude=${member}/${inside.replace(/[\\*?[]/g, '\\$&')}` : []
  })
  const args = ['--create', '--format=posix', '--sparse', '--anchored', ...exclusions]
  const { child, ended } = startTar([...args, `--directory=${dirname(real)}`, member], HAS_CHANGED)
  const folder = mkdtempSync(join(scratch, 'copy-'))
  await unpack(child.stdout, folder, signal)
  const complaint = await ended
  if (complaint) throw new Error(complaint)
  return join(folder, member)
}

function startTar(args: readonly string[], tolerated = 0): Tar {
  const child = spawn('tar', [...FLAGS, ...args], { env: { PATH: process.env.PATH, LC_ALL: 'C' } })
  let complaint = ''
  child.stderr.on('data', (chunk: Buffer) => {
    complaint = (complaint + chunk.toString()).slice(0, COMPLAINT_CHARACTERS)
  })
  const ended = new Promise<string | undefined>((resolve) => {
    child.once('error', (error) => resolve(error.message))
    child.once('close', (code, killedBy) => {
      const text = complaint.split('\n', 1)[0] || `tar has ended with ${code ?? killedBy}`
      resolve(code === 0 || code === tolerated ? undefined : text)
    })
  })
  return { child, ended }
}
