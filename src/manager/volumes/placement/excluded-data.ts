// A job or a reader works on the data of others. If its constraints exclude every node with that data, it waits, because on an empty volume
// it would succeed without doing its work. Pure.

import { hasFeature } from '../../../api/feature-levels.ts'
import { asItsReplica } from '../../../api/hooks/step-job.ts'
import { type BindSource, bindSources, isSystemPath, isWithin, overlaps } from '../../../api/mounts/bind-sources.ts'
import { type DataMount, dataMounts, type SlotSpec } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Task, Volume } from '../../../api/objects.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { labelledToStay } from '../../../api/volumes/labels.ts'
import type { StoreView } from '../../store/types.ts'
import { lacksContents } from '../../tasks/bind-data.ts'
import { nodeSuitsTask, taskConstraints } from '../../tasks/constraint.ts'
import { hadContents } from '../../tasks/folder-ties.ts'
import { isGlobal, isJob, replicas } from '../../tasks/service-settings.ts'
import { type Exclusion, exclusionText } from '../advice/exclusion-text.ts'
import { comingSpec, companionsOf, sharedMounts } from '../claims/companions.ts'
import { admits, hasLastingSlot, isInService, mayHaveContents, usersOf, volumeOfSlot } from '../records/volume-users.ts'

export interface ExcludedData {
  /** why the task waits, and the commands that go on */
  readonly text: string
  /** false while the data is on its way to a node that suits the task */
  readonly needsUser: boolean
}

/** undefined if the task's constraints keep it from no data that it needs. */
export function excludedData(view: StoreView, given: Task): ExcludedData | undefined {
  if (given.nodeId || taskConstraints(given).length === 0 || !hasFeature(view.cluster(), 'sharedVolumes'))
    return undefined
  const task = asItsReplica(given)
  const spec = task.standsFor ? comingSpec(view, task) : view.get('service', task.serviceId)?.spec
  if (!spec || isGlobal(spec)) return undefined
  const [exclusion] = [
    ...dataMounts(task).flatMap(
      (mount) => (needsOthersData(view, task, spec, mount) && ofVolume(view, task, mount)) || [],
    ),
    ...bindSources(task).flatMap((source) => ofFolder(view, task, spec, source) ?? []),
  ]
  if (!exclusion) return undefined
  const targetIds = exclusion.volumes.flatMap(({ move }) => move?.toNodeId ?? [])
  const target = suitableNodes(view, task).find(({ id }) => targetIds.includes(id))
  return { text: exclusionText(view, task, spec, exclusion, target), needsUser: !target }
}

/** A replica that writes has data of its own, and a slot with a claim waits for that volume anyway. */
function needsOthersData(view: StoreView, task: Task, spec: ServiceSpec, mount: DataMount): boolean {
  const isLasting = hasLastingSlot(view, task)
  if (mount.isBind || (mount.writes && isLasting && !task.standsFor)) return false
  if (isLasting && volumeOfSlot(view, task, mount.name)) return false
  return labelledToStay(false, mount.labels, spec.Labels, view.cluster()?.spec.Labels) !== false
}

function ofVolume(view: StoreView, task: Task, mount: DataMount): Exclusion | undefined {
  const { name } = mount
  if (view.volumesNamed(name).some(({ storage }) => storage === 'shared')) return undefined
  const volumes = volumesWithData(view, mount)
  if (volumes.length > 0) return volumes.some((volume) => admits(view, task, volume)) ? undefined : { name, volumes }
  const writer = distantWriter(view, task, mount)
  return writer && { name, volumes, writer }
}

/** Each node has its own files at a path, and a job may be there for those. So only a task that would find none waits. */
function ofFolder(
  view: StoreView,
  task: Task,
  spec: ServiceSpec,
  { path, holdsData }: BindSource,
): Exclusion | undefined {
  if (isSystemPath(path) || (holdsData && hasLastingSlot(view, task))) return undefined
  if (labelledToStay(true, {}, spec.Labels, view.cluster()?.spec.Labels) === false) return undefined
  const nodes = suitableNodes(view, task)
  if (nodes.length === 0 || !nodes.every((node) => lacksContents(node, path))) return undefined
  // A service that binds a parent, such as all of /srv, may have nothing at the task's path.
  const isEmptyPart = ({ spec: { Name }, nodeId }: Volume): boolean => {
    const home = view.get('node', nodeId)
    return home !== undefined && !isWithin(Name, path) && lacksContents(home, path)
  }
  const isData = (record: Volume): boolean =>
    isFolder(record.spec.Name) &&
    overlaps(record.spec.Name, path) &&
    hadContents(record) &&
    !isEmptyPart(record) &&
    usersOf(view, record).some(({ service }) => service.spec.Name !== task.serviceName)
  const volumes = view.list('volume').filter(isData)
  const [first] = volumes
  return first && !volumes.some((record) => admits(view, task, record)) ? { name: first.spec.Name, volumes } : undefined
}

/** The volumes that running replicas write, or else those of stopped ones, or else any with files. */
function volumesWithData(view: StoreView, { name, source }: DataMount): readonly Volume[] {
  const all = view.volumesNamed(name)
  const inUse = all.filter(({ slots }) => slots.some((claim) => isInService(view, claim)))
  if (inUse.length > 0) return inUse
  const claimed = all.filter(({ slots }) => slots.some(({ service }) => view.byName('service', service)))
  if (claimed.length > 0) return claimed
  // A global service has its own volume on each node.
  if (view.servicesMounting(source).some(({ spec }) => isGlobal(spec))) return []
  return all.filter(
    (volume) => volume.presence === 'expected' || (volume.presence === 'present' && mayHaveContents(volume)),
  )
}

/** A service that is about to create the volume, on a node that the task's constraints exclude. */
function distantWriter(view: StoreView, task: Task, { name, writes }: DataMount): SlotSpec | undefined {
  const willWrite = (slot: SlotSpec): boolean => {
    const spec = comingSpec(view, slot)
    // Two jobs that write may each be meant to have a volume of their own.
    const counts = spec !== undefined && (isJob(spec) ? !writes : replicas(spec) > 0)
    return counts && sharedMounts(view, slot).some((mount) => mount.writes && mount.name === name)
  }
  const isDistant = (slot: SlotSpec): boolean => {
    const homes = suitableNodes(view, slot)
    return homes.length > 0 && !homes.some((node) => nodeSuitsTask(node, task))
  }
  const writers = companionsOf(view, task).filter(willWrite)
  return writers.every(isDistant) ? writers[0] : undefined
}

function suitableNodes(view: StoreView, slot: SlotSpec): readonly Node[] {
  return view.list('node').filter((node) => nodeSuitsTask(node, slot))
}
