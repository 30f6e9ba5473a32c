// Names the device of a folder, if no other machine can have that folder too. Nodes in containers of one machine get the same name.

import { readFile, stat, statfs } from 'node:fs/promises'

/** The magic numbers (statfs(2)) of ext2 to ext4, XFS, Btrfs, ZFS and F2FS. Only one kernel at a time can mount these. */
const OF_ONE_KERNEL: readonly bigint[] = [0xef53n, 0x58465342n, 0x9123683en, 0x2fc12fc1n, 0xf2f52010n]
/** DRBD mirrors each write, so the node that mounts the device next has the same folder. */
const DRBD_MAJOR = 147n

/** undefined if the folder may be shared. */
export async function exclusiveDeviceOf(path: string): Promise<string | undefined> {
  const [{ type }, { dev }] = [await statfs(path, { bigint: true }), await stat(path, { bigint: true })]
  if (!OF_ONE_KERNEL.includes(BigInt.asUintN(32, type)) || ((dev >> 8n) & 0xfffn) === DRBD_MAJOR) return undefined
  const bootId = await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => '')
  return `${bootId.trim()}-${dev}`
}
