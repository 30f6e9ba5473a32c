// The rules of `docker cp` for its two paths. Pure.

import { isAbsolute, posix } from 'node:path'
import { quote } from '../../../lib/go-text/fmt.ts'
import { CliError } from '../../line/cli-error.ts'

export type PathKind = 'folder' | 'file' | 'missing'

export interface CopySource {
  /** as `entryName` gives it */
  readonly name: string
  readonly isFolder: boolean
}

/** The copy is `name` in `folder`. With an empty name, the source's contents go into `folder` itself. */
export interface Landing {
  readonly folder: string
  readonly name: string
}

/** Splits `SERVICE:PATH`. A path of this machine has no service; it can contain a colon if it is absolute or begins with a dot. */
export function splitOperand(text: string): { readonly service: string; readonly path: string } {
  const at = isAbsolute(text) || text.startsWith('.') ? -1 : text.indexOf(':')
  return { service: text.slice(0, Math.max(0, at)), path: text.slice(at + 1) }
}

/** The name under which the absolute `path` is copied; empty for `dir/.` and the root, of which only the contents are. */
export function entryName(path: string): string {
  return posix.basename(path) === '.' ? '' : posix.basename(posix.normalize(path))
}

/** Whether the path can mean only a folder. A link with such an ending is followed. */
export function namesFolder(path: string): boolean {
  return /(?:\/|(?:^|\/)\.)$/.test(path)
}

/**
 * @param path the destination, with slashes, and with its links resolved
 * @throws {CliError}
 */
export function landingOf(source: CopySource, path: string, kind: PathKind): Landing {
  if (kind === 'folder') return { folder: path, name: source.name }
  if (kind === 'file' && source.isFolder) throw new CliError(`cannot copy a directory to the file ${quote(path)}`)
  if (!source.isFolder && namesFolder(path)) throw new CliError(`no such directory: ${quote(path)}`)
  const clean = posix.normalize(path)
  return { folder: posix.dirname(clean), name: posix.basename(clean) }
}
