// A task whose volumes are on different nodes can run nowhere. This decides which of them move to the node of the others, or why none can.

import type { Task, Volume } from '../../../api/objects.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { nodeInfoOf } from '../../placement/cluster-map.ts'
import { filtersOfSlot, refusalOf } from '../../placement/filters.ts'
import { rankNodes } from '../../scheduler/rank-nodes.ts'
import type { StoreView } from '../../store/types.ts'
import { isLive, isRunning } from '../../tasks/slots.ts'
import { type Choice, neededVolumes } from '../claims/needed-volumes.ts'
import { nodesInDoubt } from '../records/history.ts'
import { isContested } from '../records/lines.ts'
import { nodeName, volumeReference } from '../records/volume-texts.ts'
import { admits, groupOf, isLost, namesOf, type VolumeGroup } from '../records/volume-users.ts'
import { type MovingGroup, movingGroup, suitsAll, tasksNeeding } from './moving-group.ts'
import { moveObstacle, unpinnedWriterObstacle } from './targets.ts'

/** The most nodes whose refusals the message of a waiting task lists. */
const MAX_REFUSALS = 3

export interface Gathering {
  readonly volumes: VolumeGroup
  readonly toNodeId: string
}

interface Option {
  readonly toNodeId: string
  readonly moving: readonly MovingGroup[]
  /** why the volumes cannot come together on this node; empty if they can */
  readonly obstacle: string
}

/** The next move for a task that waits for one of these volumes and for a volume on another node; undefined if there is none. */
export function nextGathering(view: StoreView, group: VolumeGroup): Gathering | undefined {
  for (const task of group.flatMap((volume) => waitingFor(view, volume))) {
    const option = optionsFor(view, task).find(({ obstacle }) => !obstacle)
    const volumes = option?.moving[0]?.volumes
    if (option && volumes?.every(({ presence }) => presence === 'present'))
      return { volumes, toNodeId: option.toNodeId }
  }
  return undefined
}

/** Whether the task's volumes are on different nodes, and some can move to the others now. */
export function canGather(view: StoreView, task: Task): boolean {
  return optionsFor(view, task).some(({ obstacle }) => !obstacle)
}

/** Tells the user why the task waits, if its volumes are on different nodes and cannot come together; otherwise undefined. */
export function apartText(view: StoreView, task: Task): string | undefined {
  const options = optionsFor(view, task)
  if (options.length === 0 || options.some(({ obstacle }) => !obstacle)) return undefined
  const volumes = neededVolumes(view, task).map(([volume]) => volumeReference(view, volume))
  const refusals = options.slice(0, MAX_REFUSALS).map(({ obstacle }) => obstacle)
  return `waiting for volumes on different nodes (${volumes.join(', ')}): ${refusals.join('; ')}; remove one of these causes, or bring the volumes to one node with \`swarmctl volume move VOLUME NODE\``
}

export function waitsForVolume(task: Task): boolean {
  return isLive(task) && !task.nodeId && task.status.state === 'pending' && task.status.wait?.For === 'volume'
}

function waitingFor(view: StoreView, volume: Volume): readonly Task[] {
  // A volume is reconciled often, and `tasksNeeding` is too expensive for that. A name with a template is found by its claims.
  const claiming = volume.slots.flatMap(({ service }) => view.byName('service', service) ?? [])
  const services = new Set([...view.servicesMounting(volume.spec.Name), ...claiming])
  const isAwaited = [...services].some(({ id }) => view.tasksOfService(id).some(waitsForVolume))
  return isAwaited ? tasksNeeding(view, volume).filter(waitsForVolume) : []
}

/**
 * One option for each node that has some of the task's volumes: first those that restart no task, then those with the fewest bytes to move.
 * Empty if a node has them all, and while one of them is moving, lost or in doubt: the task then waits for that first.
 */
function optionsFor(view: StoreView, task: Task): readonly Option[] {
  const choices = neededVolumes(view, task)
  const nodeIds = [...new Set(choices.flat().map(({ nodeId }) => nodeId))]
  const lackedBy = (nodeId: string): readonly Choice[] =>
    choices.filter((choice) => !choice.some((volume) => volume.nodeId === nodeId))
  const isUnsettled = (volume: Volume): boolean =>
    volume.move !== undefined ||
    isLost(view, volume) ||
    isContested(view, volume) ||
    nodesInDoubt(view, volume).length > 0
  if (nodeIds.some((nodeId) => lackedBy(nodeId).length === 0) || choices.flat().some(isUnsettled)) return []
  const restarts = ({ moving }: Option): number => Number(moving.some(({ tasks }) => tasks.some(isRunning)))
  const bytes = ({ moving }: Option): number =>
    moving.flatMap(({ volumes }) => volumes).reduce((sum, { sizeBytes }) => sum + Math.max(1, sizeBytes), 0)
  const options = nodeIds.map((toNodeId): Option => {
    const moving: MovingGroup[] = []
    for (const [volume] of lackedBy(toNodeId))
      if (!moving.some(({ volumes }) => volumes.includes(volume))) moving.push(movingGroup(view, groupOf(view, volume)))
    return { toNodeId, moving, obstacle: obstacleOn(view, task, moving, toNodeId) }
  })
  const optionOf = (id: string): Option => options.find(({ toNodeId }) => toNodeId === id)!
  const first = [(id: string) => restarts(optionOf(id)), (id: string) => bytes(optionOf(id))]
  return rankNodes(view, { task, first, among: nodeIds }).map(({ id }) => optionOf(id))
}

function obstacleOn(view: StoreView, task: Task, moving: readonly MovingGroup[], nodeId: string): string {
  const name = nodeName(view, nodeId)
  const refusal = refusalOf(filtersOfSlot(view, task), nodeInfoOf(view.get('node', nodeId)!, view))
  if (refusal)
    return `the task cannot run on node ${name}: ${refusal.reason}${refusal.detail && ` (${refusal.detail})`}`
  for (const { volumes } of moving) {
    // A move sets other data of the same name aside. Only a user may decide that the task should not have that data.
    const other = namesOf(volumes).find((one) => (view.volumeAt(nodeId, one)?.sizeBytes ?? 0) !== 0)
    const obstacle =
      moveObstacle(view, volumes, nodeId) ||
      unpinnedWriterObstacle(view, volumes) ||
      (other && `node ${name} has other data under the name ${other}`)
    if (obstacle) return `${volumes[0].spec.Name} cannot move: ${obstacle}`
  }
  // A companion whose constraints keep it from all of the task's volumes runs without them, wherever they come together.
  const needed = neededVolumes(view, task).flat()
  const follows = (other: Task): boolean =>
    neededVolumes(view, other).length > 0 || needed.some((volume) => admits(view, other, volume))
  const tasks = [task, ...moving.flatMap((one) => one.tasks).filter(follows)]
  const services = [...new Set(tasks.map(({ serviceName }) => serviceName))].sort(compareText)
  return suitsAll(view, tasks, nodeId)
    ? ''
    : `node ${name} does not meet the constraints and reservations of all of ${services.join(', ')}`
}
