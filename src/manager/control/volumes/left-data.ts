// Notes on the record of a volume or folder that `up` has started a project without it, for the hint in `status`.

import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { LeftDataJson } from '../../../api/projects/left-data.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { newVolume, updated } from '../../volumes/claims/binding.ts'
import { claimants } from '../../volumes/records/claimants.ts'
import type { ControlContext } from '../context.ts'
import { findVolume, matchingVolumes } from './volumes.ts'

const MAX_PATH_LENGTH = 1_024
/** Each preview of a project may pass over the same volume. */
const MAX_NOTES = 10

/** A folder gets a record if it has none. @throws {CodedError} INVALID_ARGUMENT, NO_SUCH_OBJECT */
export async function noteLeftData(context: ControlContext, request: Partial<LeftDataJson>): Promise<void> {
  const { Name = '', Node = '', Volume: volume = '', Path: path = '', IsFile: isFile = false } = request
  if (!isVolumeName(volume)) throw invalidArgument('Volume must be the name of a volume')
  if ([Name, Node, path].some((text) => text === '' || text.length > MAX_PATH_LENGTH))
    throw invalidArgument(`Name, Node and Path must have 1 to ${MAX_PATH_LENGTH} characters`)
  await proposeCurrent(context, (view) => {
    const reference = `${Node}/${Name}`
    if (isFolder(Name) && matchingVolumes(view, reference).length === 0) {
      const object = newVolume(context.random.id(), {
        spec: { Name, Labels: {} },
        nodeId: find(view, 'node', Node).id,
        storage: 'fixed',
        presence: 'present',
        passedOverFor: [{ volume, path, isFile, claimants: '' }],
      })
      return [{ kind: 'create', object }]
    }
    const left = findVolume(view, reference)
    const others = (left.passedOverFor ?? []).filter((note) => note.volume !== volume)
    const notes = [...others, { volume, path, isFile, claimants: claimants(left) }]
    return [updated(left, { passedOverFor: notes.slice(-MAX_NOTES) })]
  })
}
