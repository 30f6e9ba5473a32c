// A slot returns to its data: a task goes only to the node that has the volumes of its slot. If that node cannot take the task, the task
// may share the volume of another replica; otherwise it waits. A slot without data goes anywhere.

import type { Task, Volume } from '../../api/objects.ts'
import type { DataMount } from '../../api/volumes/mounts.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName } from '../volumes/volume-texts.ts'
import { hasLastingSlot, isFilled, settingsOf, stays, trackedMounts, volumeOfSlot } from '../volumes/volume-users.ts'
import { nodeInfoOf } from './cluster-map.ts'
import { type Filter, filtersOfSlot, passes } from './filters.ts'

export interface VolumeFilter extends Filter {
  /** the volumes that tie the task to nodes */
  readonly needed: readonly Volume[]
  /** a node that already has data for a new slot; the task goes there if it fits */
  readonly preferredNodeId: string | undefined
}

/**
 * undefined if the task has no local data.
 * @param others the task's other filters
 */
export function volumeFilter(view: StoreView, task: Task, others: readonly Filter[]): VolumeFilter | undefined {
  const mounts = trackedMounts(view, task)
  if (mounts.length === 0) return undefined
  const closed = new Set(mounts.flatMap(({ name }) => view.volumesNamed(name).flatMap(closedNodes)))
  const ties: { readonly volume: Volume; readonly nodeIds: readonly string[] }[] = []
  let preferredNodeId: string | undefined
  // The orchestrator or the rebalancer has decided about a task that has a node.
  for (const mount of task.nodeId ? [] : mounts) {
    const own = hasLastingSlot(view, task) ? volumeOfSlot(view, task, mount.name) : undefined
    if (!stays(view, task.serviceId, mount, own) || own?.storage === 'shared') continue
    const volume = own ?? firstVolume(view, task, mount)
    if (volume && isInTransit(volume)) ties.push({ volume, nodeIds: [] })
    else if (own) ties.push({ volume: own, nodeIds: nodesFor(view, task, own, others) })
    else preferredNodeId ??= volume?.nodeId
  }
  const broken = (nodeId: string): Volume | undefined => ties.find(({ nodeIds }) => !nodeIds.includes(nodeId))?.volume
  return {
    needed: ties.map(({ volume }) => volume),
    preferredNodeId,
    check: ({ node }) => !closed.has(node.id) && !broken(node.id),
    what: 'volume not available',
    explain: (nodes) => `volume not available on ${nodes} ${nodes === 1 ? 'node' : 'nodes'}`,
    detail: ({ node }) => {
      const volume = broken(node.id)
      if (!volume || isInTransit(volume)) return 'a volume of the task is being moved'
      return `${volume.spec.Name} ${volume.presence === 'missing' ? 'was removed from' : 'is on'} node ${nodeName(view, volume.nodeId)}`
    },
    dependsOnTasks: false,
  }
}

/** All filters of the task. */
export function filtersWithVolumes(view: StoreView, task: Task): readonly Filter[] {
  const others = filtersOfSlot(view, task)
  const own = volumeFilter(view, task, others)
  return own ? [...others, own] : others
}

function isInTransit({ move }: Volume): boolean {
  return move !== undefined && move.phase !== 'copying'
}

/** The nodes on which no task may mount the volume's name, because the data under that name is about to be replaced. */
export function closedNodes(volume: Volume): readonly string[] {
  return [
    ...volume.leftBehind.map(({ nodeId }) => nodeId),
    ...(volume.move ? [volume.move.toNodeId] : []),
    ...(isInTransit(volume) || volume.presence === 'missing' ? [volume.nodeId] : []),
  ]
}

function nodesFor(view: StoreView, task: Task, own: Volume, others: readonly Filter[]): readonly string[] {
  const node = view.get('node', own.nodeId)
  const lasting = others.filter(({ dependsOnTasks }) => !dependsOnTasks)
  // After an election, a node is unknown only for moments.
  const isOpen = node && (node.status.state === 'unknown' || passes(lasting, nodeInfoOf(node, view)))
  const home = own.presence === 'missing' ? [] : [own.nodeId]
  if ((isOpen && home.length > 0) || own.move || settingsOf(view, [own]).copies > 0) return home
  const isReplicas = ({ slots }: Volume): boolean =>
    slots.some(
      ({ service, slot }) => service === task.serviceName && slot !== task.slot && isFilled(view, task.serviceId, slot),
    )
  return view
    .volumesNamed(own.spec.Name)
    .filter(isReplicas)
    .map(({ nodeId }) => nodeId)
}

/** The existing volume that a slot without data should use. Only the first slot gets one, so that replicas spread as ever. */
function firstVolume(view: StoreView, task: Task, mount: DataMount): Volume | undefined {
  const firstSlot = hasLastingSlot(view, task) ? 1 : 0
  if (task.slot !== firstSlot && !mount.isPerSlot) return undefined
  const isOthers = ({ slots }: Volume): boolean => !slots.some(({ service }) => service === task.serviceName)
  return view
    .volumesNamed(mount.name)
    .filter((volume) => volume.storage !== 'shared' && volume.presence !== 'missing' && isOthers(volume))
    .sort((a, b) => b.slots.length - a.slots.length || b.sizeBytes - a.sizeBytes)[0]
}
