// Keeps a replica with changed project files off the nodes of 0.9.0, which would give it the project's versions.

import { LEVELS } from '../../api/feature-levels.ts'
import { hasWrittenVolume } from '../../api/mounts/written-volume.ts'
import type { Task } from '../../api/objects.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { SharedFilter } from './filter.ts'

const WHAT = 'swarmd too old for written files'

export function writtenFilesFilter({ spec }: Task): SharedFilter | undefined {
  if (!hasWrittenVolume(spec.ContainerSpec)) return undefined
  return {
    check: ({ node }) => (node.olderLevel ?? Infinity) >= LEVELS.writtenFiles,
    asks: WHAT,
    what: WHAT,
    explain: (nodes) => `${WHAT} on ${countText(nodes, 'node')}`,
    dependsOnTasks: false,
  }
}
