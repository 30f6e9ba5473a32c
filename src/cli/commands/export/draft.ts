// An export grows in a private folder beside its destination, and gets its name in one step when it is whole.

import { execFile } from 'node:child_process'
import { chmodSync, chownSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, renameSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { fsPath, readLink } from '../../../lib/files/byte-names.ts'
import { syncFolder } from '../../../lib/files/durable-file.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { CliError } from '../../line/cli-error.ts'

const run = promisify(execFile)
/** as in Linux */
const MAX_LINKS = 40

/** @throws {CliError} unless the export can get this name without replacing a file */
export function requireFreeFolder(output: string): void {
  const parent = statSync(dirname(output), { throwIfNoEntry: false })
  if (!parent?.isDirectory()) throw new CliError(`the folder ${printable(dirname(output))} does not exist: create it`)
  const there = lstatSync(output, { throwIfNoEntry: false })
  if (!there) return
  if (!there.isDirectory() || readdirSync(output).length > 0)
    throw new CliError(`${printable(output)} exists, and an export overwrites nothing: name a new folder`)
  if (there.dev !== parent.dev) throw new CliError(`${printable(output)} is a mount point: name a new folder in it`)
}

/** @param fill gets an empty folder, and returns the folder below it that becomes `output` */
export async function withDraft(
  output: string,
  signal: AbortSignal,
  fill: (scratch: string) => Promise<string>,
): Promise<void> {
  const scratch = mkdtempSync(`${output}.partial-`)
  try {
    const whole = await fill(scratch)
    const { uid, gid } = statSync(scratch)
    chownSync(whole, uid, gid)
    chmodSync(whole, 0o700)
    // The user may delete the cluster next.
    await run('sync', ['-f', whole], { signal })
    signal.throwIfAborted()
    // This fails if the folder has got a file meanwhile.
    renameSync(whole, output)
    await syncFolder(dirname(output))
  } finally {
    // Node's own function would hold the names of all files in memory.
    await run('rm', ['-rf', '--', scratch])
  }
}

/**
 * The path of a place in the draft, whose missing parents are created. Containers have written much of the draft, and root goes on writing
 * to it. @throws {Error} if the way there has a symbolic link
 */
export function pathIn(folder: string, place: string): string {
  const names = place.split('/').filter(Boolean)
  if (names.includes('..')) throw new Error(`${place} leaves the folder`)
  let path = folder
  for (const name of names) {
    const there = lstatSync(fsPath(path), { throwIfNoEntry: false })
    if (!there) mkdirSync(fsPath(path), 0o755)
    else if (!there.isDirectory()) throw new Error(`the way to ${place} leads through a link or a file`)
    path = join(path, name)
  }
  return path
}

/** Whether the links on the way to a place stay in the folder, wherever that lies and whatever its name is. Their targets need not exist. */
export function staysInside(folder: string, place: string): boolean {
  const [reached, ahead]: [string[], string[]] = [[], place.split('/')]
  let links = 0
  while (ahead.length > 0) {
    const name = ahead.shift()!
    if (name === '..' && reached.pop() === undefined) return false
    if (['', '.', '..'].includes(name)) continue
    const path = join(folder, ...reached, name)
    if (lstatSync(fsPath(path), { throwIfNoEntry: false })?.isSymbolicLink()) {
      const target = readLink(path)
      if (target.startsWith('/') || ++links > MAX_LINKS) return false
      ahead.unshift(...target.split('/'))
    } else reached.push(name)
  }
  return true
}
