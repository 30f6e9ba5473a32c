// Compares files of a volume with those of the folder that it was filled from, and writes edited files into it. A container decides what
// lies in the volume, so no link in it is followed.

import { constants, type Stats } from 'node:fs'
import { chmod, copyFile, lchown, lstat, mkdir, readdir, readlink, rm, symlink } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { ComparedFilesJson, CompareFilesRequest } from '../../api/volumes/json.ts'
import { CodedError } from '../../lib/errors.ts'
import { decodeName, fsPath } from '../../lib/files/byte-names.ts'
import { fileDigest } from '../../lib/files/file-digest.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { hasChangedSince } from './directories.ts'

/** One comparison reads this much at most. Further files are compared by their size and time. */
const READ_BYTES = 256 * 1024 * 1024

export async function compareFiles(
  data: string,
  { Files = [], Since = '' }: CompareFilesRequest,
): Promise<ComparedFilesJson> {
  const directory = await editedFolder(
    data,
    Files.map(({ Path = '' }) => Path),
  )
  const found: ComparedFilesJson['Files'][number][] = []
  let leftBytes = READ_BYTES
  for (const { Path = '', SizeBytes: wantedBytes = 0 } of Files) {
    const stats = await entryIn(directory, Path)
    if (!stats) continue
    const isRead = stats.size === wantedBytes && stats.size <= leftBytes
    if (isRead) leftBytes -= stats.size
    const Digest = isRead ? await fileDigest(join(directory, Path)).catch(() => '') : ''
    found.push({ Path, SizeBytes: stats.size, ModifiedMs: Math.floor(stats.mtimeMs), Digest })
  }
  return { Files: found, IsChanged: directory !== data || (await hasChangedSince(directory, parseTime(Since) || 0)) }
}

/**
 * The folder that `paths` start from. For data that is a single file of the host, that is the folder around it.
 * @throws {CodedError} CONFLICT if a path leads to anything else in that folder
 */
export async function editedFolder(data: string, paths: readonly string[]): Promise<string> {
  if ((await lstat(data)).isDirectory()) return data
  if (paths.every((path) => path === basename(data))) return dirname(data)
  throw new CodedError('CONFLICT', `${printable(data)} is a single file, so it takes no other files`)
}

/** The files and links below `edits`, as relative paths. */
export async function editedPaths(edits: string, below = ''): Promise<readonly string[]> {
  const paths: string[] = []
  for (const entry of await readdir(fsPath(join(edits, below)), { encoding: 'buffer', withFileTypes: true })) {
    const path = join(below, decodeName(entry.name))
    if (entry.isDirectory()) paths.push(...(await editedPaths(edits, path)))
    else if (entry.isFile() || entry.isSymbolicLink()) paths.push(path)
  }
  return paths
}

/**
 * Copies what the edits will replace to `kept`. No container may run meanwhile.
 * @throws {CodedError} CONFLICT if a file would replace a folder, or a folder something else
 */
export async function keepReplaced(directory: string, paths: readonly string[], kept: string): Promise<void> {
  for (const path of paths) {
    await requireFits(directory, path)
    if (!(await entryIn(directory, path))) continue
    await mkdir(fsPath(dirname(join(kept, path))), { recursive: true })
    await copyEntry(fsPath(join(directory, path)), fsPath(join(kept, path)))
  }
}

/**
 * No container may run meanwhile. A file that exists is written in place, so that it keeps its owner, and a mount of that single file
 * shows the change. A new one belongs to the owner of its folder.
 */
export async function writeEdits(directory: string, paths: readonly string[], edits: string): Promise<void> {
  for (const path of paths) await requireFits(directory, path)
  for (const path of paths) {
    const [from, to] = [fsPath(join(edits, path)), fsPath(join(directory, path))]
    const [edit, old] = [await lstat(from), await entryIn(directory, path)]
    const { uid, gid } = old ?? (await madeFolder(dirname(join(directory, path))))
    const isInPlace = old?.isFile() === true && edit.isFile()
    if (!isInPlace) await rm(to, { force: true })
    await copyEntry(from, to)
    await lchown(to, uid, gid)
    if (isInPlace) await chmod(to, old.mode)
  }
}

async function madeFolder(path: string): Promise<Stats> {
  const found = await orIfAbsent(lstat(fsPath(path)), undefined)
  if (found) return found
  const parent = await madeFolder(dirname(path))
  await mkdir(fsPath(path), { mode: parent.mode })
  await lchown(fsPath(path), parent.uid, parent.gid)
  return parent
}

async function copyEntry(from: string | Buffer, to: string | Buffer): Promise<void> {
  if ((await lstat(from)).isSymbolicLink()) await symlink(await readlink(from, 'buffer'), to)
  else await copyFile(from, to, constants.COPYFILE_FICLONE)
}

async function requireFits(directory: string, path: string): Promise<void> {
  const along = await statsAlong(directory, path)
  const last = along.at(-1)
  const isWhole = along.length === path.split('/').length
  if (last && (isWhole ? !isFileOrLink(last) : !last.isDirectory()))
    throw new CodedError(
      'CONFLICT',
      `${printable(path)} cannot be written, because the volume has another kind of file there or above it: move that away with \`swarmctl exec\``,
    )
}

async function entryIn(directory: string, path: string): Promise<Stats | undefined> {
  const stats = (await statsAlong(directory, path))[path.split('/').length - 1]
  return stats && isFileOrLink(stats) ? stats : undefined
}

/** The stats of each component of the path, up to the first that is not a folder. */
async function statsAlong(directory: string, path: string): Promise<readonly Stats[]> {
  const along: Stats[] = []
  let place = directory
  for (const part of path.split('/')) {
    if (['', '.', '..'].includes(part) || along.at(-1)?.isDirectory() === false) break
    place = join(place, part)
    const stats = await orIfAbsent(lstat(fsPath(place)), undefined)
    if (!stats) break
    along.push(stats)
  }
  return along
}

const isFileOrLink = (stats: Stats): boolean => stats.isFile() || stats.isSymbolicLink()
