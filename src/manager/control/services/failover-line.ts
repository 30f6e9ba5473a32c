// States in one line that a service has no failover, because its replicas wait for their folders.

import { hasFeature } from '../../../api/feature-levels.ts'
import { EMPTY_FOLDER } from '../../../api/mounts/bind-sources.ts'
import { type DataFolder, dataFolders } from '../../../api/mounts/data-folders.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { BINDS_LABEL } from '../../../api/volumes/labels.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { isScheduled } from '../../cron/schedule-of.ts'
import type { StoreView } from '../../store/types.ts'
import { folderMark, hasSameFolder, isSharedPath } from '../../tasks/bind-data.ts'
import { nodeSuitsService } from '../../tasks/constraint.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { serviceRole } from '../../tasks/service-role.ts'
import { serviceKind } from '../../tasks/service-settings.ts'

const NAMED_FOLDERS = 3

/** undefined if no folder can tie the service, or if its constraints leave it one node anyway. */
export function failoverLine(view: StoreView, spec: ServiceSpec): string | undefined {
  if (externalHost(spec) || serviceKind(spec) !== 'replicated' || isScheduled(view, spec)) return undefined
  const nodes = view.list('node').filter((node) => nodeSuitsService(node, spec))
  if (nodes.length < Math.min(2, view.list('node').length)) return undefined
  const waits = hasFeature(view.cluster(), 'folderData') || serviceRole(view, spec)?.place !== undefined
  const isEverywhere = (folder: DataFolder): boolean => {
    const mark = nodes.length > 1 ? folderMark(nodes[0]!, folder.path) : ''
    return nodes.every(
      (node) => isSharedPath(node, folder.path) || (mark !== EMPTY_FOLDER && hasSameFolder(node, folder, mark)),
    )
  }
  const folders = dataFolders(slotOf({ id: '', spec }, 1), view.cluster()?.spec.Labels)
  const always = folders.filter(({ ties }) => ties === 'always')
  const others = folders.filter((folder) => waits && folder.ties === 'with-contents' && !isEverywhere(folder))
  if (always.length + others.length === 0) return undefined
  const paths = someOf(
    [...always, ...others].map(({ path }) => path),
    NAMED_FOLDERS,
  )
  const line = `${spec.Name ?? 'the service'} has no failover`
  if (always.length > 0) return printable(`${line}: a replica waits for the node with its ${paths}`)
  return printable(
    `${line} once it has data in ${paths} that no other node has: a replica waits for that node. If the data does not matter, set ${BINDS_LABEL}=anywhere`,
  )
}
