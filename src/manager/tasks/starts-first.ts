// The order in which a task is replaced. A volume that allows only one writer overrules the service's start-first.

import { dataMounts } from '../../api/data-mounts.ts'
import type { Service } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { mountSettings, slotOf } from './mount-settings.ts'
import { currentUpdateSettings } from './service-settings.ts'
import { mayRun } from './slots.ts'

export function startsFirst(view: StoreView, service: Service): boolean {
  if (currentUpdateSettings(service).order !== 'start-first') return false
  const written = dataMounts(slotOf(service, 1)).filter(({ writes }) => writes)
  if (written.length === 0) return true
  const hasOneWriter = written.some((mount) =>
    [undefined, ...view.volumesNamed(mount.name)].some(
      (volume) => mountSettings(view, service.id, mount, volume).hasOneWriter,
    ),
  )
  return !hasOneWriter && !view.tasksOfService(service.id).some((task) => task.soleWriterOf && mayRun(task))
}
