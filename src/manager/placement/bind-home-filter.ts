// Keeps a replica on the node on whose disk it has written through a bind mount, or on one with the same contents.
// volumes/claims/bind-keeper.ts records that node.

import { asItsReplica } from '../../api/hooks/step-job.ts'
import { bindSources, EMPTY_FOLDER } from '../../api/mounts/bind-sources.ts'
import { dataMounts, type SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Node, Task, Volume } from '../../api/objects.ts'
import { BINDS_LABEL } from '../../api/volumes/labels.ts'
import { countText } from '../../lib/text/count-text.ts'
import type { StoreView } from '../store/types.ts'
import {
  claimedDirectories,
  commonContents,
  lastStarted,
  leftDirectories,
  localPaths,
  taskFollowsBindData,
  writesTo,
  writtenPaths,
} from '../tasks/bind-data.ts'
import { nodeSuitsTask } from '../tasks/constraint.ts'
import { databaseFolder } from '../tasks/database-folder.ts'
import { isDown, isLive, mayRun } from '../tasks/slots.ts'
import type { Filter } from './filter.ts'
import type { NodeInfo } from './node-info.ts'

interface Home {
  readonly node: Node
  readonly path: string
}

export function bindHomeFilter(view: StoreView, given: Task): Filter | undefined {
  const home = homeFor(view, given)
  if (!home) return undefined
  const task = asItsReplica(given)
  const written = bindSources(task).filter(
    ({ path, holdsData }) =>
      holdsData && !['network', 'special'].includes(home.node.description.BindSources?.[path] ?? ''),
  )
  // Some programs write only when they stop, so an empty folder proves nothing while the predecessor runs.
  const mayStillWrite =
    !isDown(home.node) && view.tasksOfSlot(task.serviceId, task.slot).some((one) => one.nodeId && mayRun(one))
  // A one-off command or `pre_start` step must write on its replica's node.
  const mayLeave = !task.standsFor || isDown(home.node)
  const hasSame = (node: Node): boolean =>
    written.every((source) => {
      const contents = commonContents(home.node, node, source)
      return contents !== undefined && !(mayStillWrite && contents === EMPTY_FOLDER)
    })
  const { id, description } = home.node
  const name = description.Hostname || id
  const place = `${task.oneOff ? task.serviceName : 'it'} has written to ${home.path} on node ${name}`
  const waitOfReplica = isDown(home.node) ? ', and waits some minutes for that node' : ''
  const wait = task.oneOff ? closedText(home.node) : waitOfReplica
  return {
    check: ({ node }) => node.id === id || (mayLeave && hasSame(node)),
    what: 'data of a bind mount not available',
    explain: (nodes) => `data of a bind mount not available on ${countText(nodes, 'node')}`,
    reason: () => `${place}${wait}`,
    detail: () => `${place}${wait}; the service's label ${BINDS_LABEL}=anywhere starts without that data`,
    dependsOnTasks: mayStillWrite && written.some(({ path }) => description.BindContents?.[path] === EMPTY_FOLDER),
  }
}

/**
 * The nodes that the task prefers for its data, as predicates. Its own node comes first, because equal contents may be about to change.
 * Otherwise it prefers the nodes where a removed service, probably its predecessor, wrote to the same place.
 */
export function bindHomePreferences(view: StoreView, given: Task): readonly ((info: NodeInfo) => boolean)[] {
  const home = homeFor(view, given)
  const task = asItsReplica(given)
  const ids = home ? [home.node.id] : taskFollowsBindData(view, given) ? nodesOfPredecessors(view, task) : []
  return ids.length > 0 ? [({ node }) => ids.includes(node.id)] : []
}

function nodesOfPredecessors(view: StoreView, task: Task): readonly string[] {
  if (writtenPaths(task).length === 0) return []
  const isOfRemoved = ({ slots, spec }: Volume): boolean =>
    slots.some(({ service, slot }) => slot === task.slot && !view.byName('service', service)) &&
    writesTo(task, spec.Name)
  return view
    .list('volume')
    .filter(isOfRemoved)
    .map(({ nodeId }) => nodeId)
}

function homeFor(view: StoreView, given: Task): Home | undefined {
  if (given.nodeId !== '' || writtenPaths(given).length === 0 || !taskFollowsBindData(view, given)) return undefined
  const task = asItsReplica(given)
  const { serviceId } = task.standsFor ?? task
  return task.oneOff ? homeOfCommand(view, { ...task, serviceId }) : homeOf(view, task, serviceId)
}

/** Why the node takes no task and what to do, as the end of a sentence that names it. */
export function closedText(node: Node): string {
  if (isDown(node)) return ', which is down: start that node'
  const { Availability } = node.spec
  if (Availability !== 'drain' && Availability !== 'pause') return ''
  return `, which is ${Availability === 'drain' ? 'drained' : 'paused'}: make that node active`
}

/** The node to which the task must go; undefined if it has no data, or has to leave it. */
function homeOf(view: StoreView, task: Task, serviceId: string): Home | undefined {
  const isOpen = ({ node }: Home): boolean => admits(view, task, node)
  const isUsable = (home: Home): boolean => isOpen(home) && !isDown(home.node)
  // A folder that a database has left is outdated.
  const left = (): readonly Volume[] => (databaseFolder(view, task) ? [] : leftDirectories(view, task))
  // The keeper may not have recorded a task that has ended right after its start.
  return (
    homesIn(view, claimedDirectories(view, task)).find(isOpen) ??
    homesOfTask(view, task, lastStarted(view, serviceId, task.slot)).find(isUsable) ??
    homesIn(view, left()).find(isUsable)
  )
}

/** Where a one-off command finds the replica's data. It never leaves that data, because it would succeed without doing its work. */
export function homeOfCommand(view: StoreView, replica: SlotSpec): Home | undefined {
  const last = lastStarted(view, replica.serviceId, replica.slot)
  if (last && isLive(last) && !isDown(view.get('node', last.nodeId))) return homesOfTask(view, replica, last)[0]
  return homesIn(view, claimedDirectories(view, replica))[0] ?? homesIn(view, leftDirectories(view, replica))[0]
}

function homesIn(view: StoreView, directories: readonly Volume[]): readonly Home[] {
  return directories.flatMap(({ nodeId, spec }) => {
    const node = view.get('node', nodeId)
    return node ? { node, path: spec.Name } : []
  })
}

function homesOfTask(view: StoreView, slot: SlotSpec, task: Task | undefined): readonly Home[] {
  const node = task && view.get('node', task.nodeId)
  return node ? localPaths(view, task).flatMap((path) => (writesTo(slot, path) ? { node, path } : [])) : []
}

/** A task follows its named volumes if they have moved, because it could otherwise run on no node. */
function admits(view: StoreView, task: Task, node: Node): boolean {
  const names = dataMounts(task).flatMap(({ name, isBind }) => (isBind ? [] : name))
  const hasVolumeElsewhere = view
    .volumesOfSlot(task.serviceName, task.slot)
    .some(({ spec, nodeId }) => nodeId !== node.id && names.includes(spec.Name))
  return node.spec.Availability !== 'drain' && nodeSuitsTask(node, task) && !hasVolumeElsewhere
}
