// Unpacks a task's project files (api/stacks/project-files.ts) into a tmpfs of their own. The folder of the other secrets would not do: /run is
// usually mounted `noexec`, and a container that writes to its files could fill it.

import { execFile } from 'node:child_process'
import { chmod, lchown, mkdir, stat, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { LIMITS } from '../../api/limits.ts'
import type { PackEntry } from '../../api/stacks/file-pack.ts'
import { unlessMissing } from '../../lib/errors.ts'
import { fsPath } from '../../lib/files/byte-names.ts'
import type { EngineSecurity } from './describe-engine.ts'

type RootIds = Pick<EngineSecurity, 'rootUid' | 'rootGid'>

/** A file takes whole pages of a tmpfs, and this is the largest size of a page. */
const PAGE_BYTES = 64 * 1024

const run = promisify(execFile)

/**
 * Mounts a tmpfs at `folder`, which must not exist, and writes the packs into it.
 * @param packs results of `decodePack`, which guarantees that their entries stay inside
 * @returns the path of each pack's file or folder
 */
export async function unpackFiles(
  folder: string,
  packs: readonly (readonly PackEntry[])[],
  root: RootIds,
): Promise<readonly string[]> {
  const all = packs.flat()
  const contentBytes = all.reduce((sum, entry) => sum + (entry.kind === 'file' ? entry.content.length : 0), 0)
  const options = `mode=0700,nosuid,nodev,size=${contentBytes + all.length * PAGE_BYTES + LIMITS.projectWriteBytes}`
  await mkdir(folder, { mode: 0o700 })
  await run('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', folder])
  const paths = packs.map((_, at) => join(folder, String(at)))
  for (const [at, entries] of packs.entries())
    for (const entry of entries) await create(fsPath(join(paths[at]!, entry.path)), entry, root)
  return paths
}

/** Drops the files of `unpackFiles` without reading what a container has made of them. Succeeds if there are none. */
export async function dropUnpacked(folder: string): Promise<void> {
  const own = await stat(folder).catch(unlessMissing)
  if (own && own.dev !== (await stat(dirname(folder))).dev) await run('umount', ['--lazy', folder])
}

async function create(path: string | Buffer, entry: PackEntry, { rootUid, rootGid }: RootIds): Promise<void> {
  if (entry.kind === 'folder') await mkdir(path)
  else if (entry.kind === 'file') await writeFile(path, entry.content, { flag: 'wx' })
  else await symlink(fsPath(entry.target), path)
  await lchown(path, rootUid + entry.uid, rootGid + entry.gid)
  if (entry.kind !== 'link') await chmod(path, entry.mode)
}
