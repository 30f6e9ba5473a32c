// Finds the data of a volume in an unpacked archive. `tar -cf old.tar pgdata` puts it one folder too deep, and a database that finds no
// files at the volume's root starts empty, without an error.

import { readdir, rename } from 'node:fs/promises'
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
const MAX_SEARCHED_FOLDERS = 1000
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

/**
 * @param volume its directory; undefined if it is new
 * @param stripped how many folders were dropped around `archive`
 * @throws {CodedError} CONFLICT if the archive has no files, or a folder of it is more like the volume than its top is
 */
export async function refuseWrongArchive(
  archive: string,
  volume: string | undefined,
  name: string,
  stripped: number,
): Promise<void> {
  const packed = await stemOf(archive)
  if (packed.names.length === 0) throw refusal('has no files', 'To restore it all the same')
  if (volume === undefined) return
  const own = await stemOf(volume)
  const rootNames = new Set(namesAt(own, 0))
  const depth = likeliestDepth(packed, own)
  const folder = depth > 0 ? join(...packed.folders.slice(0, depth)) : await folderWithMost(archive, rootNames)
  if (!folder) return
  const shared = (await namesIn(join(archive, folder))).filter((one) => rootNames.has(one))
  const remedy = depth > 0 ? `use --strip-components=${stripped + depth}` : 'pack that folder alone'
  throw refusal(
    `has ${depth > 0 ? 'only' : 'among other files'} the folder ${quote(folder)}, and that holds what the volume ${name} has at its root (${listed(shared)})`,
    `To restore the folder's contents, ${remedy}. To restore the folder itself`,
  )

  function refusal(fault: string, choice: string): CodedError {
    const subject = stripped > 0 ? `after --strip-components=${stripped}, the archive` : 'the archive'
    return new CodedError('CONFLICT', `${subject} ${fault}. Nothing was changed. ${choice}, add --keep-folder`)
  }
}

/** Whether the volume has data, and the archive has none of the names at its root. */
export async function sharesNoName(archive: string, volume: string): Promise<boolean> {
  const own = new Set(await namesIn(volume))
  return own.size > 0 && !(await namesIn(archive)).some((name) => own.has(name))
}

/** The highest folder that has more than half of the names; empty if that is the top, or there is none. */
async function folderWithMost(top: string, names: ReadonlySet<string>): Promise<string> {
  // One name, such as index.html, stands in many folders.
  const folders = names.size > 1 ? [''] : []
  for (const folder of folders) {
    const entries = await entriesIn(join(top, folder))
    if (2 * entries.filter(({ name }) => names.has(name)).length > names.size) return folder
    const below = entries.filter(({ isFolder }) => isFolder).slice(0, MAX_SEARCHED_FOLDERS - folders.length)
    folders.push(...below.map(({ name }) => join(folder, name)))
  }
  return ''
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
    const entries = await entriesIn(join(root, ...folders))
    const [only] = entries
    if (entries.length !== 1 || !only?.isFolder || folders.length === MAX_DEPTH)
      return { folders, names: entries.map(({ name }) => name) }
    folders.push(only.name)
  }
}

async function namesIn(folder: string): Promise<readonly string[]> {
  return (await entriesIn(folder)).map(({ name }) => name)
}

/** A symbolic link is no folder here: it must not lead to other files of this machine. */
async function entriesIn(folder: string): Promise<readonly { readonly name: string; readonly isFolder: boolean }[]> {
  const entries = await readdir(fsPath(folder), { encoding: 'buffer', withFileTypes: true })
  return entries
    .map((entry) => ({ name: decodeName(entry.name), isFolder: entry.isDirectory() }))
    .filter(({ name }) => !INCIDENTAL.test(name))
}

function listed(names: readonly string[]): string {
  return someOf(
    names.toSorted().map((name) => quote(name)),
    NAMED,
  )
}
