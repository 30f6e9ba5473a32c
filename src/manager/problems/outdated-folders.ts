// Folders from Compose that get no more writes, because their data is in a volume. The host's backups would save them without an error.

import type { ProblemJson } from '../../api/observe/problems.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { command, ofService } from './problem.ts'

export function outdatedFolderProblems(view: StoreView): readonly ProblemJson[] {
  const whole = wholeView(view)
  const folders = whole.list('stack').flatMap(({ movedIn }) => movedIn?.Folders ?? [])
  return folders.flatMap(({ Name, Path, Volume = '', IsInVolume, Leftover, CarriedAt = '' }) => {
    const [service] = view.servicesMounting(Volume)
    if (!IsInVolume || !Leftover || !service || !whole.get('node', Leftover.NodeID)) return []
    const dismiss = command('volume', 'dismiss', Volume)
    const way = Leftover.IsDue
      ? `\`${command('up')}\` renames it`
      : `To carry the data back, set \`${Name}: folder\` in x-swarmctl.mounts of the Compose file, and run \`${command('up')}\``
    const problem = ofService(view, service, {
      Kind: 'volume',
      Severity: 'warning',
      Summary: `${Path} on node ${nodeName(whole, Leftover.NodeID)} is outdated`,
      Cause: `${service.spec.Name} has its data in the volume ${Volume}, so a backup or script that reads ${Name} gets old data`,
      Advice: `${way}. If nothing reads it, \`${dismiss}\` dismisses this, and deletes no file.`,
      Command: dismiss,
      Since: CarriedAt,
    })
    return { ...problem, Key: `volume/${Volume}/outdated-folder` }
  })
}
