// Reads the settings for a slot's volumes, such as the number of copies, from the labels of the cluster, the service and its mounts.

import type { DataMount, SlotSpec } from '../../api/mounts/data-mounts.ts'
import { taskSpecOf } from '../../api/mounts/database-volumes.ts'
import type { Service, Volume } from '../../api/objects.ts'
import type { Labels } from '../../api/spec.ts'
import { type CopySettings, copySettings } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'

/**
 * The labels that apply to a mounted volume. The mount's labels override the volume's, so that a stack file can change the settings of an
 * existing volume. An engine never changes a volume's labels.
 */
export function labelsOf(mount: Pick<DataMount, 'labels'>, volume: Volume | undefined): Labels {
  return Object.keys(mount.labels).length > 0 ? mount.labels : (volume?.spec.Labels ?? {})
}

/** The spec and labels that the slot's next task will have. */
export function slotOf(
  service: Pick<Service, 'id' | 'spec' | 'databaseVolumes' | 'writtenSlots'>,
  slot: number,
): SlotSpec {
  const { id, spec } = service
  return {
    spec: taskSpecOf(service, slot),
    serviceId: id,
    serviceName: spec.Name ?? '',
    serviceLabels: spec.Labels ?? {},
    slot,
  }
}

export function mountSettings(
  view: StoreView,
  serviceId: string,
  mount: Pick<DataMount, 'labels'>,
  volume: Volume | undefined,
): CopySettings {
  const service = view.get('service', serviceId)
  return copySettings({ ...view.cluster()?.spec.Labels, ...service?.spec.Labels, ...labelsOf(mount, volume) })
}
