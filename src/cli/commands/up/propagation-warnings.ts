// A path that becomes a volume or travelling files is no bind mount any more, so mounts below it are not passed on.

import { printable } from '../../../lib/text/escape-units.ts'
import { place } from '../../compose/node.ts'
import type { MountedPath } from './project-paths.ts'

export function propagationWarnings(paths: readonly MountedPath[]): readonly string[] {
  return paths
    .filter(({ kind, folder }) => kind !== 'node' && !folder)
    .flatMap(({ name, kind, uses }) =>
      uses.flatMap(({ mount: { bind: { propagation = 'rprivate' } = {}, at } }) =>
        propagation.endsWith('private') || propagation === ''
          ? []
          : `${place(at)}: ignoring the propagation ${propagation} of ${printable(name)}, which counts as ${kind}: set the path to node in x-swarmctl.mounts`,
      ),
    )
}
