// What goes along when the operator has copied a folder by hand: the same folders and readers as in a move. The replicas' volumes follow
// later, when a task waits for them (gathering.ts).

import { EMPTY_FOLDER, isWithin } from '../../../api/mounts/bind-sources.ts'
import { pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Task, Volume } from '../../../api/objects.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { nodeInfoOf } from '../../placement/cluster-map.ts'
import { filtersOfSlot, passes } from '../../placement/filters.ts'
import type { StoreView } from '../../store/types.ts'
import { bareMountText } from '../../tasks/bare-mount-point.ts'
import { folderMark, followsBindData, lacksContents } from '../../tasks/bind-data.ts'
import { folderClaims, hadContents, markOf } from '../../tasks/folder-ties.ts'
import { isDown, isLive } from '../../tasks/slots.ts'
import { neededVolumes } from '../claims/needed-volumes.ts'
import { nodeReference, volumeReference } from '../records/volume-texts.ts'
import type { VolumeGroup } from '../records/volume-users.ts'
import { MAX_ASKED } from './moves.ts'
import { foldersOf, movingFolders, outermostFolders, readersAbove, tasksOnGroup } from './moving-folders.ts'

/** The named folder first, then the other claimed folders that cannot stay behind. A lost one comes from its backup instead. */
export function chosenFolders(view: StoreView, named: Volume, toNodeId: string): VolumeGroup {
  const others = foldersOf(movingFolders(view, named, toNodeId))
  return [
    named,
    ...others.filter(({ id, slots, restore }) => id !== named.id && slots.length > 0 && !restore?.isForLoss),
  ]
}

/** Why the node has no copy of the folders; empty if it may have one. */
export function copyObstacle(view: StoreView, [named, ...others]: VolumeGroup, node: Node): string {
  if (node.status.state !== 'ready') return 'that node does not answer'
  const lack = diskLack(node, named) || contentsLack(node, named)
  if (lack) return lack
  const outermost = outermostFolders([named, ...others])
  // A parent has contents as soon as the named folder is in it, so only the operator can tell that all of it was copied.
  const parent = outermost.find((one) => one !== named && isWithin(pathOf(named), pathOf(one)))
  if (parent) {
    const use = shellText(['swarmctl', 'volume', 'use', `${nodeReference(view, node.id)}/${pathOf(parent)}`])
    return `it is a part of ${volumeReference(view, parent)}: copy all of that, and run \`${use}\``
  }
  const lacks = others.flatMap((one) => {
    const hasData = hadContents(one) && markOf(view, one) !== EMPTY_FOLDER
    const isOther = outermost.includes(one) && differs(view, one, node)
    const why = diskLack(node, one) || (hasData && (contentsLack(node, one) || (isOther && OTHER_FILES)))
    const giveUp = shellText(['swarmctl', 'volume', 'rm', '--force', volumeReference(view, one)])
    return why ? `${pathOf(one)} must go with it, but ${why}, or go on without it by \`${giveUp}\`` : []
  })
  return lacks.join('; ')
}

/** The running tasks that bind the old folders: those whose successors will go to the copy, and the others. */
export function tasksLeftBehind(
  view: StoreView,
  folders: VolumeGroup,
  node: Node,
): { readonly following: readonly Task[]; readonly staying: readonly Task[] } {
  const above = readersAbove(view, folders, node.id)
  const tasks = [...new Set([...tasksOnGroup(view, folders[0].nodeId, folders), ...above.map(({ task }) => task)])]
  // A reader finds the copy through the service that writes to it (placement/shared-binds.ts).
  const hasWriter = folders.some(({ slots }) => slots.some(({ service }) => view.byName('service', service)))
  const info = nodeInfoOf(node, view)
  const mayFollow = (task: Task): boolean =>
    hasWriter &&
    followsBindData(view, view.get('service', task.serviceId)) &&
    neededVolumes(view, task).length === 0 &&
    folderClaims(view, task).every(({ folder }) => folder.isLog) &&
    !above.some((one) => one.task === task && lacksContents(node, one.parent)) &&
    passes(filtersOfSlot(view, task), info)
  const live = tasks.filter(isLive)
  const following = live.filter(mayFollow).slice(0, MAX_ASKED)
  return { following, staying: live.filter((task) => !following.includes(task)) }
}

const OTHER_FILES = 'it has other files there: copy the data there first'

function diskLack(node: Node, folder: Volume): string {
  if (node.description.MissingDisks?.includes(pathOf(folder))) return 'its disk is missing'
  const bare = bareMountText(node, folder.spec.Name)
  return bare && `that node ${bare}`
}

function contentsLack(node: Node, folder: Volume): string {
  if (node.description.BindSources?.[pathOf(folder)] === 'missing')
    return 'it does not exist: copy the data there first'
  return folderMark(node, pathOf(folder)) === EMPTY_FOLDER ? 'it is empty: copy the data there first' : ''
}

/** Only small folders have a digest. While the old node is down, an older copy may be all that there is. */
function differs(view: StoreView, folder: Volume, node: Node): boolean {
  const home = view.get('node', folder.nodeId)
  const [old, copy] = [home, node].map((one) => one?.description.BindContents?.[pathOf(folder)])
  return !isDown(home) && Boolean(old && copy) && old !== copy
}

function pathOf({ spec }: Volume): string {
  return pathOfFolder(spec.Name)
}
