// `stack rm --volumes` for the folders of bind mounts. They belong to their hosts, so the cluster only forgets that the stack had its data
// in them.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { updated } from '../../volumes/claims/binding.ts'
import type { ControlContext } from '../context.ts'

/** The claims of other services stay, and the keeper removes a record without claims. A folder that is on its way keeps all claims. */
export async function forgetStackFolders(context: ControlContext, stack: string): Promise<void> {
  for (const { id } of context.view.list('volume').filter(({ spec }) => isFolder(spec.Name))) {
    await proposeCurrent(context, (view) => {
      const record = view.get('volume', id)
      const stays = (claim: VolumeSlot): boolean => claim.stack !== stack || !!view.byName('service', claim.service)
      if (!record || record.move || record.restore || [...record.slots, ...(record.leftBy ?? [])].every(stays))
        return undefined
      return [updated(record, { slots: record.slots.filter(stays), leftBy: record.leftBy?.filter(stays) })]
    })
  }
}
