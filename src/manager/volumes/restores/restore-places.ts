// Chooses the node that gets a restored volume. A volume that has its data stays where it is. A lost one goes to a node on which its tasks
// can run, together with the other volumes that they need. Pure.

import { REPOSITORY_ID } from '../../../api/backups/records.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Task, Volume } from '../../../api/objects.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { rankNodes } from '../../scheduler/rank-nodes.ts'
import type { StoreView } from '../../store/types.ts'
import { isOfGlobalService } from '../../tasks/service-settings.ts'
import { isDown, isLive } from '../../tasks/slots.ts'
import { neededVolumes } from '../claims/needed-volumes.ts'
import { bySeniority } from '../claims/seniority.ts'
import { movingGroup, suitsAll } from '../moves/moving-group.ts'
import { arrivingTasks, receiverObstacle, tasksObstacle } from '../moves/targets.ts'
import { nodeName } from '../records/volume-texts.ts'
import {
  closedNodes,
  groupOf,
  isInService,
  isLost,
  mountedNames,
  tasksMounting,
  type VolumeGroup,
} from '../records/volume-users.ts'
import { outerFolder, pathObstacle } from './folder-targets.ts'
import { isRestoring, type Restoring } from './restores.ts'

const MAX_REFUSALS = 3
/** One transaction places all volumes of a group. */
const MAX_PLACED = 100

export type RestorePlace =
  | { readonly kind: 'node'; readonly nodeId: string; readonly volumes: readonly Restoring[] }
  | { readonly kind: 'none'; readonly reason: string }

/** Why the node cannot download snapshots; empty if it can. */
export function downloadObstacle(view: StoreView, nodeId: string): string {
  return (
    receiverObstacle(view, nodeId) ||
    (view.get('node', nodeId)?.description.ResticProblem ?? 'it has not reported on restic yet')
  )
}

/** Whether the volume has a restore that no node has taken yet. */
export function isUnplaced(volume: Volume): volume is Restoring {
  return volume.restore?.toNodeId === ''
}

/** Whether a replica or a global service would use the volume now. */
function isNeeded(view: StoreView, { slots, guest }: Volume): boolean {
  if (slots.length > 0) return slots.some((claim) => isInService(view, claim))
  return guest !== undefined && view.byName('service', guest.service) !== undefined
}

/** The order in which volumes get a node. If the nodes are too few, the replicas that a smaller service keeps have their data. */
export function byUrgency(view: StoreView): (a: Volume, b: Volume) => number {
  const byClaims = (a: Volume, b: Volume): number => {
    const [one, other] = [a, b].map(({ slots }) => slots.toSorted(bySeniority)[0])
    return one && other ? bySeniority(one, other) : Number(!one) - Number(!other)
  }
  const hasHome = (volume: Volume): number => Number(namesakeNodes(view, volume).length > 0)
  // The machine may still have the folder, and those files are not another replica's.
  const isFolderAtHome = (volume: Volume): number => (isFolder(volume.spec.Name) ? hasHome(volume) : 0)
  return (a, b) =>
    Number(isNeeded(view, b)) - Number(isNeeded(view, a)) ||
    isFolderAtHome(b) - isFolderAtHome(a) ||
    byClaims(a, b) ||
    hasHome(b) - hasHome(a) ||
    compareText(a.id, b.id)
}

/** After `backup recover`, for a folder or the volume of a global service: the nodes with the host name of its former node. */
function namesakeNodes(view: StoreView, { guest, spec, nodeId }: Volume): readonly Node[] {
  const hostname =
    (guest || isFolder(spec.Name)) && view.get('repository', REPOSITORY_ID)?.recovery?.hostnames?.[nodeId]
  return hostname ? view.nodesNamed(hostname) : []
}

/** Whether the restore's node is no longer the right one. */
export function isMisplaced(view: StoreView, volume: Restoring): boolean {
  const { nodeId, restore, spec, move } = volume
  const { toNodeId } = restore
  if (isDown(view.get('node', toNodeId))) return true
  if (toNodeId === nodeId) return false
  // If the volume's node returns while its tasks are being stopped, the download elsewhere is worth keeping.
  return (!move && !isLost(view, volume)) || view.volumeAt(toNodeId, spec.Name) !== undefined
}

