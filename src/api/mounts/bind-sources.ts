// The paths of a node that a task binds, and what a node reports about them.

import { posix } from 'node:path'
import type { BindSourceState, MountSpec, ServiceSpec } from '../spec.ts'
import { dataMounts, type SlotSpec } from './data-mounts.ts'
import { isSocketMount } from './socket-checks.ts'

/** The most paths that a node watches, and their length. A task with another path is placed without regard to it. */
export const MAX_BIND_SOURCES = 512
export const MAX_BIND_SOURCE_LENGTH = 255

/** The most paths whose contents nodes compare. */
export const MAX_COMPARED_SOURCES = 128
/** The digest of a folder without files. */
export const EMPTY_FOLDER = 'empty'

export const BIND_SOURCE_STATES: readonly BindSourceState[] = ['missing', 'local', 'network', 'special', 'unknown']

export interface BindSource {
  readonly path: string
  /** The task may write data there: the mount is not read-only, and the path is not part of the running system. */
  readonly holdsData: boolean
  /** The engine creates the path if it is missing. */
  readonly isCreated: boolean
  /** The path comes from a template, so nodes learn it only from their tasks. */
  readonly isTemplate: boolean
}

/** Paths that describe the node itself. Compose files often bind them without `ro`. */
const SYSTEM_PATH =
  /^\/$|^\/(var\/run|run|dev|proc|sys|(usr\/)?lib\/modules|usr\/share\/zoneinfo|var\/lib\/docker(\/volumes$|\/containers|$)|etc\/(localtime|timezone|hosts|hostname|machine-id|resolv\.conf|passwd|group|ssl\/certs))(\/|$)/

export function isSystemPath(path: string): boolean {
  return SYSTEM_PATH.test(posix.normalize(path))
}

/** Whether `path` is `directory` or lies in it. Both are paths of `bindSources`. */
export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`)
}

/** Whether mounts of these two paths have files in common. */
export function overlaps(one: string, other: string): boolean {
  return isWithin(one, other) || isWithin(other, one)
}

/** The sources of the slot's bind mounts, and the devices of its volumes with `o: bind`. A path may appear more than once. */
export function bindSources(slot: SlotSpec): readonly BindSource[] {
  return (slot.spec.ContainerSpec?.Mounts ?? []).flatMap((mount) => {
    const [data] = dataMounts({ ...slot, spec: { ContainerSpec: { Mounts: [mount] } } })
    const path = data?.isBind && !isOfSwarmd(mount) ? pathOf(mount, data.name) : ''
    if (!path.startsWith('/') || path.length > MAX_BIND_SOURCE_LENGTH) return []
    return {
      path,
      holdsData: !mount.ReadOnly && !isSystemPath(path),
      isCreated: mount.BindOptions?.CreateMountpoint === true,
      isTemplate: mount.Type === 'bind' && mount.Source !== data?.name,
    }
  })
}

/** The bind sources that all tasks of the service have in common. */
export function commonBindSources({ Name = '', Labels = {}, TaskTemplate = {} }: ServiceSpec): readonly BindSource[] {
  const slot = { spec: TaskTemplate, serviceId: '', serviceName: Name, serviceLabels: Labels, slot: 1 }
  return bindSources(slot).filter(({ isTemplate }) => !isTemplate)
}

/** swarmd puts something of its own in the place of such a mount. */
function isOfSwarmd(mount: MountSpec): boolean {
  return isSocketMount(mount) || mount.Source?.startsWith('/run/swarmd/') === true
}

function pathOf({ Type, VolumeOptions }: MountSpec, expandedSource: string): string {
  const { Name, Options: { device = '' } = {} } = VolumeOptions?.DriverConfig ?? {}
  const isDevice = (Name || 'local') === 'local' && !device.includes('{{')
  return posix.normalize(Type === 'bind' ? expandedSource : isDevice ? device : '').replace(/(?<=[^/])\/$/, '')
}

/** Whether other nodes may reach the same files. A file system that does not answer is most likely a share. */
export function mayBeRemote(state: BindSourceState | undefined): boolean {
  return state === 'network' || state === 'unknown'
}
