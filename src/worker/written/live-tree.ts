// Reads and writes a folder while a container changes it. The container may put a link or a device at any name at any moment, and swarmd is
// root. So each name is opened from its folder's descriptor, and no link is followed.

import { type BigIntStats, constants } from 'node:fs'
import {
  type FileHandle,
  lchown,
  lstat,
  mkdir,
  open,
  readdir,
  readlink,
  rmdir,
  symlink,
  unlink,
} from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { MODE_BITS, type PackEntry } from '../../api/stacks/file-pack.ts'
import { CodedError, errorCode, unlessMissing } from '../../lib/errors.ts'
import { decodeName, fsPath } from '../../lib/files/byte-names.ts'

export interface Tree {
  /** the mounted file or folder; no container can write to its parent */
  readonly root: string
  /** the ids of the containers' root on this machine */
  readonly rootUid: number
  readonly rootGid: number
}

export interface Found {
  /** as in a pack */
  readonly path: string
  readonly stats: BigIntStats
  /** Valid until the walk goes on. undefined if the name has become something else. */
  read(): Promise<PackEntry | undefined>
}

const { O_RDONLY, O_WRONLY, O_CREAT, O_EXCL, O_TRUNC, O_DIRECTORY, O_NOFOLLOW } = constants
/** Linux's flag for a descriptor that only names a file, so that a device is not opened. */
const O_PATH = 0o10000000
const MOST_LEVELS = 100

/** Each folder comes before its entries. Sockets, pipes and devices are left out. @throws {CodedError} if it is nested too deeply */
export async function* walkTree(tree: Tree): AsyncIterable<Found> {
  async function* walk(name: string, path: string, level: number): AsyncIterable<Found> {
    const stats = await lstat(fsPath(name), { bigint: true }).catch(unlessMissing)
    if (!stats || !(stats.isFile() || stats.isDirectory() || stats.isSymbolicLink())) return
    if (level > MOST_LEVELS) throw new CodedError('CONFLICT', `it has more than ${MOST_LEVELS} levels of folders`)
    yield { path, stats, read: () => readEntry(tree, name, path, stats).catch(unlessReplaced) }
    const folder = stats.isDirectory() ? await openFolder(name).catch(unlessReplaced) : undefined
    if (!folder) return
    try {
      for (const own of ((await readdir(pathOf(folder), 'buffer').catch(unlessMissing)) ?? []).map(decodeName))
        yield* walk(`${pathOf(folder)}/${own}`, path === '' ? own : `${path}/${own}`, level + 1)
    } finally {
      await folder.close()
    }
  }
  yield* walk(tree.root, '', 0)
}

/**
 * Makes `entry` of the path, with missing folders above it; undefined deletes it. A folder that has other entries stays, and nothing is made
 * below a file or link.
 */
export async function putEntry(tree: Tree, path: string, entry: PackEntry | undefined): Promise<void> {
  const names = [basename(tree.root), ...path.split('/').filter(Boolean)]
  let folder = await openFolder(dirname(tree.root))
  try {
    for (const name of names.slice(0, -1)) {
      const inner = `${pathOf(folder)}/${name}`
      if (entry && !(await lstat(fsPath(inner)).catch(unlessMissing))) await mkdir(fsPath(inner), 0o755)
      const next = await openFolder(inner).catch(unlessReplaced)
      if (!next) return
      await folder.close()
      folder = next
    }
    await put(tree, `${pathOf(folder)}/${names.at(-1)}`, entry)
  } finally {
    await folder.close()
  }
}

async function put({ rootUid, rootGid }: Tree, name: string, entry: PackEntry | undefined): Promise<void> {
  const old = await lstat(fsPath(name)).catch(unlessMissing)
  // A file is written in place, because a container may have it mounted or open.
  const stays = entry?.kind === 'file' ? old?.isFile() : entry?.kind === 'folder' && old?.isDirectory()
  if (old?.isDirectory() && !entry && (await readdir(fsPath(name))).length > 0) return
  if (old && !stays) await (old.isDirectory() ? rmdir : unlink)(fsPath(name))
  if (!entry) return
  if (entry.kind === 'link') {
    await symlink(fsPath(entry.target), fsPath(name))
    return await lchown(fsPath(name), rootUid + entry.uid, rootGid + entry.gid)
  }
  if (entry.kind === 'folder' && !stays) await mkdir(fsPath(name))
  const handle = await (entry.kind === 'folder'
    ? openFolder(name)
    : stays
      ? openFile(name, O_WRONLY | O_TRUNC)
      : open(fsPath(name), O_WRONLY | O_CREAT | O_EXCL))
  try {
    if (entry.kind === 'file') await handle.writeFile(entry.content)
    await handle.chown(rootUid + entry.uid, rootGid + entry.gid)
    await handle.chmod(entry.mode)
  } finally {
    await handle.close()
  }
}

async function readEntry(
  { rootUid, rootGid }: Tree,
  name: string,
  path: string,
  stats: BigIntStats,
): Promise<PackEntry> {
  const [uid, gid] = [Math.max(0, Number(stats.uid) - rootUid), Math.max(0, Number(stats.gid) - rootGid)]
  const place = { path, mode: Number(stats.mode) & MODE_BITS, uid, gid }
  if (stats.isDirectory()) return { kind: 'folder', ...place }
  if (stats.isSymbolicLink())
    return { kind: 'link', ...place, target: decodeName(await readlink(fsPath(name), 'buffer')) }
  return { kind: 'file', ...place, content: await readRegular(name, Number(stats.size)) }
}

/** At most the first `sizeBytes` of a regular file. */
export async function readRegular(name: string, sizeBytes: number): Promise<Buffer> {
  const file = await openFile(name, O_RDONLY)
  try {
    const content = Buffer.alloc(Math.min(sizeBytes, (await file.stat()).size))
    return content.subarray(0, (await file.read(content, 0, content.length, 0)).bytesRead)
  } finally {
    await file.close()
  }
}

async function openFile(name: string, flags: number): Promise<FileHandle> {
  const named = await open(fsPath(name), O_PATH | O_NOFOLLOW)
  try {
    if (!(await named.stat()).isFile()) throw new CodedError('CONFLICT', 'it is no regular file')
    return await open(pathOf(named), flags)
  } finally {
    await named.close()
  }
}

function openFolder(name: string): Promise<FileHandle> {
  return open(fsPath(name), O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
}

function pathOf({ fd }: FileHandle): string {
  return `/proc/self/fd/${fd}`
}

function unlessReplaced(error: unknown): undefined {
  if (['ENOENT', 'ENOTDIR', 'ELOOP', 'EINVAL', 'CONFLICT'].includes(errorCode(error) ?? '')) return undefined
  throw error
}
