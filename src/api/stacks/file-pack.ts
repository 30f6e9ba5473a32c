// The format of a packed file or folder (project-files.ts): one line of JSON that lists the entries, followed by the contents of the files.
// It has no times and no compression, so the same files give the same bytes on every machine.

import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError } from '../../lib/errors.ts'
import { decodeName, encodeName } from '../../lib/files/byte-names.ts'
import { LIMITS } from '../limits.ts'

const FORMAT = 1
const LARGEST_ID = 2 ** 32 - 2
/** Permissions and the sticky bit. A pack has no set-user-id and set-group-id bits. */
export const MODE_BITS = 0o1777

interface Place {
  /** relative to the mount, with `/` between the names (byte-names.ts); empty for the mounted file or folder itself */
  readonly path: string
  readonly mode: number
  readonly uid: number
  readonly gid: number
}

export type PackEntry =
  | (Place & { readonly kind: 'folder' })
  | (Place & { readonly kind: 'file'; readonly content: Uint8Array })
  | (Place & { readonly kind: 'link'; readonly target: string })

/** @param entries the mounted file or folder first, and each folder before its entries */
export function encodePack(entries: readonly PackEntry[]): Buffer {
  const rows = entries.map((entry) => {
    const detail = entry.kind === 'file' ? entry.content.length : entry.kind === 'link' ? entry.target : 0
    return [entry.kind, entry.path, entry.mode, entry.uid, entry.gid, detail]
  })
  const contents = entries.flatMap((entry) => (entry.kind === 'file' ? [entry.content] : []))
  return Buffer.concat([Buffer.from(`${JSON.stringify({ format: FORMAT, entries: rows })}\n`), ...contents])
}

/**
 * Reads a pack that anybody may have written. The first entry is a file or folder. Every other one lies directly in an earlier folder, and
 * no path appears twice. So whoever creates the entries in order never passes through a link, and never leaves the first entry.
 * @throws {CodedError} INVALID_PARAMETER
 */
export function decodePack(pack: Buffer): readonly PackEntry[] {
  let offset = pack.indexOf('\n') + 1
  const kinds = new Map<string, PackEntry['kind']>()
  const entries = rowsOf(pack.subarray(0, offset)).map((row): PackEntry => {
    const [kind, path, mode, uid, gid, detail] = Array.isArray(row) ? (row as readonly unknown[]) : []
    if (!isName(path) || !isUpTo(mode, MODE_BITS) || !isUpTo(uid, LARGEST_ID) || !isUpTo(gid, LARGEST_ID))
      throw damaged('an entry has no valid path, mode or owner')
    if (kinds.has(path) || !(path === '' ? kind !== 'link' : kinds.get(folderOf(path)) === 'folder' && isPlain(path)))
      throw damaged('an entry lies in none of its folders, or appears twice')
    const place = { path, mode, uid, gid }
    let entry: PackEntry
    if (kind === 'folder') entry = { kind, ...place }
    else if (kind === 'link' && isName(detail) && detail !== '') entry = { kind, ...place, target: detail }
    else if (kind === 'file' && isUpTo(detail, pack.length - offset)) {
      entry = { kind, ...place, content: pack.subarray(offset, offset + detail) }
      offset += detail
    } else throw damaged('an entry is no folder, link or whole file')
    kinds.set(path, entry.kind)
    return entry
  })
  if (offset !== pack.length) throw damaged('it has bytes that belong to no file')
  return entries
}

function rowsOf(line: Buffer): readonly unknown[] {
  const index = tryJson(line.toString()) as { readonly format?: unknown; readonly entries?: unknown } | undefined
  if (index?.format !== FORMAT) throw damaged(`it does not have the format ${FORMAT}`)
  const { entries } = index
  if (Array.isArray(entries) && entries.length > 0 && entries.length <= LIMITS.projectMountFiles) return entries
  throw damaged(`it does not list 1 to ${LIMITS.projectMountFiles} entries`)
}

function folderOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

function isPlain(path: string): boolean {
  return path.split('/').every((name) => name !== '' && name !== '.' && name !== '..')
}

/** Only as `decodeName` spells it, because two spellings of the same bytes would name the same file. */
function isName(value: unknown): value is string {
  return typeof value === 'string' && !value.includes('\0') && decodeName(encodeName(value)) === value
}

function isUpTo(value: unknown, largest: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= largest
}

function damaged(why: string): CodedError {
  return new CodedError('INVALID_PARAMETER', `the pack is not valid: ${why}`)
}
