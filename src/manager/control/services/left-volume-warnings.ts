// `docker stack deploy` updates services one by one, and has no flag that could answer a refusal. So it gets a warning where
// `swarmctl stack deploy` refuses to replace a volume of `up`.

import { leftByUpdate } from '../../../api/projects/left-project-volumes.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { placesOf, switchSentence } from '../../../api/volumes/data-places.ts'
import type { StoreView } from '../../store/types.ts'
import { composeFolders } from '../../tasks/compose-folders.ts'
import { rollbackWarning } from '../../tasks/external-rollback.ts'

export function leftVolumeWarnings(view: StoreView, spec: ServiceSpec, before: ServiceSpec): readonly string[] {
  const volumes = placesOf(before).flatMap(({ source }) => view.volumesNamed(source).map((volume) => volume.spec))
  const warning = rollbackWarning([spec, before])
  const folders = composeFolders(view, before.Labels?.[STACK_LABEL]).map(({ Path }) => Path)
  return leftByUpdate(before, spec, volumes, folders).map(
    (left) =>
      `${switchSentence(spec.Name ?? '', left, 'now gets')} That ${left[0].kind === 'volume' ? 'volume' : 'mount'} is from \`swarmctl up\`, and is kept. To return to it, run \`swarmctl service rollback ${spec.Name}\`, and deploy with \`swarmctl up\` from then on${warning ? `. ${warning.slice(0, -1)}` : ''}`,
  )
}
