// Stores what `up` has seen of the data that a volume was filled from, so that a later `up` can tell which side has changed.

import { invalidArgument } from '../../../api/validation/refusal.ts'
import type { VolumeSourceRequest } from '../../../api/volumes/json.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { updated } from '../../volumes/claims/binding.ts'
import type { ControlContext } from '../context.ts'
import { findVolume } from './volumes.ts'

const MAX_TEXT = 4_096

/** @throws {CodedError} INVALID_ARGUMENT, NO_SUCH_OBJECT */
export async function rememberSource(context: ControlContext, id: string, request: VolumeSourceRequest): Promise<void> {
  const { Path = '', FolderID = '', Digest = '', Files = 0, SeenAt = '', IsFill = false } = request
  if ([Path, FolderID, Digest, SeenAt].some((text) => text.length > MAX_TEXT))
    throw invalidArgument(`each text of a volume's source has ${MAX_TEXT} characters at most`)
  await proposeCurrent(context, (view) => {
    const volume = findVolume(view, id)
    const FilledAt = IsFill ? formatTime(context.clock.wallMs()) : (volume.source?.FilledAt ?? '')
    return [updated(volume, { source: { Path, FolderID, Digest, Files, SeenAt, FilledAt } })]
  })
}
