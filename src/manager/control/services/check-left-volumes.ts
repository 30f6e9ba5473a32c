// Checks an update of one service that replaces a volume of `up`. A user who changes the mount means that, and gets a warning. But
// `docker stack deploy` only reads the same file in another way, so it is refused, as `swarmctl stack deploy` is.

import { followsUp, leftByUpdate, leftVolumeText } from '../../../api/projects/left-project-volumes.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { placesOf, switchSentence } from '../../../api/volumes/data-places.ts'
import type { StoreView } from '../../store/types.ts'
import { composeFolders } from '../../tasks/compose-folders.ts'
import { rollbackWarning } from '../../tasks/external-rollback.ts'

/** @returns the warnings @throws {CodedError} INVALID_ARGUMENT */
export function checkLeftVolumes(view: StoreView, spec: ServiceSpec, before: ServiceSpec): readonly string[] {
  const volumes = placesOf(before).flatMap(({ source }) => view.volumesNamed(source).map((volume) => volume.spec))
  const warning = rollbackWarning([spec, before])
  const folders = composeFolders(view, before.Labels?.[STACK_LABEL]).map(({ Path }) => Path)
  const all = leftByUpdate(before, spec, volumes, folders)
  if (all.length > 0 && followsUp(before, spec))
    throw invalidArgument(all.map((left) => leftVolumeText(spec, left)).join('\n'))
  return all.map(
    (left) =>
      `${switchSentence(spec.Name ?? '', left, 'now gets')} That ${left[0].kind === 'volume' ? 'volume' : 'mount'} is from \`swarmctl up\`, and is kept. To return to it, run \`swarmctl service rollback ${spec.Name}\`, and deploy with \`swarmctl up\` from then on${warning ? `. ${warning.slice(0, -1)}` : ''}`,
  )
}
