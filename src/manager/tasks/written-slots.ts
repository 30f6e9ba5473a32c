// Decides which replicas have a volume with changed project files (api/mounts/written-volume.ts). The records of the volumes tell, so a
// service finds its files again after `down`, and is free of a volume that was removed. Pure.

import { hasFeature } from '../../api/feature-levels.ts'
import { standInOf } from '../../api/hooks/step-job.ts'
import { keptMounts } from '../../api/mounts/written-files.ts'
import { writtenVolumeName } from '../../api/mounts/written-volume.ts'
import type { Service } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isJob, replicas, serviceKind } from './service-settings.ts'

/** Whether the service's tasks have a successor that could go on with their files. */
export function keepsWrites(view: StoreView, { spec, schedule }: Pick<Service, 'spec' | 'schedule'>): boolean {
  return !isJob(spec) && !schedule && hasFeature(view.cluster(), 'writtenFiles')
}

/** The service with the slots that it should note; `service` itself if it has them. */
export function withWrittenSlots(view: StoreView, service: Service): Service {
  const { id, spec, writtenSlots: known = [] } = service
  // A one-off command or a `pre_start` step reads the files of its replica, and so runs on that node.
  const replica = standInOf(service)
  if (replica) {
    const hasFiles = view.byName('service', replica.serviceName)?.writtenSlots?.includes(replica.slot)
    return hasFiles && known.length === 0 ? { ...service, writtenSlots: [replica.slot] } : service
  }
  const mayHaveMore =
    keptMounts(spec.TaskTemplate?.ContainerSpec, spec.Labels).length > 0 &&
    serviceKind(spec) === 'replicated' &&
    keepsWrites(view, service)
  const serviceName = spec.Name ?? ''
  const others = mayHaveMore
    ? [
        ...Array.from({ length: replicas(spec) }, (_, at) => at + 1),
        ...view.tasksOfService(id).map(({ slot }) => slot),
        ...view.volumesOfService(serviceName).flatMap(({ slots }) => slots.map(({ slot }) => slot)),
      ]
    : []
  const slots = [...new Set([...known, ...others])]
    .filter((slot) => view.volumesNamed(writtenVolumeName({ serviceName, slot })).length > 0)
    .sort((a, b) => a - b)
  return slots.join() === known.join() ? service : { ...service, writtenSlots: slots.length > 0 ? slots : undefined }
}
