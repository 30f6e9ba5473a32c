// Disk pressure: a file system of a node is nearly full. This file defines what nodes report, and the text for users.

import { bytesText } from '../../lib/text/bytes-text.ts'
import { countText } from '../../lib/text/count-text.ts'

/**
 * A nearly full file system of a node. The node's description contains this report until enough space is free again.
 */
export interface DiskPressure {
  /** a folder on the file system: the data folder of the Docker Engine, or of swarmd */
  readonly Path: string
  /** the free space; approximate, because the node reports it again only after a large change */
  readonly FreeBytes: number
  readonly SizeBytes: number
  /** set only if the file system is short of inodes; approximate like `FreeBytes` */
  readonly FreeInodes?: number
  /** true on a manager with too little space for the Raft log: it refuses requests that make the store grow */
  readonly RefusesWrites?: boolean
  /** what `docker builder prune` can free on this file system; set only if that is a large part of it */
  readonly BuildCacheBytes?: number
}

/** `disk pressure: 1.2 GiB (3 %) left on /var/lib/docker` */
export function pressureText(disk: DiskPressure): string {
  return `disk pressure: ${spaceLeftText(disk)}`
}

/** `1.2 GiB (3 %) left on /var/lib/docker`, or `12 inodes and 30 GiB (75 %) left on /var/lib/docker` */
export function spaceLeftText({ Path, FreeBytes, SizeBytes, FreeInodes }: DiskPressure): string {
  const inodes = FreeInodes === undefined ? '' : `${countText(FreeInodes, 'inode')} and `
  const percent = SizeBytes > 0 ? Math.floor((FreeBytes / SizeBytes) * 100) : 0
  return `${inodes}${bytesText(FreeBytes)} (${percent} %) left on ${Path}`
}
