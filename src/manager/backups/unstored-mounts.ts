// Finds the data that tasks write outside the volumes that have a record, so that a run and `status` can say that it has no backup.

import type { AnonymousData } from '../../api/backups/records.ts'
import { bindSources, isSystemPath } from '../../api/mounts/bind-sources.ts'
import { dataMounts, isInMemory, type SlotSpec, storageOf } from '../../api/mounts/data-mounts.ts'
import type { Service } from '../../api/objects.ts'
import { BACKUPS } from '../../api/settings/backups.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { MountSpec } from '../../api/spec.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { isJob } from '../tasks/service-settings.ts'
import { mayRun } from '../tasks/slots.ts'
import { copyByLabels } from '../tasks/stack-copies.ts'
import { isUnnamed } from './anonymous-volumes.ts'
import { foldersContaining } from './coverage.ts'
import { hasNoData } from './default-looks.ts'
import { repositoryOf } from './repository.ts'

export interface UnstoredMount {
  readonly kind: 'bind' | 'storage' | 'anonymous'
  readonly service: Service
  readonly nodeId: string
  /** a path on the node, the name of a volume, or `service:path` for an anonymous one */
  readonly name: string
}

/**
 * The mounts of the services in the view, but for those of copies. One that several tasks have appears several times.
 * @param found the anonymous volumes with data; by default those of the last run
 */
export function unstoredMounts(
  view: StoreView,
  found: readonly AnonymousData[] = repositoryOf(wholeView(view))?.anonymous ?? [],
): readonly UnstoredMount[] {
  const ofSpecs = view.list('service').flatMap((service) => {
    if (!service.spec.TaskTemplate?.ContainerSpec?.Mounts?.length) return []
    // A job is seldom running at the moment of a backup.
    const runsBriefly = isJob(service.spec) || service.schedule !== undefined
    return view.tasksOfService(service.id).flatMap((task) => {
      const { nodeId, slot } = task
      if (!nodeId || !(mayRun(task) || runsBriefly)) return []
      return writtenBy(mayRun(task) ? task : slotOf(service, slot))
        .filter(({ kind, name }) => kind !== 'bind' || lacksBackup(wholeView(view), nodeId, name))
        .map((mount) => ({ ...mount, service, nodeId }))
    })
  })
  const anonymous = found.flatMap(({ serviceId, nodeId, path }) => {
    const service = view.get('service', serviceId)
    if (!service || !isUnnamed(service.spec, path)) return []
    return { kind: 'anonymous' as const, service, nodeId, name: `${service.spec.Name}:${path}` }
  })
  return [...ofSpecs, ...anonymous].filter(({ service }) => !copyByLabels(view, service.spec.Labels))
}

function lacksBackup(view: StoreView, nodeId: string, path: string): boolean {
  const record = view.volumeAt(nodeId, path)
  return foldersContaining(view, nodeId, path).length === 0 && !(record && hasNoData(view, record))
}

function writtenBy(slot: SlotSpec): readonly Pick<UnstoredMount, 'kind' | 'name'>[] {
  const mounts = (slot.spec.ContainerSpec?.Mounts ?? []).filter(
    ({ ReadOnly, VolumeOptions }) => !ReadOnly && settingValue(BACKUPS.includesVolume, VolumeOptions?.Labels),
  )
  return mounts.flatMap((mount): readonly Pick<UnstoredMount, 'kind' | 'name'>[] => {
    const alone = { ...slot, spec: { ContainerSpec: { Mounts: [mount] } } }
    const { Type, Source: name = '' } = mount
    if (dataMounts(alone).length > 0)
      return bindSources(alone).flatMap(({ path, holdsData }) => (holdsData ? { kind: 'bind', name: path } : []))
    // What remains is on shared storage, or is named after a node or task.
    if (Type === 'bind') return isSystemPath(name) ? [] : [{ kind: 'bind', name }]
    return name !== '' && isOtherStorage(mount) ? [{ kind: 'storage', name }] : []
  })
}

function isOtherStorage({ Type = 'volume', VolumeOptions }: MountSpec): boolean {
  const driver = VolumeOptions?.DriverConfig
  return Type === 'cluster' || (Type === 'volume' && storageOf(driver) !== 'plain' && !isInMemory(driver))
}
