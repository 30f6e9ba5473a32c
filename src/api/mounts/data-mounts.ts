// Finds the mounts of a slot that keep data on a node.

import { TemplateError } from '../../lib/go-text/template/template-error.ts'
import type { StandsFor } from '../hooks/step-job.ts'
import { expandText } from '../services/task-template.ts'
import type { Driver, Labels, MountSpec, ServiceSpec, TaskSpec } from '../spec.ts'
import type { VolumeStorage } from '../volumes/record.ts'

/** The fields of a task that determine its mounts. The task need not exist yet. */
export interface SlotSpec {
  readonly spec: TaskSpec
  readonly serviceId: string
  readonly serviceName: string
  readonly serviceLabels: Labels
  readonly slot: number
  readonly standsFor?: StandsFor
}

export interface DataMount {
  /** the volume's name or the bind mount's source, with templates expanded */
  readonly name: string
  /** the source as written in the spec */
  readonly source: string
  readonly storage: VolumeStorage
  readonly isBind: boolean
  readonly writes: boolean
  /** whether the name contains the slot's number, so that no other slot has this volume */
  readonly isPerSlot: boolean
  readonly labels: Labels
}

const SHARED_FILE_SYSTEMS =
  /^(nfs\d*|cifs|smb\w*|ceph|glusterfs|lustre|beegfs|gfs2|ocfs2|9p|virtiofs|davfs|fuse(\..*)?|tmpfs|ramfs)$/i
/** A name with these template fields is specific to one node or task, so a later task on another node cannot reuse the volume. */
const EPHEMERAL_NAME = /\{\{.*(\.Node\b|\.Task\.(ID|Name)\b)/
/** Docker's rule for names of volumes. */
const VOLUME_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,254}$/

/** Whether a name has a template that gives each task its own. */
export function isPerTask(name: string): boolean {
  return name.includes('{{') && /\.Task\.(ID|Name)\b/.test(name)
}

export function mountAt({ ContainerSpec }: TaskSpec, target: string): MountSpec | undefined {
  const plain = (path: string): string => path.split('/').filter(Boolean).join('/')
  return ContainerSpec?.Mounts?.find(({ Target = '' }) => plain(Target) === plain(target))
}

export function isVolumeName(name: string): boolean {
  return VOLUME_NAME.test(name)
}

/**
 * Classifies a volume's storage by its driver and the driver's options.
 * @param scope the driver's scope as the engine reports it. Managers do not know the scope, and use the default.
 */
export function storageOf(driver: Driver | undefined, scope = 'local'): VolumeStorage {
  if (scope === 'global') return 'shared'
  if ((driver?.Name || 'local') !== 'local') return 'fixed'
  const options = driver?.Options ?? {}
  if (SHARED_FILE_SYSTEMS.test(options.type ?? '')) return 'shared'
  return Object.keys(options).length > 0 ? 'fixed' : 'plain'
}

/** Whether the volume's files lie in memory, so that they end with its last container. */
export function isInMemory(driver: Driver | undefined): boolean {
  return /^(tmpfs|ramfs)$/i.test(driver?.Options?.type ?? '')
}

/** Whether other nodes may reach the volume. A plugin's volume counts, because its location is unknown. */
export function mayBeShared(driver: Driver | undefined): boolean {
  return (driver?.Name || 'local') !== 'local' || (storageOf(driver) === 'shared' && !isInMemory(driver))
}

/** The volumes and bind mounts in which the slot keeps data. Each appears once, even if the slot mounts it several times. */
export function dataMounts(slot: SlotSpec): readonly DataMount[] {
  const found = new Map<string, DataMount>()
  for (const spec of slot.spec.ContainerSpec?.Mounts ?? []) {
    const mount = dataMount(spec, slot)
    if (mount && !found.get(mount.name)?.writes) found.set(mount.name, mount)
  }
  return [...found.values()]
}

/** The volumes to which the service's first replica writes, without folders of the host. */
export function writtenMounts(
  { Name = '', Labels = {}, TaskTemplate = {} }: ServiceSpec,
  serviceId = '',
): readonly DataMount[] {
  const slot = { spec: TaskTemplate, serviceId, serviceName: Name, serviceLabels: Labels, slot: 1 }
  return dataMounts(slot).filter(({ writes, isBind }) => writes && !isBind)
}

export function writtenVolumes(spec: ServiceSpec): readonly string[] {
  return writtenMounts(spec).map(({ name }) => name)
}

function dataMount(
  { Type = 'volume', Source = '', ReadOnly, VolumeOptions }: MountSpec,
  slot: SlotSpec,
): DataMount | undefined {
  if ((Type !== 'volume' && Type !== 'bind') || EPHEMERAL_NAME.test(Source)) return undefined
  const driver = VolumeOptions?.DriverConfig
  const storage = Type === 'bind' ? 'fixed' : storageOf(driver)
  const name = expandedName(Source, slot.standsFor ?? slot)
  if (storage === 'shared' || name === '') return undefined
  // A volume with `o: bind` is a directory of the host, which may well lie on a network file system.
  const isBind = Type === 'bind' || /(^|,)r?bind(,|$)/.test(driver?.Options?.o ?? '')
  const isPerSlot = Source.includes('.Task.Slot')
  return { name, source: Source, storage, isBind, writes: !ReadOnly, isPerSlot, labels: VolumeOptions?.Labels ?? {} }
}

function expandedName(source: string, { serviceId, serviceName, serviceLabels, slot }: StandsFor): string {
  try {
    return expandText(source, {
      service: { id: serviceId, name: serviceName, labels: serviceLabels },
      node: { id: '', hostname: '', platform: {} },
      task: { id: '', name: '', slot: String(slot) },
    })
  } catch (error) {
    if (error instanceof TemplateError) return '' // the worker rejects the task with this error
    throw error
  }
}
