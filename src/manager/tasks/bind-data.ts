// Which bind mounts of a replica keep data on a node. Without the label `io.swarmctl.binds`, a replica stays with that data as long as it
// can (placement/bind-home-filter.ts). With `stay`, the rules for volumes apply instead, and with `anywhere` no rule does.

import { type BindSource, bindSources, EMPTY_FOLDER, overlaps } from '../../api/mounts/bind-sources.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Node, Service, Task, Volume } from '../../api/objects.ts'
import type { Labels } from '../../api/spec.ts'
import { labelledToStay } from '../../api/volumes/labels.ts'
import type { VolumeSlot } from '../../api/volumes/record.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { serviceKind } from './service-settings.ts'
import { newest } from './slots.ts'

/** Whether these rules apply to the service. Only a replicated service has slots that outlast their tasks. */
export function followsBindData(view: StoreView, service: Service | undefined): service is Service {
  if (!service || serviceKind(service.spec) !== 'replicated' || service.schedule) return false
  return hasDefaultBindRules(view, service.spec.Labels)
}

/** Whether these rules apply to the task, or to the replica that it stands in for. A `pre_start` step may run before its service exists. */
export function taskFollowsBindData(view: StoreView, { standsFor, serviceName, serviceLabels }: Task): boolean {
  const service = view.byName('service', standsFor?.serviceName ?? serviceName)
  if (service || !standsFor) return followsBindData(view, service)
  return standsFor.slot > 0 && hasDefaultBindRules(view, serviceLabels)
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

/** The records of the directories that the slot has claimed and that the task writes to, the newest claim first. */
export function claimedDirectories(view: StoreView, task: SlotSpec): readonly Volume[] {
  if (writtenPaths(task).length === 0) return []
  const since = ({ slots }: Volume): string =>
    slots.find(({ service, slot }) => service === task.serviceName && slot === task.slot)?.since ?? ''
  return view
    .volumesOfSlot(task.serviceName, task.slot)
    .filter(({ spec }) => writesTo(task, spec.Name))
    .sort((a, b) => compareText(since(b), since(a)))
}

/** The records of the directories that the slot had to leave and that the task writes to, the last one first. */
export function leftDirectories(view: StoreView, task: SlotSpec): readonly Volume[] {
  const claimIn = ({ leftBy }: Volume): VolumeSlot | undefined =>
    leftBy?.find(({ service, slot }) => service === task.serviceName && slot === task.slot)
  return view
    .volumesLeftBy(task.serviceName)
    .filter((volume) => claimIn(volume) && writesTo(task, volume.spec.Name))
    .sort((a, b) => compareText(claimIn(b)?.since ?? '', claimIn(a)?.since ?? ''))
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

/** The written paths that the task's node has on a disk of its own. A path that the engine has just created is still reported as missing. */
export function localPaths(view: StoreView, task: Task): readonly string[] {
  const states = view.get('node', task.nodeId)?.description.BindSources ?? {}
  const local = bindSources(task).filter(
    ({ path, holdsData, isCreated }) =>
      holdsData && (states[path] === 'local' || (isCreated && states[path] === 'missing')),
  )
  return [...new Set(local.map(({ path }) => path))]
}

/**
 * The digest of what a task finds at the source on both nodes; undefined if they differ, or if one cannot tell. For a node that is down,
 * its last report counts.
 */
export function commonContents(
  home: Node,
  other: Node,
  { path, isCreated }: Pick<BindSource, 'path' | 'isCreated'>,
): string | undefined {
  const { BindSources, BindContents } = other.description
  const there = isCreated && BindSources?.[path] === 'missing' ? EMPTY_FOLDER : BindContents?.[path]
  return there && there === home.description.BindContents?.[path] ? there : undefined
}

/** Equal on two nodes if they have the same small contents at the path, or the same large folder. Empty if the node cannot tell. */
export function folderMark({ description }: Node, path: string): string {
  return description.LargeFolders?.[path] ?? description.BindContents?.[path] ?? ''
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
  return here !== '' && (here === mark || state === 'network')
}

/** Whether the node reports something else at the path than files on a disk of its own. */
export function isSharedPath(node: Node | undefined, path: string): boolean {
  const state = node?.description.BindSources?.[path]
  return state === 'network' || state === 'special'
}
