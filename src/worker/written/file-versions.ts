// Decides which version of a changed project file a task gets. The last few versions are kept, so that a rollback can bring one back. Pure.

import { LIMITS } from '../../api/limits.ts'
import { contentDigest, type UndoneVersions } from '../../api/mounts/written-files.ts'
import type { PackEntry } from '../../api/stacks/file-pack.ts'
import type { WriteChoice } from '../../api/stacks/write-choices.ts'

/** The last state that the tasks of one `specVersion` have given a file. */
export interface FileVersion {
  /** undefined: they have deleted it */
  readonly entry: PackEntry | undefined
  readonly writer: number
  /** the `contentDigest` of the project's version from which this one descends */
  readonly base: string
  /** that of a later version of the project, over which the user has chosen this one */
  readonly preferredTo?: string | undefined
  /** the `specVersion` with which the project's version has taken its place */
  readonly replacedBy?: number | undefined
  /** Set once a rollback has taken it back. */
  readonly isUndone?: boolean | undefined
}

/** What a task brings to one file. */
export interface Reader {
  readonly specVersion: number
  /** the `contentDigest` of the file in its pack */
  readonly packed: string
  readonly choice: WriteChoice | undefined
  readonly undone: readonly UndoneVersions[]
}

const MOST_VERSIONS = 4

/** undefined: the project's version holds. */
export function validVersion(versions: readonly FileVersion[]): FileVersion | undefined {
  return versions.findLast(isValid)
}

/** false if only the mode or owner has changed, which is no reason to refuse an edit. */
export function hasOwnContent({ entry, base }: FileVersion): boolean {
  return contentDigest(entry) !== base
}

/** The versions of the project's file that are no news to this one. */
export function agreedDigests({ entry, base, preferredTo = base }: FileVersion): readonly string[] {
  return [...new Set([base, preferredTo, contentDigest(entry)])]
}

/**
 * The versions after the task's rollback and choice. Without a choice, a written file wins over the project's and the conflict stays, as
 * when the write came after the check of `up`.
 */
export function judgedBy(reader: Reader, stored: readonly FileVersion[]): readonly FileVersion[] {
  const { specVersion, packed, choice } = reader
  const versions = stored.map((version) => rolledBack(reader, version))
  const valid = validVersion(versions)
  if (!valid || packed === valid.base || (packed === valid.preferredTo && choice !== 'send')) return versions
  if (choice === 'send' || packed === contentDigest(valid.entry) || !hasOwnContent(valid))
    return versions.map((one) => (isValid(one) ? { ...one, replacedBy: specVersion } : one))
  return choice === 'keep' ? versions.map((one) => (isValid(one) ? { ...one, preferredTo: packed } : one)) : versions
}

/** The versions after the task has made `entry` of the file; empty if there is nothing to remember, as for a temporary file that is gone. */
export function writtenBy(
  reader: Reader,
  stored: readonly FileVersion[],
  entry: PackEntry | undefined,
): readonly FileVersion[] {
  const before = judgedBy(reader, stored)
  const { base = reader.packed, preferredTo } = validVersion(before) ?? {}
  const others = before.filter((one) => !(isValid(one) && one.writer === reader.specVersion))
  if (others.length === 0 && !entry && base === '') return []
  const versions = [...others, { entry, writer: reader.specVersion, base, preferredTo }].slice(-MOST_VERSIONS)
  while (versions.reduce((sum, one) => sum + sizeOf(one), 0) > 2 * LIMITS.projectWriteBytes) versions.shift()
  return versions
}

/** Writes under a good release are data, and outlive its rollback, unless they were made to that release's own version of the file. */
function rolledBack({ undone, packed }: Reader, version: FileVersion): FileVersion {
  const rangeOf = (specVersion = 0): UndoneVersions | undefined =>
    undone.find(({ after, until }) => after < specVersion && specVersion <= until)
  const own = rangeOf(version.writer)
  const isOnOther = version.base !== packed && version.preferredTo !== packed
  if (own && (own.hasFailed || isOnOther)) return { ...version, isUndone: true }
  return rangeOf(version.replacedBy) && !isOnOther ? { ...version, replacedBy: undefined } : version
}

function isValid({ isUndone, replacedBy }: FileVersion): boolean {
  return !isUndone && replacedBy === undefined
}

export function sizeOf({ entry }: FileVersion): number {
  return entry?.kind === 'file' ? entry.content.length : 0
}
