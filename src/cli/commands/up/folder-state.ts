// Records the state of a project's data folder or data file, so that a later run can detect changes.

import { createHash } from 'node:crypto'
import { lstatSync, readFileSync, readlinkSync, type Stats, statSync } from 'node:fs'
import { basename } from 'node:path'
import type { VolumeSourceRequest } from '../../../api/volumes/json.ts'
import { encodeName, fsPath, readNames, realPath } from '../../../lib/files/byte-names.ts'
import { folderIdOf } from '../../../lib/files/folder-id.ts'
import { formatTime } from '../../../lib/time/clock.ts'

export interface FolderFile {
  /** in the volume, with slashes; a name of byte-names.ts */
  readonly path: string
  readonly sizeBytes: number
  readonly modifiedMs: number
  readonly changedMs: number
  readonly isLink: boolean
}

export interface FolderState {
  readonly path: string
  readonly id: string
  /** Files and links. An unreadable folder is listed too, because its timestamp shows changes in it. */
  readonly files: readonly FolderFile[]
  readonly isReadable: boolean
  readonly sizeBytes: number
  readonly digest: string
  readonly seenMs: number
  /** where a file lies on this machine */
  sourceOf(file: FolderFile): string
}

/** Up to this size, the digest covers the contents, so it is the same in every checkout. Above it, it covers sizes and times. */
const READ = { files: 1_000, bytes: 16 * 1024 * 1024 }
/** Git changes these by itself. */
const IGNORED = new Set(['.git', '.gitkeep', '.gitignore'])

export function readFolder(path: string, seenMs: number): FolderState {
  const stats = statSync(path)
  const real = realPath(path)
  const files: FolderFile[] = []
  const isReadable = !stats.isDirectory() || collect(real, '', stats, files)
  if (!stats.isDirectory()) files.push(fileOf(basename(path), stats))
  const sourceOf = (file: FolderFile): string => (stats.isDirectory() ? `${real}/${file.path}` : real)
  const sizeBytes = files.reduce((sum, file) => sum + file.sizeBytes, 0)
  const isSmall = files.length <= READ.files && sizeBytes <= READ.bytes
  const digest = (isSmall && contentsDigest(files, sourceOf)) || outlineDigest(files)
  return { path, id: folderIdOf(path), files, isReadable, sizeBytes, digest, seenMs, sourceOf }
}

/** undefined if the folder has more files than a digest covers. Their listing ends early, so the size of the folder does not matter. */
export function readSmallFolder(path: string, seenMs: number): FolderState | undefined {
  const stats = statSync(path)
  const files: FolderFile[] = []
  if (stats.isDirectory()) collect(realPath(path), '', stats, files, READ.files)
  return files.length > READ.files ? undefined : readFolder(path, seenMs)
}

export function seenFolder({ path, id, digest, files, seenMs }: FolderState): VolumeSourceRequest {
  return { Path: path, FolderID: id, Digest: digest, Files: files.length, SeenAt: formatTime(seenMs) }
}

/** @returns false if a folder could not be read */
function collect(root: string, below: string, own: Stats, files: FolderFile[], most = Infinity): boolean {
  let isReadable = true
  try {
    for (const name of readNames(`${root}/${below}`)) {
      if (files.length > most) break
      const path = below + name
      const stats = IGNORED.has(name) ? undefined : lstatSync(fsPath(`${root}/${path}`), { throwIfNoEntry: false })
      if (stats?.isDirectory()) isReadable = collect(root, `${path}/`, stats, files, most) && isReadable
      else if (stats?.isFile() || stats?.isSymbolicLink()) files.push(fileOf(path, stats))
    }
    return isReadable
  } catch {
    files.push(fileOf(below || '.', own))
    return false
  }
}

function fileOf(path: string, stats: Stats): FolderFile {
  const { size: sizeBytes, mtimeMs: modifiedMs, ctimeMs: changedMs } = stats
  return { path, sizeBytes, modifiedMs, changedMs, isLink: stats.isSymbolicLink() }
}

/** undefined if a file cannot be read. */
function contentsDigest(files: readonly FolderFile[], sourceOf: FolderState['sourceOf']): string | undefined {
  const hash = createHash('sha256')
  try {
    for (const file of files) {
      const source = fsPath(sourceOf(file))
      const contents = file.isLink ? readlinkSync(source, 'buffer') : readFileSync(source)
      hash.update(encodeName(`${file.path}\0${contents.length}\0`)).update(contents)
    }
    return hash.digest('base64url')
  } catch {
    return undefined
  }
}

function outlineDigest(files: readonly FolderFile[]): string {
  const lines = files.map(({ path, sizeBytes, modifiedMs }) => `${path}\0${sizeBytes}\0${Math.floor(modifiedMs)}`)
  return createHash('sha256')
    .update(encodeName(lines.join('\0')))
    .digest('base64url')
}
