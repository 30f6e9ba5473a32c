// Reads changed paths as they are now, and packs them. A symbolic link is sent as a link, so nothing outside the watched folder is read.

import { closeSync, constants, lstatSync, openSync, readFileSync, type Stats } from 'node:fs'
import { dirname, posix } from 'node:path'
import { LIMITS } from '../../../../api/limits.ts'
import { tarOf } from '../../../../lib/encoding/write-tar.ts'
import { errorCode, errorMessage } from '../../../../lib/errors.ts'
import { fsPath, readLink, realPath } from '../../../../lib/files/byte-names.ts'
import { containerMode, slashed } from '../../../../lib/files/local-path.ts'
import { bytesSize } from '../../../../lib/go-text/units.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { Copy } from './watch-rule.ts'

export interface SyncBatch {
  /** paths in the container */
  readonly deleted: readonly string[]
  readonly written: readonly { readonly target: string; readonly header: Header; readonly data?: Buffer }[]
}

interface Header {
  readonly type: 'file' | 'directory' | 'symlink'
  readonly linkname: string
  readonly mode: number
  /** in seconds */
  readonly mtime: number
}

type Paths = Pick<Copy, 'source' | 'target'>

export interface Owner {
  readonly uid: number
  readonly gid: number
}

/** @throws {CliError} */
export function requireSyncSize(copies: readonly Paths[]): void {
  const bytes = copies.reduce((sum, { source }) => sum + (statsOf(source)?.size ?? 0), 0)
  if (bytes <= LIMITS.syncBytes) return
  throw new CliError(
    `the files have ${bytesSize(bytes)}, and one sync may have ${bytesSize(LIMITS.syncBytes)}: ignore large files, or rebuild for them`,
  )
}

/** @throws {CliError} if the files are too large */
export function readBatch(copies: readonly Paths[], warn: (text: string) => void): SyncBatch {
  const reachable = copies.filter(({ source }) => !isBehindLink(source))
  requireSyncSize(reachable)
  const deleted: string[] = []
  const written: SyncBatch['written'][number][] = []
  for (const { source, target } of reachable.toSorted((a, b) => compareText(a.target, b.target))) {
    try {
      const stats = lstatSync(fsPath(source))
      const header = { mode: containerMode(stats.mode & 0o777), mtime: Math.floor(stats.mtimeMs / 1000), linkname: '' }
      if (stats.isDirectory()) written.push({ target, header: { ...header, type: 'directory' } })
      if (stats.isSymbolicLink()) {
        written.push({ target, header: { ...header, type: 'symlink', linkname: slashed(readLink(source)) } })
      }
      if (stats.isFile()) written.push({ target, header: { ...header, type: 'file' }, data: readWithoutLink(source) })
    } catch (error) {
      const code = errorCode(error)
      if (code === 'ENOENT' || code === 'ENOTDIR') deleted.push(target)
      else warn(`cannot read ${source}: ${errorMessage(error)}`)
    }
  }
  const gone = new Set(deleted)
  return { deleted: deleted.filter((target) => !gone.has(posix.dirname(target))), written }
}

/** Packs the written paths into a tar archive, with names relative to the container's root. */
export function archiveOf({ written }: SyncBatch, owner: Owner): Buffer {
  const files = written.map(({ target, header, data = Buffer.alloc(0) }) => ({
    name: target.slice(1),
    attributes: { ...header, ...owner },
    data,
  }))
  return tarOf(files, 0)
}

function statsOf(path: string): Stats | undefined {
  try {
    return lstatSync(fsPath(path))
  } catch {
    return undefined
  }
}

/**
 * Whether a symbolic link or a file has replaced a folder above the path. Such a path is skipped, because the link or file replaces that
 * folder in the container too.
 */
function isBehindLink(path: string): boolean {
  const above = dirname(path)
  const stats = statsOf(above)
  if (!stats) return above !== path && isBehindLink(above)
  try {
    return !stats.isDirectory() || realPath(above) !== above
  } catch {
    return false
  }
}

function readWithoutLink(path: string): Buffer {
  const file = openSync(fsPath(path), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
  try {
    return readFileSync(file)
  } finally {
    closeSync(file)
  }
}
