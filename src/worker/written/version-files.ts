// The format of a replica's volume of changed project files: a file for each changed path, with one line of JSON and then the contents of its
// versions. Each is replaced in one step, so a copy or backup may read the volume at any moment. Containers can write to the volume too.

import { createHash } from 'node:crypto'
import { rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { LIMITS } from '../../api/limits.ts'
import { MODE_BITS, type PackEntry } from '../../api/stacks/file-pack.ts'
import { always, flag, list, object, taskCount, text, uint32 } from '../../api/validation/decode.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError, errorMessage, unlessMissing } from '../../lib/errors.ts'
import { syncFolder, writeFileDurably } from '../../lib/files/durable-file.ts'
import { namesIn } from '../../lib/files/names-in.ts'
import { type FileVersion, sizeOf } from './file-versions.ts'
import { readRegular } from './live-tree.ts'

export interface FileKey {
  /** the mount's path in the container */
  readonly target: string
  /** as in a pack */
  readonly path: string
}

export interface VersionFile extends FileKey {
  /** the oldest first */
  readonly versions: readonly FileVersion[]
}

interface Row extends Omit<FileVersion, 'entry'> {
  /** as in a pack; empty for a deletion */
  readonly kind: string
  readonly mode: number
  readonly uid: number
  readonly gid: number
  readonly size: number
  readonly link: string
}

const FORMAT = 1
const NAME = /^[0-9a-f]{32}$/
const MOST_BYTES = 2 * LIMITS.projectWriteBytes + 1024 * 1024

const headDecoder = object<FileKey & { readonly format: number; readonly rows: readonly Row[] }>({
  format: always(taskCount, 0),
  target: always(text, ''),
  path: always(text, ''),
  rows: always(
    list(
      object<Row>({
        writer: always(taskCount, 0),
        base: always(text, ''),
        // The empty digest of a deleted file is a value here.
        preferredTo: (value) => (typeof value === 'string' ? value : undefined),
        replacedBy: taskCount,
        isUndone: flag,
        kind: always(text, ''),
        mode: always(uint32, 0),
        uid: always(uint32, 0),
        gid: always(uint32, 0),
        size: always(taskCount, 0),
        link: always(text, ''),
      }),
    ),
    [],
  ),
})

export function fileNameOf({ target, path }: FileKey): string {
  return createHash('sha256')
    .update(JSON.stringify([target, path]))
    .digest('hex')
    .slice(0, 32)
}

export async function versionFileNames(directory: string): Promise<readonly string[]> {
  return (await namesIn(directory)).filter((name) => NAME.test(name))
}

/** @throws {CodedError} CONFLICT if the file is damaged */
export async function readVersions(directory: string, name: string): Promise<VersionFile | undefined> {
  try {
    const bytes = await readRegular(join(directory, name), MOST_BYTES).catch(unlessMissing)
    return bytes && decoded(bytes, name)
  } catch (error) {
    throw new CodedError('CONFLICT', `cannot read ${join(directory, name)}: ${errorMessage(error)}`, { cause: error })
  }
}

export async function writeVersions(directory: string, { target, path, versions }: VersionFile): Promise<void> {
  const file = join(directory, fileNameOf({ target, path }))
  const rows = versions.map((version): Row => {
    const { entry, ...rest } = version
    const { kind = '', mode = 0, uid = 0, gid = 0 } = entry ?? {}
    return { ...rest, kind, mode, uid, gid, size: sizeOf(version), link: entry?.kind === 'link' ? entry.target : '' }
  })
  const head = Buffer.from(`${JSON.stringify({ format: FORMAT, target, path, rows })}\n`)
  const contents = versions.flatMap(({ entry }) => (entry?.kind === 'file' ? [entry.content] : []))
  if (versions.length === 0) await rm(file, { force: true })
  else {
    // Beside the volume's directory, where no container and no copy sees it.
    const unfinished = join(dirname(directory), 'swarmd-written')
    await writeFileDurably(unfinished, Buffer.concat([head, ...contents]), 0o600)
    await rename(unfinished, file)
  }
  await syncFolder(directory)
}

function decoded(bytes: Buffer, name: string): VersionFile {
  let offset = bytes.indexOf('\n') + 1
  const head = headDecoder(tryJson(bytes.subarray(0, offset).toString()), 'head')
  if (head?.format !== FORMAT || fileNameOf(head) !== name) throw new Error(`it does not have the format ${FORMAT}`)
  const { target, path, rows } = head
  if (path !== '' && path.split('/').some((part) => ['', '.', '..'].includes(part)))
    throw new Error('its path leaves the mount')
  const versions = rows.map(({ kind, mode, uid, gid, size, link, ...rest }): FileVersion => {
    const place = { path, mode: mode & MODE_BITS, uid, gid }
    const content = bytes.subarray(offset, offset + size)
    offset += size
    const entries: readonly PackEntry[] = [
      { kind: 'file', ...place, content },
      { kind: 'folder', ...place },
      { kind: 'link', ...place, target: link },
    ]
    const entry = entries.find((one) => one.kind === kind)
    // The engine would follow a link at the mount itself.
    if (path === '' && (!entry || entry.kind === 'link')) throw new Error('its mount is no file or folder')
    return { ...rest, entry }
  })
  if (offset !== bytes.length) throw new Error('it is not whole')
  return { target, path, versions }
}
