// Where a replica has data. Two stacks have the same place if the service, the slot and the path in the container are the same. Pure.

import { posix } from 'node:path'
import { bindSources } from '../../../api/mounts/bind-sources.ts'
import { dataMounts, isInMemory, type SlotSpec } from '../../../api/mounts/data-mounts.ts'
import { isStorableFolder } from '../../../api/mounts/stored-folders.ts'
import type { Service } from '../../../api/objects.ts'
import type { Labels, MountSpec } from '../../../api/spec.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { replicas, serviceKind } from '../../tasks/service-settings.ts'

export interface DataPlace {
  readonly service: Service
  readonly slot: number
  /** the path in the container */
  readonly target: string
  /** a volume's name, or a folder's path */
  readonly name: string
  /** the part of the volume that is mounted; empty: all of it */
  readonly subpath: string
  readonly writes: boolean
  /** false for a volume with a driver or options, whose files swarmd cannot reach */
  readonly isCopyable: boolean
  readonly labels: Labels
}

/** A service without lasting replicas counts as one with the slot 1, and so does one that is scaled to 0. */
export function slotsOf({ spec }: Service): readonly number[] {
  const count = serviceKind(spec) === 'replicated' ? Math.max(1, replicas(spec)) : 1
  return Array.from({ length: count }, (_, at) => at + 1)
}

export function placesOf(service: Service, slot: number): readonly DataPlace[] {
  const replica = slotOf(service, slot)
  return (replica.spec.ContainerSpec?.Mounts ?? []).flatMap((mount) => {
    const data = dataOf({ ...replica, spec: { ContainerSpec: { Mounts: [mount] } } }, mount)
    const { Target = '', ReadOnly, VolumeOptions: { Subpath = '', Labels: labels = {} } = {} } = mount
    const subpath = posix.join('/', Subpath, '/').slice(1, -1)
    return data
      ? { service, slot, target: posix.resolve('/', Target), subpath, writes: !ReadOnly, labels, ...data }
      : []
  })
}

/** @param alone the replica with this mount only */
function dataOf(alone: SlotSpec, mount: MountSpec): Pick<DataPlace, 'name' | 'isCopyable'> | undefined {
  const [[data], [folder]] = [dataMounts(alone), bindSources(alone)]
  if (folder) return isStorableFolder(folder.path) ? { name: folder.path, isCopyable: true } : undefined
  if (data?.storage === 'plain') return { name: data.name, isCopyable: true }
  const { Type = 'volume', Source, VolumeOptions } = mount
  const isElsewhere = Type === 'volume' && VolumeOptions?.DriverConfig && !isInMemory(VolumeOptions.DriverConfig)
  return isElsewhere && Source ? { name: Source, isCopyable: false } : undefined
}
