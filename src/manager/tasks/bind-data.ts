// What the nodes have reported about the sources of bind mounts, and which of them a slot has claimed or left.

import { type BindSource, bindSources, EMPTY_FOLDER, overlaps } from '../../api/mounts/bind-sources.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Node, Service, Task, Volume } from '../../api/objects.ts'
import type { Labels } from '../../api/spec.ts'
import { labelledToStay } from '../../api/volumes/labels.ts'
import type { StoreView } from '../store/types.ts'
import { serviceKind } from './service-settings.ts'
import { newest } from './slots.ts'

/** Whether the service has replicas, and no label `io.swarmctl.binds` applies to it. */
export function followsBindData(view: StoreView, service: Service | undefined): service is Service {
  if (!service || serviceKind(service.spec) !== 'replicated' || service.schedule) return false
  return hasDefaultBindRules(view, service.spec.Labels)
}

export function hasDefaultBindRules(view: StoreView, labels: Labels | undefined): boolean {
  return labelledToStay(true, {}, labels, view.cluster()?.spec.Labels) === undefined
}

export function writtenPaths(slot: SlotSpec): readonly string[] {
  // A placement asks this many times, and `bindSources` expands the templates of plain volumes too.
  const mayBind = slot.spec.ContainerSpec?.Mounts?.some((one) => one.Type === 'bind' || one.VolumeOptions?.DriverConfig)
  if (!mayBind) return []
  return [...new Set(bindSources(slot).flatMap(({ path, holdsData }) => (holdsData ? path : [])))]
}

/** Whether the slot writes to the directory, to a part of it, or to one that contains it. */
export function writesTo(slot: SlotSpec, directory: string): boolean {
  return writtenPaths(slot).some((path) => overlaps(path, directory))
}

/** The records of the directories that the slot has left and that the task writes to. */
export function leftDirectories(view: StoreView, task: SlotSpec): readonly Volume[] {
  return view
    .volumesLeftBy(task.serviceName)
    .filter(({ leftBy }) => leftBy?.some(({ service, slot }) => service === task.serviceName && slot === task.slot))
    .filter(({ spec }) => writesTo(task, spec.Name))
}

/**
 * The slot's task that has started last. undefined if that task was stopped or lost, because its state then does not tell whether it has
 * ever run.
 */
export function lastStarted(view: StoreView, serviceId: string, slot: number): Task | undefined {
  const ran = ['starting', 'running', 'complete', 'failed']
  const mayHaveRun = ({ nodeId, status }: Task): boolean =>
    nodeId !== '' && [...ran, 'shutdown', 'orphaned'].includes(status.state)
  const tasks = view.tasksOfSlot(serviceId, slot).filter(mayHaveRun)
  const last = newest(tasks)
  return last && ran.includes(last.status.state) ? last : undefined
}

/** A running task with a successor claims no folder anew, because the operator may have given it up to let that one start elsewhere. */
export function hasSuccessor(view: StoreView, { id, serviceId, slot }: Task): boolean {
  return newest(view.tasksOfSlot(serviceId, slot))?.id !== id
}

/**
 * Equal on two nodes if they have the same small contents at the path, or share a large folder. Empty if the node cannot tell. For a node
 * that is down, its last report counts.
 */
export function folderMark({ description }: Node, path: string): string {
  const [identity, device] = [description.LargeFolders?.[path], description.FolderDevices?.[path]]
  return identity && device ? `${identity} ${device}` : (identity ?? description.BindContents?.[path] ?? '')
}

/** The part of a `folderMark` that outlasts a boot. A machine that has left the cluster is known by it when it joins again. */
export function lastingMark(mark: string): string {
  return mark.split(' ')[0]!
}

/** Whether a task finds at the source on this node what another node has reported as `mark`. */
export function hasSameFolder(
  node: Node,
  { path, isCreated }: Pick<BindSource, 'path' | 'isCreated'>,
  mark: string | undefined,
): boolean {
  const state = node.description.BindSources?.[path]
  const here = isCreated && state === 'missing' ? EMPTY_FOLDER : folderMark(node, path)
  // A network file system with files counts, because the node with the data may serve it.
  return here !== '' && (here === mark || lastingMark(here) === mark || state === 'network')
}

/** Whether the node reports the path as an empty folder, or as missing. */
export function lacksContents(node: Node, path: string): boolean {
  return node.description.BindSources?.[path] === 'missing' || folderMark(node, path) === EMPTY_FOLDER
}

/** As `isSharedPath`, but also for a path that does not answer, if other nodes have a share there and this one has never had local files. */
export function isOnShare(view: StoreView, node: Node | undefined, path: string): boolean {
  if (node?.description.BindSources?.[path] !== 'unknown') return isSharedPath(node, path)
  const { hadContents, hasDatabase } = view.volumeAt(node.id, path) ?? {}
  return !hadContents && !hasDatabase && hasShareAt(view, path)
}

/** Whether any node has a network file system at the path. */
export function hasShareAt(view: StoreView, path: string): boolean {
  return view.list('node').some(({ description }) => description.BindSources?.[path] === 'network')
}

/** Whether the node reports something else at the path than files on a disk of its own. */
export function isSharedPath(node: Node | undefined, path: string): boolean {
  const state = node?.description.BindSources?.[path]
  return state === 'network' || state === 'special'
}
