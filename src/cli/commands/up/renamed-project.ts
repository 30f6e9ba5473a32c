// Notices that a folder has filled a volume of another project. Under Compose, data comes along when a project's folder is renamed.

import { existsSync } from 'node:fs'
import { basename, relative, resolve } from 'node:path'
import { FILLED_FROM_LABEL } from '../../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { type FoundProject, normalized } from './find-project.ts'
import type { FolderState } from './folder-state.ts'

export interface EarlierFill {
  readonly volume: string
  /** false if the user may well want a second project from the same data */
  readonly isRenamed: boolean
  readonly text: string
}

/** @param name the folder as the project names it; its own volume is about to be filled */
export function earlierFills(
  project: FoundProject,
  name: string,
  state: FolderState,
  volumes: readonly VolumeJson[],
): readonly EarlierFill[] {
  return volumes.flatMap(({ Name: volume, Labels, Source: source, State, UsedAt }) => {
    const stack = Labels[STACK_LABEL]
    if (Labels[FILLED_FROM_LABEL] !== name || stack === project.name || State === 'kept' || UsedAt === '') return []
    const isGone = source !== undefined && !existsSync(source.Path)
    const isLike = State === 'unused' && (!source || (isGone && source.Digest === state.digest))
    if (source?.FolderID !== state.id && !isLike) return []
    const oldRoot = resolve(source?.Path ?? '', relative(state.path, project.settings.directory))
    const isRenamed = isGone && !project.isNamed && normalized(basename(oldRoot)) === stack
    if (!isRenamed && /^(\.\.|~)/.test(name)) {
      const text = `The project ${stack} has its own copy of ${printable(name)}. To share that data, mount the external volume ${volume}`
      // If the folder still exists, shared-folders.ts warns about it.
      return source && !isGone ? [] : { volume, isRenamed, text }
    }
    const text = [
      `The project ${stack} was started from ${isRenamed ? 'this' : 'a'} ${printable(name)}${isRenamed ? '' : ' too'}, and has its newer data in the volume ${volume}.`,
      `To continue with that data, add "name: ${stack}" to the Compose file.`,
      ...(isRenamed
        ? [`To start the project ${project.name} from the folder as it is, add: --leave-volume ${volume}`]
        : []),
    ].join('\n')
    return { volume, isRenamed, text }
  })
}
