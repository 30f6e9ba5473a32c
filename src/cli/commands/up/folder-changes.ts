// Finds out whether a data folder has changes that its volume lacks. The folder is out of date as soon as a service writes to the volume,
// so a difference counts only if the folder's file has changed since `up` last saw it.

import { closeSync, openSync, readSync } from 'node:fs'
import { LIMITS } from '../../../api/limits.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import { FILLED_FROM_LABEL } from '../../../api/stacks/project-files.ts'
import type { ComparedFilesJson, CompareFilesRequest, VolumeJson } from '../../../api/volumes/json.ts'
import { fsPath } from '../../../lib/files/byte-names.ts'
import { fileDigest } from '../../../lib/files/file-digest.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { PROGRAM } from '../../line/program.ts'
import type { FolderFile, FolderState } from './folder-state.ts'
import { upCommandText } from './up-command.ts'

export interface FilledFolder {
  /** as the project names it */
  readonly name: string
  readonly state: FolderState
  readonly volume: VolumeJson
  /** whether no deployed service mounts the volume */
  readonly isStopped: boolean
  /** the selected services that mount it, without the stack's prefix */
  readonly services: readonly string[]
}

export type FolderChange =
  /** With `isNews`, the volume should remember the folder as it is now. */
  | { readonly kind: 'none'; readonly isNews: boolean }
  | { readonly kind: 'deleted' }
  /** `files` can be sent one by one. `all` replaces the whole volume, because mixing the files of two databases corrupts them. */
  | {
      readonly kind: 'files' | 'all'
      readonly edits: readonly FolderFile[]
      readonly volumeHas: 'changed' | 'not changed' | 'unknown' | 'other data'
    }

/** Resolves with undefined if the volume's node cannot be asked. */
export type Compare = (request: CompareFilesRequest) => Promise<ComparedFilesJson | undefined>

const NAMED_FILES = 5
const SNIFFED_BYTES = 8_192

export async function folderChange(
  { state, volume, isStopped }: FilledFolder,
  compare: Compare,
): Promise<FolderChange> {
  const { Source: source, CreatedAt, Labels } = volume
  if (source?.Digest === state.digest) return { kind: 'none', isNews: false }
  const wasFilled = FILLED_FROM_LABEL in Labels
  const filledAt = source?.FilledAt || (wasFilled ? CreatedAt : '')
  const seenMs = parseTime(source?.SeenAt ?? filledAt) || 0
  const isSameFolder = source?.FolderID === state.id
  // A file that was moved here keeps its mtime, so check its ctime too. But in a copy of the folder, every file has a new ctime.
  const newer = state.files.filter((file) => Math.max(file.modifiedMs, isSameFolder ? file.changedMs : 0) > seenMs)
  const isNews = state.isReadable && (isSameFolder || !source)
  const hasLost = isSameFolder && state.isReadable && state.files.length < source.Files
  const rest: FolderChange = hasLost ? { kind: 'deleted' } : { kind: 'none', isNews }
  if (newer.length === 0) return rest
  const isListed = state.isReadable && newer.length <= LIMITS.editedFiles
  const Files = (isListed ? newer : []).map(({ path: Path, sizeBytes: SizeBytes }) => ({ Path, SizeBytes }))
  const compared = await compare({ Files, Since: filledAt })
  if (!compared && !source && wasFilled) return { kind: 'none', isNews: false }
  const theirs = new Map(compared?.Files.map((file) => [file.Path, file]))
  const edits: FolderFile[] = []
  for (const file of newer) if (!(await isSame(state, file, theirs.get(file.path)))) edits.push(file)
  if (edits.length === 0) return rest
  const ownSinceMs = isSameFolder ? seenMs : parseTime(filledAt) || 0
  const clashes = (file: FolderFile): boolean =>
    (theirs.get(file.path)?.ModifiedMs ?? 0) > ownSinceMs && isBinary(state, file)
  const fits = compared && isListed && edits.reduce((sum, file) => sum + file.sizeBytes, 0) <= LIMITS.syncBytes
  // If the volume has no changes to lose, send the whole folder, which also applies deletions.
  const isSpare = isStopped && isSameFolder && compared?.IsChanged === false
  return {
    kind: fits && !isSpare && !edits.some(clashes) ? 'files' : 'all',
    edits,
    volumeHas: filledAt === '' ? 'other data' : !compared ? 'unknown' : compared.IsChanged ? 'changed' : 'not changed',
  }
}

async function isSame(
  state: FolderState,
  file: FolderFile,
  other: ComparedFilesJson['Files'][number] | undefined,
): Promise<boolean> {
  if (other?.SizeBytes !== file.sizeBytes) return false
  // Some archives keep times in whole seconds.
  if (other.Digest === '') return Math.floor(other.ModifiedMs / 1000) === Math.floor(file.modifiedMs / 1000)
  return other.Digest === (await fileDigest(state.sourceOf(file)).catch(() => ''))
}

function isBinary(state: FolderState, file: FolderFile): boolean {
  const start = Buffer.alloc(SNIFFED_BYTES)
  try {
    const opened = openSync(fsPath(state.sourceOf(file)), 'r')
    const length = readSync(opened, start)
    closeSync(opened)
    return start.subarray(0, length).includes(0)
  } catch {
    return true
  }
}

/** Describes the changes that the volume lacks, and the user's options; undefined if nothing is missing. */
export function changeText(
  { name, volume, isStopped, services }: FilledFolder,
  change: FolderChange,
): string | undefined {
  if (change.kind === 'none') return undefined
  const shown = printable(name)
  // For a running project, print a full `up` command: the current one, such as `compose restart`, may lack these flags.
  const way = (words: readonly string[], only: readonly string[]): string =>
    printable(isStopped ? `add: ${words.slice(-2).join(' ')}` : `run: ${upCommandText(words, only)}`)
  const noun = isFolder(volume.Name) ? 'folder' : 'volume'
  const target = isFolder(volume.Name) ? printable(`${volume.Name} on ${volume.Node}`) : volume.Name
  const goOn = `To continue with the ${noun} as it is, ${way(['--use-volume', volume.Name], services)}`
  if (change.kind === 'deleted')
    return `Files that you have deleted in ${shown} are still in the ${noun} ${target}: delete them there with \`${PROGRAM} exec\`.\n${goOn}`
  const files = printable(
    someOf(
      change.edits.map(({ path }) => path),
      NAMED_FILES,
    ),
  )
  const state = {
    changed: ' The volume has changed too.',
    'not changed': ' The volume has not changed since it was filled.',
    unknown: '',
    'other data': ' It was never filled from there.',
  }[change.volumeHas]
  const restart = isStopped ? '' : ` restart ${services.join(', ')},`
  const down = isStopped ? '' : ` first run \`${PROGRAM} down\`, and then`
  const whole = isFolder(volume.Name)
    ? 'Only an admin can send them, while the node has the folder. Many files, or binary ones that have changed on both sides, must be copied by hand'
    : `To replace ALL data of the volume with ${shown}, and keep the present data in another volume,${down} ${way(['--send', name], [])}`
  const send =
    change.kind === 'files'
      ? `To send these files,${restart} and keep the files that they replace in another volume, ${way(['--force-recreate', '--send', name], services)}`
      : whole
  return `The ${noun} ${target} lacks changes in ${shown}: ${files}.${noun === 'volume' ? state : ''}\n${send}\n${goOn}`
}
