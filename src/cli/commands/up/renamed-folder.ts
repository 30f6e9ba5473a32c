// Notices a folder that has filled a volume of this project under another name. data-switches.ts compares the mounts of one service, so it
// misses a folder that is renamed together with its service.

import { existsSync } from 'node:fs'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { leavingLine } from '../../../api/volumes/data-places.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { type DataChange, keepingLines } from './data-switches.ts'
import type { FolderState } from './folder-state.ts'
import { isFile, type MountedPath } from './project-paths.ts'

/**
 * @param mounted its own volume is about to be created
 * @param mayLeave the volumes that the user has agreed to leave
 */
export function renamedFolderRefusals(
  { stack, volumes }: DataChange,
  mounted: MountedPath,
  { id }: FolderState,
  mayLeave: readonly string[],
): readonly string[] {
  // A file has the id of its folder.
  if (isFile(mounted) || id === '') return []
  return volumes.flatMap(({ Name, Labels, Source, State, UsedAt }) => {
    const hasData = Labels[STACK_LABEL] === stack && State !== 'kept' && UsedAt !== ''
    if (!hasData || Source?.FolderID !== id || existsSync(Source.Path) || mayLeave.includes(Name)) return []
    return [
      printable(`${Source.Path} has been renamed to ${mounted.name}, but its newer data is in the volume ${Name}.`),
      ...keepingLines(stack, Name, mounted),
      leavingLine(Name),
    ].join('\n')
  })
}
