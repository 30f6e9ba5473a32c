// Gives a mount an identity that lasts through a boot. Device names and numbers do not, and neither does the `f_fsid` of XFS.

import type { Mount } from '../../lib/files/mount-table.ts'
import { isNetworkType } from '../docker/bind-probe.ts'
import type { FileSystem } from './disk-access.ts'

const IN_MEMORY = /^(tmpfs|ramfs|devtmpfs|rootfs|hugetlbfs)$/
const MEMORY_DEVICE = /^\/dev\/z?ram\d/

/** Whether the mount has a block device, from which its UUID can be read. */
export function hasDevice({ source }: Mount): boolean {
  return source.startsWith('/dev/')
}

/** @param uuid empty if the file system has none, or if it cannot be read */
export function fileSystemOf(mount: Mount, uuid: string): FileSystem {
  const { type, source, root, point } = mount
  // The source of a dataset or a share is its name. Other sources, such as `overlay`, tell nothing without their place.
  const which = uuid ? [uuid] : [hasDevice(mount) ? '' : source, point]
  const isVolatile = IN_MEMORY.test(type) || MEMORY_DEVICE.test(source)
  return {
    id: JSON.stringify([type, root, ...which]),
    name: `${source}${root === '/' ? '' : `[${root}]`} (${type}${uuid && `, UUID=${uuid}`}) at ${point}`,
    point,
    kind: isVolatile ? 'volatile' : isNetworkType(type) ? 'network' : 'local',
  }
}
