// Finds what on this node's disks would keep a folder from moving, before the move changes anything.

import { existsSync } from 'node:fs'
import { lstat, readFile, stat, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { overlaps } from '../../api/mounts/bind-sources.ts'
import { isMovableFolder } from '../../api/mounts/movable-folder.ts'
import { isFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Command, MeasuredData } from '../../api/volumes/commands.ts'
import type { FoundFolder, Ownership } from '../../api/volumes/folder-moves.ts'
import { CodedError } from '../../lib/errors.ts'
import { orIfAbsent } from '../../lib/files/or-if-absent.ts'
import { resolved } from '../../lib/files/resolved.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { tryWithin } from '../../lib/time/time-limit.ts'
import { isOnNetwork, type MountedFileSystem, parseMountTable } from '../docker/bind-probe.ts'
import { isEmpty, measureTree, reserveBytes } from './directories.ts'
import { mountWithin } from './host-folders.ts'

/** A user waits for the answer. Without a size, a full disk still ends the move while the tasks run. */
export const MEASURE_WITHIN_MS = 10_000

/** @throws {CodedError} FOLDER_FIXED, CONFLICT, VOLUME_DISK_FULL */
export async function checkFolders(
  { folders, others, measures, neededBytes = {} }: Command<'check-folders'>,
  engineRoot: string,
  clock: Clock,
): Promise<readonly FoundFolder[]> {
  const mounted = parseMountTable(await readFile('/proc/self/mounts', 'utf8'))
  const found: FoundFolder[] = []
  for (const name of folders) {
    const path = await movablePath(name, engineRoot, mounted)
    // A file server that hangs would hold up the check, and its paths do not lead to this node's disks.
    for (const other of [...folders, ...others].filter((one) => !isOnNetwork(one, mounted)))
      await requireNoDetour(name, path, other)
    const kind = await kindAt(path)
    const diskBytes = measures && kind !== 'missing' ? Math.max(0, (await measureData(path, clock)).diskBytes) : 0
    found.push({ path, kind, diskBytes, parents: await parentsOf(path) })
  }
  await requireRoom(neededBytes, engineRoot)
  return found
}

async function movablePath(name: string, engineRoot: string, mounted: readonly MountedFileSystem[]): Promise<string> {
  const path = await resolved(pathOfFolder(name))
  if (!isMovableFolder(path) || overlaps(path, await resolved(engineRoot)))
    throw new CodedError('FOLDER_FIXED', `${path} belongs to the system or to the engine`)
  // The other node may have the same files, and each would rename them.
  if (isOnNetwork(path, mounted)) throw new CodedError('FOLDER_FIXED', `${path} is on shared storage`)
  const mount = await mountWithin(path)
  if (mount) throw new CodedError('FOLDER_FIXED', `${mount} is a mount point, which cannot be renamed`)
  return path
}

/** The leader tells by their names which paths have files in common, and so which tasks and records go along. */
async function requireNoDetour(name: string, path: string, other: string): Promise<void> {
  const otherPath = await resolved(pathOfFolder(other)).catch(() => pathOfFolder(other))
  const seemsShared = overlaps(pathOfFolder(name), pathOfFolder(other))
  if (seemsShared === overlaps(path, otherPath)) return
  const how = seemsShared ? `${other} apart from ${name}` : `${other} to files of ${name}`
  throw new CodedError('FOLDER_FIXED', `a symbolic link leads ${how}`)
}

async function kindAt(path: string): Promise<FoundFolder['kind']> {
  const found = await orIfAbsent(lstat(path), undefined)
  if (!found) return 'missing'
  if (found.isFile()) return 'file'
  if (!found.isDirectory()) throw new CodedError('CONFLICT', `${path} is neither a folder nor a file`)
  return (await isEmpty(path)) ? 'empty' : 'folder'
}

export async function measureData(path: string, clock: Clock): Promise<MeasuredData> {
  const found = await stat(path)
  if (found.isFile()) return { isFile: true, diskBytes: 512 * found.blocks }
  const size = await tryWithin(clock, MEASURE_WITHIN_MS, (signal) => measureTree(path, signal))
  return { isFile: false, diskBytes: size?.diskBytes ?? -1 }
}

async function parentsOf(path: string): Promise<readonly Ownership[]> {
  const parent = path === '/' ? undefined : await orIfAbsent(stat(dirname(path)), undefined)
  if (!parent) return []
  return [{ uid: parent.uid, gid: parent.gid, mode: parent.mode & 0o7777 }, ...(await parentsOf(dirname(path)))]
}

/** @param neededBytes by the name of a folder or volume @throws {CodedError} VOLUME_DISK_FULL */
export async function requireRoom(neededBytes: Readonly<Record<string, number>>, engineRoot: string): Promise<void> {
  const disks = new Map<number, { readonly directory: string; readonly bytes: number }>()
  for (const [name, bytes] of Object.entries(neededBytes)) {
    let directory = isFolder(name) ? dirname(await resolved(pathOfFolder(name))) : engineRoot
    while (!existsSync(directory)) directory = dirname(directory)
    const found = await stat(directory)
    if (!found.isDirectory()) throw new CodedError('CONFLICT', `${directory} is no folder`)
    disks.set(found.dev, { directory, bytes: bytes + (disks.get(found.dev)?.bytes ?? 0) })
  }
  for (const { directory, bytes } of disks.values()) {
    const space = await statfs(directory)
    const roomBytes = Math.max(0, space.bavail * space.bsize - reserveBytes(space))
    if (bytes > roomBytes)
      throw new CodedError(
        'VOLUME_DISK_FULL',
        `the data needs ${bytesSize(bytes)}, but ${directory} has room for ${bytesSize(roomBytes)}: free some space`,
      )
  }
}
