// Keeps every task of a project on the node with Compose's folder. Claims alone tie only the replicas that have written there: a reader or
// a new replica would get an empty folder on another node, because the engine creates a missing one.

import { asItsReplica } from '../../api/hooks/step-job.ts'
import { isWithin } from '../../api/mounts/bind-sources.ts'
import { writtenFolders } from '../../api/mounts/data-folders.ts'
import type { Node, Task, Volume } from '../../api/objects.ts'
import type { ComposeFolder } from '../../api/rbac/moved-in.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { countText } from '../../lib/text/count-text.ts'
import { isClaimOf } from '../rbac/rules/volume-owner.ts'
import type { StoreView } from '../store/types.ts'
import { lacksContents } from '../tasks/bind-data.ts'
import { heldComposeFolders } from '../tasks/compose-folders.ts'
import { isDown } from '../tasks/slots.ts'
import { closedText } from './closed-text.ts'
import type { Filter } from './filter.ts'

interface Place {
  readonly path: string
  readonly nodeIds: readonly string[]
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

/** undefined if no node has the data any more, because the user has given it up. */
function placeOf(view: StoreView, task: Task, { Path: path, NodeID }: ComposeFolder): Place | undefined {
  const stack = task.serviceLabels[STACK_LABEL] ?? ''
  const nodes = view.list('node')
  const stateOn = ({ description }: Node): string | undefined => description.BindSources?.[path]
  const claimed = recordsAround(view, stack, path).filter(({ retiredNode }) => !retiredNode)
  const own = claimed.filter(({ slots }) => slots.some(({ service }) => service === task.serviceName))
  const homeIds = claimed.length > 0 ? (own.length > 0 ? own : claimed).map(({ nodeId }) => nodeId) : [NodeID]
  const homes = nodes.filter(({ id }) => homeIds.includes(id))
  const place = (all: readonly Node[]): Place | undefined =>
    all.length > 0 ? { path, nodeIds: all.map(({ id }) => id) } : undefined
  if (homes.some((node) => stateOn(node) === 'network'))
    return place(nodes.filter((node) => stateOn(node) === 'network'))
  if (claimed.length > 0) return { path, nodeIds: homeIds }
  const open = nodes.filter((node) => !isDown(node) && node.spec.Availability !== 'drain')
  const mayHaveFiles = (node: Node): boolean =>
    !lacksContents(node, path) && (stateOn(node) !== undefined || node.id === NodeID)
  const [first, filled] = [open.filter(({ id }) => id === NodeID), open.filter(mayHaveFiles)]
  return place(first.filter(mayHaveFiles)) ?? place(filled) ?? place(first)
}

/** The records that the stack claims of the folder or, without any, of the nearest one around it. */
function recordsAround(view: StoreView, stack: string, path: string): readonly Volume[] {
  const paths = (view.byName('stack', stack)?.movedIn?.Folders ?? []).map(({ Path }) => Path)
  const around = paths.filter((one) => isWithin(path, one)).sort((a, b) => b.length - a.length)
  const claimedAt = (one: string): readonly Volume[] =>
    view.volumesNamed(one).filter(({ slots }) => slots.some((claim) => isClaimOf(stack, claim)))
  return around.map(claimedAt).find((records) => records.length > 0) ?? []
}

function placeText(view: StoreView, { path, nodeIds: [id = ''] }: Place): string {
  const node = view.get('node', id)
  return `${path} is on ${node ? `node ${node.description.Hostname || id}${closedText(node)}` : 'a node that was removed'}`
}
