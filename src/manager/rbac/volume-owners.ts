// Records the stack that an admin has given a volume to, so that it keeps the volume when the admin's service is gone, as after a
// deployer's `down`. The controller's keys are names of volumes.

import { namedVolumes } from '../../api/kinds/groups.ts'
import type { Volume } from '../../api/objects.ts'
import type { Controller, Decision } from '../loop/controller.ts'
import { type StoreEvent, type StoreView, updateTo } from '../store/types.ts'
import { stackIn } from './rules/stack-names.ts'
import { volumeOwner } from './rules/volume-owner.ts'

export class VolumeOwners implements Controller {
  readonly name = 'volume owners';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const volume of view.list('volume')) yield needsOwner(volume) ? volume.spec.Name : undefined
  }

  affected({ old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    const names = [old, next].flatMap((object) => {
      if (object?.kind === 'service') return namedVolumes(object.spec).map(({ Source = '' }) => Source)
      return object?.kind === 'volume' ? [object.spec.Name] : []
    })
    return [...new Set(names)].filter((name) => view.volumesNamed(name).some(needsOwner))
  }

  reconcile(view: StoreView, name: string): Decision {
    const changes = view.volumesNamed(name).flatMap((volume) => {
      const owner = needsOwner(volume) ? volumeOwner(view, volume) : undefined
      return owner === undefined ? [] : updateTo({ ...volume, owner })
    })
    return { transactions: changes.map((change) => [change]) }
  }
}

/** The rules need no record for a volume that has both the label and the prefix of its stack. */
function needsOwner({ spec, owner }: Volume): boolean {
  const stack = stackIn(spec)
  return owner === undefined && (stack === undefined || !spec.Name.startsWith(`${stack}_`))
}
