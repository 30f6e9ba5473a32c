// Finds the data of a volume in an unpacked archive. `tar -cf old.tar pgdata` puts it one folder too deep, and a database that finds no
// files at the volume's root starts empty, without an error.

import { lstat, readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { CodedError } from '../../lib/errors.ts'
import { decodeName, fsPath } from '../../lib/files/byte-names.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { countText } from '../../lib/text/count-text.ts'
import { someOf } from '../../lib/text/some-of.ts'

/** The folders of a tree that are each alone in the one before, and the names in the last. */
interface Stem {
  readonly folders: readonly string[]
  readonly names: readonly string[]
}

/** What file systems and macOS add beside a user's files. */
const INCIDENTAL = /^(lost\+found$|\.DS_Store$|\._)/
const MAX_DEPTH = 99
const NAMED = 3

/** Moves the folder that is `count` levels down in the archive to `to`. @throws {CodedError} INVALID_PARAMETER if files lie outside it */
export async function stripFolders(archive: string, count: number, to: string): Promise<void> {
  const { folders, names } = await stemOf(archive)
  if (count <= folders.length) return rename(fsPath(join(archive, ...folders.slice(0, count))), to)
  const where = folders.length > 0 ? quote(folders.join('/')) : 'its top'
  throw new CodedError(
    'INVALID_PARAMETER',
    `cannot strip ${countText(count, 'folder')} from the archive: ${where} holds ${listed(names) || 'nothing'}, not a single folder. Nothing was changed`,
  )
}

/** @throws {CodedError} CONFLICT if a folder of the archive is more like the volume than the archive's top is */
export async function refuseExtraFolder(archive: string, volume: string, name: string): Promise<void> {
  const packed = await stemOf(archive)
  if (packed.folders.length === 0) return
  const own = await stemOf(volume)
  const depth = likeliestDepth(packed, own)
  if (depth === 0) return
  const folder = quote(packed.folders.slice(0, depth).join('/'))
  const inFolder = new Set(namesAt(packed, depth))
  const shared = namesAt(own, 0).filter((one) => inFolder.has(one))
  throw new CodedError(
    'CONFLICT',
    `the archive has only the folder ${folder}, and that holds what the volume ${name} has at its root (${listed(shared)}). Nothing was changed. To restore the folder's contents, add --strip-components=${depth}. To restore the folder itself, add --keep-folder`,
  )
}

/** Paths below the root count too, which tells a volume's own `data/data` from its `data` in an extra folder of that name. */
function likeliestDepth(packed: Stem, own: Stem): number {
  const ownPaths = new Set(pathsOf(own, 0))
  const rootNames = new Set(namesAt(own, 0))
  const likeness = (depth: number): number => pathsOf(packed, depth).filter((path) => ownPaths.has(path)).length
  let best = 0
  for (let depth = 1; depth <= packed.folders.length; depth++) {
    const names = namesAt(packed, depth)
    // Either side may have gained files since the archive was made.
    const holdsRoot = 2 * names.filter((one) => rootNames.has(one)).length >= Math.min(names.length, rootNames.size)
    if (holdsRoot && likeness(depth) > likeness(best)) best = depth
  }
  return best
}

function namesAt({ folders, names }: Stem, depth: number): readonly string[] {
  return depth < folders.length ? [folders[depth]!] : names
}

function pathsOf({ folders, names }: Stem, depth: number): readonly string[] {
  const below = folders.slice(depth)
  return [...below.map((_, at) => join(...below.slice(0, at + 1))), ...names.map((name) => join(...below, name))]
}

async function stemOf(root: string): Promise<Stem> {
  for (const folders: string[] = []; ; ) {
    const folder = join(root, ...folders)
    const names = (await readdir(fsPath(folder), 'buffer')).map(decodeName).filter((name) => !INCIDENTAL.test(name))
    const only = names.length === 1 && folders.length < MAX_DEPTH ? names[0] : undefined
    // A symbolic link must not lead to other files of this machine.
    if (only === undefined || !(await lstat(fsPath(join(folder, only)))).isDirectory()) return { folders, names }
    folders.push(only)
  }
}

function listed(names: readonly string[]): string {
  return someOf(
    names.toSorted().map((name) => quote(name)),
    NAMED,
  )
}
