// Keeps every task of a project on the node with Compose's folder. Claims alone tie only the replicas that have written there: a reader or
// a new replica would get an empty folder on another node, because the engine creates a missing one.

import { asItsReplica } from '../../api/hooks/step-job.ts'
import { isWithin, overlaps } from '../../api/mounts/bind-sources.ts'
import { writtenFolders } from '../../api/mounts/data-folders.ts'
import type { Node, Task, Volume } from '../../api/objects.ts'
import type { ComposeFolder } from '../../api/rbac/moved-in.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { isClaimOf } from '../../api/volumes/record.ts'
import { countText } from '../../lib/text/count-text.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { StoreView } from '../store/types.ts'
import { lacksContents } from '../tasks/bind-data.ts'
import { foldersOfStack, heldComposeFolders } from '../tasks/compose-folders.ts'
import { nodeSuitsService } from '../tasks/constraint.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { isDown, isLive } from '../tasks/slots.ts'
import { closedText } from './closed-text.ts'
import type { Filter } from './filter.ts'

interface Place {
  readonly path: string
  readonly nodeIds: readonly string[]
  readonly record?: Volume
}

export function composeFolderFilter(view: StoreView, given: Task): Filter | undefined {
  const task = asItsReplica(given)
  const folders = heldComposeFolders(view, task)
  if (folders.length === 0) return undefined
  const logs = writtenFolders(task).filter(({ isLog }) => isLog)
  const places = folders
    .filter(({ Path }) => !logs.some(({ path }) => path === Path))
    .flatMap((folder) => placeOf(view, task, folder) ?? [])
  if (places.length === 0) return undefined
  const unmetOn = ({ id }: Node): Place | undefined => places.find(({ nodeIds }) => !nodeIds.includes(id))
  return {
    check: ({ node }) => !unmetOn(node),
    what: 'folder of the project not available',
    explain: (nodes) => `folder of the project not available on ${countText(nodes, 'node')}`,
    reason: ({ node }) => placeText(view, unmetOn(node) ?? places[0]!),
    dependsOnTasks: true,
  }
}

/** undefined if the user has given the data up, and no node can take the project. */
function placeOf(view: StoreView, task: Task, folder: ComposeFolder): Place | undefined {
  const { Path: path, NodeID } = folder
  const stack = task.serviceLabels[STACK_LABEL] ?? ''
  const claimed = recordsAround(view, stack, path).filter(({ retiredNode }) => !retiredNode)
  const own = claimed.filter(({ slots }) => slots.some(({ service }) => service === task.serviceName))
  const records = own.length > 0 ? own : claimed
  const homeIds = records.length > 0 ? records.map(({ nodeId }) => nodeId) : [NodeID]
  const sharing = view
    .list('node')
    .flatMap(({ id, description }) => (description.BindSources?.[path] === 'network' ? id : []))
  if (homeIds.some((id) => sharing.includes(id))) return { path, nodeIds: sharing }
  if (records[0]) return { path, nodeIds: homeIds, record: records[0] }
  const home = newHome(view, stack, folder)
  return home && { path, nodeIds: [home.id] }
}

/** Without a claim, all tasks must still come to one answer, also if the scheduler places them at once. */
function newHome(view: StoreView, stack: string, { Path, NodeID }: ComposeFolder): Node | undefined {
  const users = view
    .servicesOfStack(stack)
    .filter((service) => heldComposeFolders(view, slotOf(service, 1)).some((one) => overlaps(one.Path, Path)))
  const usedIds = users
    .flatMap(({ id }) => view.tasksOfService(id))
    .flatMap((task) => (isLive(task) ? task.nodeId : []))
  const tests: readonly ((node: Node) => boolean)[] = [
    ({ id }) => usedIds.includes(id),
    (node) => !lacksContents(node, Path) && (node.description.BindSources?.[Path] !== undefined || node.id === NodeID),
    (node) => users.every(({ spec }) => nodeSuitsService(node, spec)),
    ({ spec }) => spec.Availability !== 'pause',
    ({ id }) => id === NodeID,
  ]
  const open = view.list('node').filter((node) => !isDown(node) && node.spec.Availability !== 'drain')
  return tests.reduce((nodes, test) => (nodes.some(test) ? nodes.filter(test) : nodes), open)[0]
}

/** The records that the stack claims of the folder or, without any, of the nearest one around it. */
function recordsAround(view: StoreView, stack: string, path: string): readonly Volume[] {
  const paths = foldersOfStack(view, stack).map(({ Path }) => Path)
  const around = paths.filter((one) => isWithin(path, one)).sort((a, b) => b.length - a.length)
  const claimedAt = (one: string): readonly Volume[] =>
    view.volumesNamed(one).filter(({ slots }) => slots.some((claim) => isClaimOf(stack, claim)))
  return around.map(claimedAt).find((records) => records.length > 0) ?? []
}

function placeText(view: StoreView, { path, nodeIds: [id = ''], record }: Place): string {
  const node = view.get('node', id)
  const name = node?.description.Hostname || id
  const closed = node ? closedText(node) : ''
  const fact = `${path} is on ${node ? `node ${name}${closed}` : 'a node that was removed'}`
  if (!record) return fact
  const command = (...words: readonly string[]): string => `\`${shellText(['swarmctl', 'volume', ...words])}\``
  if (node && !isDown(node)) return `${fact}; ${command('move', `${name}/${record.spec.Name}`, 'NODE')} moves it`
  return `${fact}; ${command('rm', '--force', record.id)} starts without the data`
}
