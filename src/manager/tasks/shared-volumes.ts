// Under `up`, the replicas of a service share its volumes, as the containers of Compose do, and so they run on one node. The specs tell
// which services those are, so a deployed project needs no new release for it. Pure.

import { hasFeature } from '../../api/feature-levels.ts'
import { type DataMount, dataMounts, type SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Volume } from '../../api/objects.ts'
import { hasDefaultName } from '../../api/projects/container-names.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import { VOLUME } from '../../api/settings/volumes.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { hasDefaultFirstStart } from '../../api/tasks/first-start.ts'
import { VOLUMES_LABEL } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'
import { slotOf } from './mount-settings.ts'
import { serviceKind } from './service-settings.ts'

/**
 * The mounts whose volume all replicas of the service share; empty if it is not of a project.
 * @param spec the service's present spec, or its next one
 */
export function sharedVolumes(view: StoreView, spec: ServiceSpec | undefined): readonly DataMount[] {
  if (!spec || !asksToShare(spec) || !hasFeature(view.cluster(), 'sharedVolumes')) return []
  const isLocal = ({ name }: DataMount): boolean => view.volumesNamed(name).every(({ storage }) => storage !== 'shared')
  return commonMounts(spec).filter((mount) => !mount.isBind && isLocal(mount))
}

/** Whether the slot shares the volume of this name with the other replicas of its service. */
export function sharesVolume(view: StoreView, { serviceName }: SlotSpec, name: string): boolean {
  return sharedVolumes(view, view.byName('service', serviceName)?.spec).some((mount) => mount.name === name)
}

/** Whether the replicas have data of their own on different nodes, as after `stack deploy` or an earlier version. */
export function isSplit(view: StoreView, spec: ServiceSpec): boolean {
  return commonMounts(spec).some(({ name }) => claimedVolumes(view, spec.Name ?? '', name).length > 1)
}

/** Whether the service's replicas must stay on one node. */
export function staysTogether(view: StoreView, spec: ServiceSpec | undefined): boolean {
  return spec !== undefined && sharedVolumes(view, spec).length > 0 && !isSplit(view, spec)
}

/** The volumes of this name on which replicas of the service have a claim. */
export function claimedVolumes(view: StoreView, serviceName: string, name: string): readonly Volume[] {
  return view.volumesOfService(serviceName).filter(({ spec }) => spec.Name === name)
}

function commonMounts(spec: ServiceSpec): readonly DataMount[] {
  return dataMounts(slotOf({ id: '', spec }, 1)).filter(({ isPerSlot }) => !isPerSlot)
}

function asksToShare(spec: ServiceSpec): boolean {
  return spec.Labels?.[VOLUMES_LABEL] === 'stay' && hasReplicasOfCompose(spec)
}

/** Whether the service is of a project, so that its replicas expect the same files, as on one machine. */
export function hasReplicasOfCompose(spec: ServiceSpec): boolean {
  const { Labels = {}, UpdateConfig } = spec
  if (serviceKind(spec) !== 'replicated' || settingValue(VOLUME.emptyReplicas, Labels) === 'allow') return false
  // A stack file may have any one of the labels that `up` writes. A start-first service gets none for the volumes of its image.
  const hasLabelsOfUp =
    (SERVICE.firstStart.label in Labels && SERVICE.imageVolumes.label in Labels) ||
    (hasDefaultFirstStart(Labels) && UpdateConfig?.Order === 'start-first')
  return hasLabelsOfUp || hasDefaultName(spec)
}