/** @param volume its restore has no node yet */
export function placeRestore(view: StoreView, volume: Restoring): RestorePlace {
  if (!isLost(view, volume)) return { kind: 'node', nodeId: volume.nodeId, volumes: [volume] }
  const moving = movingGroup(view, withNestedFolders(view, volume))
  const others = moving.volumes
    .filter(isRestoring)
    .filter((other) => other.id !== volume.id && other.restore.toNodeId === '' && isLost(view, other))
  const volumes = [volume, ...others].slice(0, MAX_PLACED)
  const pending = view.list('volume').filter(isRestoring)
  const options = rankedNodes(view, volume, moving.tasks, pending).map(({ id }) => ({
    id,
    obstacle: obstacleOn(view, volumes, id, pending),
  }))
  const able = options.filter(({ obstacle }) => !obstacle)
  // If each companion has a node, but they have none in common, no node that joins is awaited. The writers then must not wait for the others.
  const isApart = (): boolean =>
    moving.tasks.every((task) => options.some(({ id }) => suitsAll(view, [task], id, pending)))
  const best = able.find(({ id }) => suitsAll(view, moving.tasks, id, pending)) ?? (isApart() ? able[0] : undefined)
  if (best) return { kind: 'node', nodeId: best.id, volumes }
  const services = [...new Set(moving.tasks.map(({ serviceName }) => serviceName))].sort(compareText).join(', ')
  const refusals = options
    .slice(0, MAX_REFUSALS)
    .map(({ id, obstacle }) => `${nodeName(view, id)}: ${obstacle || `not all of ${services} can run there`}`)
  return { kind: 'none', reason: refusals.sort(compareText).join('; ') }
}

/** Services that have shared files through a folder and its subfolder do so again. */
function withNestedFolders(view: StoreView, volume: Restoring): VolumeGroup {
  const waiting = view.volumesOfNode(volume.nodeId).filter(isUnplaced)
  const found = new Set(groupOf(view, volume))
  for (const one of found) {
    const nested = waiting.filter((other) => outerFolder(one, [other]) ?? outerFolder<Volume>(other, [one]))
    for (const other of nested.flatMap((folder) => groupOf(view, folder))) found.add(other)
  }
  return [...found] as [Volume, ...Volume[]]
}

/** All nodes, the best first. */
function rankedNodes(
  view: StoreView,
  volume: Restoring,
  tasks: readonly Task[],
  pending: readonly Restoring[],
): readonly Node[] {
  const { nodeId, restore, problem } = volume
  const preferred = [nodeId, restore.preferredNodeId, ...namesakeNodes(view, volume).map(({ id }) => id)]
  const homes = new Set(
    tasks
      .flatMap((task) => neededVolumes(view, task).flat())
      .map((other) => other.restore?.toNodeId || (isLost(view, other) ? '' : other.nodeId)),
  )
  const node = (id: string): Node | undefined => view.get('node', id)
  return rankNodes(view, {
    task: tasks[0],
    coming: arrivingTasks(view, [volume]),
    first: [
      (id) => Number(isDown(node(id))),
      (id) => Number(problem?.action === 'restore' && problem.nodeId === id),
      (id) => Number(!homes.has(id)),
      (id) => Number(!preferred.includes(id)),
      (id) => Number((node(id)?.spec.Availability ?? 'active') !== 'active'),
    ],
    amongEquals: [
      (id) => view.volumesOfNode(id).length + pending.filter((other) => other.restore.toNodeId === id).length,
    ],
  })
}

/** @param pending all volumes that are being restored; the tasks of those that come to the node need room there too */
function obstacleOn(
  view: StoreView,
  volumes: readonly Restoring[],
  nodeId: string,
  pending: readonly Restoring[],
): string {
  const obstacle = downloadObstacle(view, nodeId) || volumes.map((one) => nameObstacle(view, one, nodeId)).find(Boolean)
  const coming = pending.filter((other) => other.restore.toNodeId === nodeId && other.nodeId !== nodeId)
  return obstacle || tasksObstacle(view, [...coming, ...volumes], view.get('node', nodeId)!)
}

/** A restore replaces only its own volume, so another node must have nothing under the name. */
function nameObstacle(view: StoreView, volume: Restoring, nodeId: string): string {
  const { id, spec, leftBehind, guest, slots } = volume
  const ofFolder = pathObstacle(view.get('node', nodeId), spec.Name, volume.restore)
  if (ofFolder) return ofFolder
  const others = view.volumesNamed(spec.Name).filter((other) => other.id !== id)
  if (
    leftBehind.some((left) => left.nodeId === nodeId) ||
    others.some((other) => closedNodes(other).includes(nodeId) && other.nodeId !== nodeId)
  )
    return `its volume ${spec.Name} is being replaced or renamed`
  if (nodeId === volume.nodeId) return ''
  if (view.volumeAt(nodeId, spec.Name) || tasksMounting(view, nodeId, [spec.Name], 'writing').length > 0)
    return `it has another volume ${spec.Name}`
  if (!isNeeded(view, volume) && others.some((other) => isUnplaced(other) && isNeeded(view, other)))
    return `a volume ${spec.Name} that a task needs comes first`
  const service = guest && slots.length === 0 ? view.byName('service', guest.service) : undefined
  if (!service) return ''
  if (view.get('node', volume.nodeId))
    return `the volume of a global service stays on node ${nodeName(view, volume.nodeId)}`
  const waits = (task: Task): boolean =>
    isLive(task) && isOfGlobalService(view, task) && mountedNames(task).some(({ name }) => name === spec.Name)
  return view.tasksOfNode(nodeId).some(waits) ? '' : `no task of ${guest?.service} needs it there`
}
