// Unpacks the archive of a container's file or folder on this machine. A container may be hostile, and a node too. So no entry is written
// outside the copy, or through a symbolic link, whether the archive has made that link or it was there before.

import {
  chmodSync,
  createWriteStream,
  linkSync,
  lstatSync,
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
} from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { type StreamedEntry, tarEntries } from '../../../lib/encoding/read-tar.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { SystemRandom } from '../../../lib/random.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Landing } from './cp-paths.ts'

/** The copies belong to the user, often root, so a program must not keep its setuid or setgid bit. */
const FILE_BITS = 0o777

/**
 * @param root the name of the source in the archive; empty if the archive has only a folder's contents
 * @throws {Error} if the archive is damaged or leaves the copy, or a file cannot be written
 */
export async function unpack(
  archive: AsyncIterable<Uint8Array>,
  root: string,
  landing: Landing,
  warn: (text: string) => void,
): Promise<void> {
  const folders: (readonly [string, StreamedEntry['header']])[] = []
  const placeOf = (name: string): string => safePlace(name, root, landing)
  for await (const entry of tarEntries(archive)) {
    const { name, type } = entry.header
    const path = placeOf(name)
    if (path === landing.folder && type === 'directory') continue
    const there = lstatSync(path, { throwIfNoEntry: false })
    if (path === landing.folder || (there && there.isDirectory() !== (type === 'directory')))
      throw new CliError(`cannot overwrite ${quote(path)}: only one of it and its copy is a directory`)
    if (type === 'directory') {
      if (!there) mkdirSync(path, 0o700)
      folders.push([path, entry.header])
    } else if (type === 'file' || type === 'symlink' || type === 'link') await replace(path, entry, placeOf)
    else warn(`leaving out ${quote(name)}, which is no file, folder or link`)
  }
  // A folder may be read-only, and each new entry changes its time.
  for (const [path, { mode = 0o755, mtime }] of folders.reverse()) {
    chmodSync(path, mode)
    if (mtime) utimesSync(path, mtime, mtime)
  }
}

function safePlace(name: string, root: string, { folder, name: own }: Landing): string {
  const parts = name.split('/').filter((part) => part !== '' && part !== '.')
  const refusal = (): CliError => new CliError(`the container's archive leads outside the copy: ${quote(name)}`)
  if (parts.some((part) => part === '..' || part.includes(sep)) || (root !== '' && parts.shift() !== root))
    throw refusal()
  let path = folder
  for (const part of own === '' ? parts : [own, ...parts]) {
    if (path !== folder && !lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) throw refusal()
    path = join(path, part)
  }
  return path
}

/** The rename keeps yesterday's backup if the transfer breaks, and never writes through a link. */
async function replace(
  path: string,
  { header, body }: StreamedEntry,
  placeOf: (name: string) => string,
): Promise<void> {
  const { type, mode = 0o644, mtime } = header
  const target = header.linkname ?? ''
  const draft = join(dirname(path), `.swarmctl-cp-${new SystemRandom().id()}`)
  try {
    if (type === 'symlink') symlinkSync(target, draft)
    else if (type === 'link') {
      const original = placeOf(target)
      // Some systems would link to what a symbolic link leads to.
      if (!lstatSync(original).isFile()) throw new CliError(`${quote(header.name)} is a hard link to no regular file`)
      linkSync(original, draft)
    } else {
      await pipeline(body, createWriteStream(draft, { flags: 'wx', mode: 0o600 }))
      chmodSync(draft, mode & FILE_BITS)
      if (mtime) utimesSync(draft, mtime, mtime)
    }
    renameSync(draft, path)
  } finally {
    rmSync(draft, { force: true })
  }
}
