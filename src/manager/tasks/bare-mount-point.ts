// Keeps data from being put into the mount point of a missing disk, which would hide that data when it is mounted again.

import { isWithin } from '../../api/mounts/bind-sources.ts'
import { isFolder, pathOfFolder } from '../../api/mounts/stored-folders.ts'
import type { Node } from '../../api/objects.ts'
import { shellText } from '../../lib/text/shell-text.ts'

/** Why the node must not get data at this path, as a phrase after its name; empty if it may, and for a volume. */
export function bareMountText(node: Node | undefined, name: string): string {
  if (!node || !isFolder(name)) return ''
  const { BareMountPoints = [], MissingDisks = [], Hostname } = node.description
  const point = BareMountPoints.find((one) => isWithin(pathOfFolder(name), one))
  if (point === undefined) return ''
  const folder = MissingDisks.find((path) => isWithin(path, point)) ?? MissingDisks[0]
  const giveUp = shellText(['swarmctl', 'volume', 'rm', '--force', `${Hostname || node.id}/${folder}`])
  return `lacks the disk at ${point}, which would hide these files: mount it first, or give up its data with \`${giveUp}\``
}
