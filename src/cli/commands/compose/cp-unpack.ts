// Unpacks the archive of a container's file or folder on this machine. A container may be hostile, and a node too. So no entry is written
// outside the copy, or through a symbolic link, whether the archive has made that link or it was there before.

import {
  chmodSync,
  closeSync,
  fchmodSync,
  futimesSync,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeSync,
} from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { type ArchivedFile, tarFiles } from '../../../lib/encoding/tar-files.ts'
import type { TarHeader } from '../../../lib/encoding/tar-header.ts'
import { fsPath } from '../../../lib/files/byte-names.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { BufferCollector } from '../../../lib/process/buffer-collector.ts'
import { SystemRandom } from '../../../lib/random.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Landing } from './cp-paths.ts'

export interface UnpackReports {
  warn(text: string): void
  /** A folder, or a whole file or link, has its place. */
  placed(type: TarHeader['type']): void
}

/** The copies belong to the user, often root, so a program must not keep its setuid or setgid bit. */
const FILE_BITS = 0o777

/**
 * Whenever it fails, each file is whole: the former one, or its copy.
 * @param root the name of the source in the archive; empty if the archive has only a folder's contents
 * @throws {Error} if the archive is damaged or leaves the copy, or a file cannot be written
 */
export async function unpack(
  archive: AsyncIterable<Buffer>,
  root: string,
  landing: Landing,
  reports: UnpackReports,
): Promise<void> {
  const folders = new Map<string, TarHeader>()
  const draftName = `.swarmctl-cp-${new SystemRandom().id()}`
  // No entry replaces a folder, so one that the archive has brought needs no second look.
  const isFolder = (path: string): boolean =>
    folders.has(path) || lstatSync(fsPath(path), { throwIfNoEntry: false })?.isDirectory() === true
  let top: string | undefined
  const placeOf = (name: string): string => safePlace(name, top ?? root, landing, isFolder)
  for await (const entry of tarFiles(archive)) {
    const { name, type } = entry.header
    top ??= topName(root, entry.header)
    const path = placeOf(name)
    if (path === landing.folder && type === 'directory') continue
    const there = lstatSync(fsPath(path), { throwIfNoEntry: false })
    if (path === landing.folder || (there && there.isDirectory() !== (type === 'directory')))
      throw new CliError(`cannot overwrite ${quote(path)}: only one of it and its copy is a directory`)
    if (type === 'directory') {
      if (!there) mkdirSync(fsPath(path), 0o700)
      folders.set(path, entry.header)
    } else if (type === 'file' || type === 'symlink' || type === 'link')
      await replace(path, dirname(path) + sep + draftName, entry, placeOf)
    else {
      reports.warn(`leaving out ${quote(name)}, which is no file, folder or link`)
      continue
    }
    reports.placed(type)
  }
  if (top === undefined && root !== '')
    throw new CliError(`the engine has sent no file: if the name ${quote(root)} is not UTF-8, copy its folder`)
  // A folder may be read-only, and each new entry changes its time.
  for (const [path, header] of [...folders].reverse()) {
    chmodSync(fsPath(path), header.mode & 0o7777)
    utimesSync(fsPath(path), timeOf(header), timeOf(header))
  }
}

/** Older engines pass the source's own name through JSON. They then misspell a folder that is not UTF-8, and do not find such a file. */
function topName(root: string, first: TarHeader): string {
  const garbled = Buffer.from(root).toString()
  return first.type === 'directory' && first.name === `${garbled}/` ? garbled : root
}

function safePlace(
  name: string,
  root: string,
  { folder, name: own }: Landing,
  isFolder: (path: string) => boolean,
): string {
  const parts = name.split('/').filter((part) => part !== '' && part !== '.')
  const refusal = (): CliError => new CliError(`the container's archive leads outside the copy: ${quote(name)}`)
  if (parts.some((part) => part === '..' || part.includes(sep)) || (root !== '' && parts.shift() !== root))
    throw refusal()
  let path = folder
  for (const part of own === '' ? parts : [own, ...parts]) {
    if (path !== folder && !isFolder(path)) throw refusal()
    path = path === folder ? join(path, part) : path + sep + part
  }
  return path
}

/** The rename keeps yesterday's backup if the transfer breaks, and never writes through a link. */
async function replace(
  path: string,
  draftPath: string,
  entry: ArchivedFile,
  placeOf: (name: string) => string,
): Promise<void> {
  const { name, type, linkname } = entry.header
  const draft = fsPath(draftPath)
  let mayRemain = true
  try {
    if (type === 'symlink') symlinkSync(fsPath(linkname), draft)
    else if (type === 'link') {
      const original = fsPath(placeOf(linkname))
      // Some systems would link to what a symbolic link leads to.
      if (!lstatSync(original).isFile()) throw new CliError(`${quote(name)} is a hard link to no regular file`)
      linkSync(original, draft)
    } else await write(draft, entry)
    renameSync(draft, fsPath(path))
    // A rename between two hard links of one file does nothing.
    mayRemain = type === 'link'
  } finally {
    if (mayRemain) rmSync(draft, { force: true })
  }
}

/** The calls are synchronous, because a trip through Node's threads takes longer than a write to the kernel's cache. */
async function write(path: string | Buffer, { header, body }: ArchivedFile): Promise<void> {
  const file = openSync(path, 'wx', 0o600)
  const garbage = new BufferCollector()
  try {
    for await (const chunk of body) {
      for (let at = 0; at < chunk.length; ) at += writeSync(file, chunk, at)
      garbage.count(chunk.length)
    }
    fchmodSync(file, header.mode & FILE_BITS)
    futimesSync(file, timeOf(header), timeOf(header))
  } finally {
    closeSync(file)
  }
}

/** Node would take a negative number for the present. */
function timeOf({ mtime }: TarHeader): Date {
  return new Date(mtime * 1000)
}
