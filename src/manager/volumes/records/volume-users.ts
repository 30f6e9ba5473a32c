// Relates volumes to services: which mounts the cluster keeps track of, which slots use a volume, and which volumes have to stay together.

import { standInOf } from '../../../api/hooks/step-job.ts'
import { bindSources } from '../../../api/mounts/bind-sources.ts'
import { type DataMount, dataMounts, type SlotSpec } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Service, Task, Volume } from '../../../api/objects.ts'
import type { Labels } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { type CopySettings, copySettings, KEPT_LABEL, labelledToStay } from '../../../api/volumes/labels.ts'
import { firstLineage, type Lineage } from '../../../api/volumes/lineage.ts'
import type { VolumeCopy, VolumeSlot } from '../../../api/volumes/record.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeSuitsTask } from '../../tasks/constraint.ts'
import { awaitsFirstUse, needsFolder } from '../../tasks/folder-ties.ts'
import { labelsOf, mountSettings, slotOf } from '../../tasks/mount-settings.ts'
import { serviceKind } from '../../tasks/service-settings.ts'
import { isDown, isLive, mayRun } from '../../tasks/slots.ts'
import { storesMount, usesFolder } from '../../tasks/stored-folders.ts'

export interface VolumeUser {
  readonly service: Service
  readonly slot: number
  readonly mount: DataMount
}

/** Volumes of one node that are copied and moved together, because a slot needs all its volumes, from the same moment. Never empty. */
export type VolumeGroup = readonly [Volume, ...Volume[]]

/** Caches the lineages that `lineageOf` derives. Deriving one needs a hash, and each volume is compared with all others of its name. */
const derived = new WeakMap<Volume, Lineage>()

/** The stacks that the record names: first the one that has created the volume, then those of its users. Empty text: no stack. */
export function recordedStacks({ spec, slots, guest }: Volume): readonly string[] {
  return [spec.Labels[STACK_LABEL], ...slots.map(({ stack }) => stack), guest?.stack].flatMap((stack) => stack ?? [])
}

/**
 * The mounts that the scheduler claims. A named volume always counts, so that `stay` takes effect as soon as it is set. A bind mount counts
 * only if it always ties: any other is claimed once a task has started on it (claims/bind-keeper.ts).
 */
export function trackedMounts(view: StoreView, slot: SlotSpec): readonly DataMount[] {
  if (!slot.spec.ContainerSpec?.Mounts?.length) return []
  return dataMounts(slot).filter((mount) => !mount.isBind || stays(view, slot.serviceId, mount))
}

/** Whether the service's slots are tied to this mount's data. */
export function stays(view: StoreView, serviceId: string, mount: DataMount, volume?: Volume): boolean {
  const cluster = view.cluster()
  const service = view.get('service', serviceId)
  // A `pre_start` step or a one-off command is always tied to its data: on an empty volume, it would succeed without doing its work.
  if (standInOf(service) && !mount.isBind) return true
  // A replica that left its folder would begin a second history, and a restore could not tell which one it needs.
  if (storesMount(service, mount)) return true
  if (volume && awaitsFirstUse(volume)) return true
  return (
    labelledToStay(mount.isBind, labelsOf(mount, volume), service?.spec.Labels, cluster?.spec.Labels) ?? !mount.isBind
  )
}

/**
 * Whether the task's slot outlasts the task, so that it can claim volumes. Only replicated services have such slots: a global task already
 * has its node, and a job's slots end with the job. Pass the task of a `pre_start` step through `asItsReplica` first, which gives it the slot
 * of the replica whose volumes it uses.
 */
export function hasLastingSlot(view: StoreView, task: Task): boolean {
  if (task.standsFor) return task.slot > 0
  const service = view.get('service', task.serviceId)
  return service !== undefined && serviceKind(service.spec) === 'replicated' && !service.schedule
}

export function isSlotOf(task: SlotSpec, { service, slot }: VolumeSlot): boolean {
  return service === task.serviceName && slot === task.slot
}

/** The volume of this name that the slot was given last. */
export function volumeOfSlot(view: StoreView, task: SlotSpec, name: string): Volume | undefined {
  return view.volumesOfSlot(task.serviceName, task.slot).find(({ spec }) => spec.Name === name)
}

export function claimOf(view: StoreView, task: SlotSpec, name: string): VolumeSlot | undefined {
  return volumeOfSlot(view, task, name)?.slots.find((slot) => isSlotOf(task, slot))
}

/** Lists the replicas whose next task needs this volume. */
export function usersOf(view: StoreView, volume: Volume): readonly VolumeUser[] {
  if (volume.storage === 'shared') return []
  return volume.slots.flatMap(({ service: serviceName, slot }) => {
    const service = view.byName('service', serviceName)
    if (!service || serviceKind(service.spec) !== 'replicated') return []
    const mount = dataMounts(slotOf(service, slot)).find(({ name }) => name === volume.spec.Name)
    if (mount && stays(view, service.id, mount, volume)) return [{ service, slot, mount }]
    return isFolder(volume.spec.Name) && needsFolder(view, service, slot, volume)
      ? [{ service, slot, mount: folderMount(volume) }]
      : []
  })
}

/** Stands for the mounts with files in the folder. Their sources may be its parent or its subfolders, or be spelled otherwise. */
export function folderMount({ spec: { Name } }: Volume): DataMount {
  return { name: Name, source: Name, storage: 'fixed', isBind: true, writes: true, isPerSlot: false, labels: {} }
}

/**
 * Whether the service still has this slot. A claim does not prove that, because volume records keep the claims of slots that were scaled
 * away.
 */
export function isFilled(view: StoreView, serviceId: string, slot: number): boolean {
  return view.tasksOfSlot(serviceId, slot).some(isLive)
}

/**
 * Whether the claim's slot has a live task. The service is found by name, so it may have been removed and created again since the claim.
 */
export function isInService(view: StoreView, { service, slot }: Pick<VolumeSlot, 'service' | 'slot'>): boolean {
  return isFilled(view, view.byName('service', service)?.id ?? '', slot)
}

/** The volumes that are copied and moved together with `first`, sorted by id. During a move, the group stays as it was at the start. */
export function groupOf(view: StoreView, first: Volume): VolumeGroup {
  const found = new Set([first])
  if (first.move) {
    for (const other of view.volumesOfNode(first.nodeId)) if (other.move?.id === first.move.id) found.add(other)
  } else {
    for (const volume of found) for (const other of partnersOf(view, volume)) found.add(other)
  }
  return [...found].sort((a, b) => compareText(a.id, b.id)) as [Volume, ...Volume[]]
}

function partnersOf(view: StoreView, volume: Volume): readonly Volume[] {
  const users = usersOf(view, volume)
  const beside = (service: string, slot: number): readonly Volume[] =>
    view
      .volumesOfSlot(service, slot)
      .filter((other) => other !== volume && other.nodeId === volume.nodeId && !other.move)
  // The volumes of a removed service stay together too, because its next deployment needs them on one node.
  if (isLeft(view, volume))
    return volume.slots.flatMap(({ service, slot }) => beside(service, slot).filter((other) => isLeft(view, other)))
  return users.flatMap(({ service, slot }) =>
    beside(service.spec.Name ?? '', slot).filter((other) =>
      usersOf(view, other).some((user) => user.service === service),
    ),
  )
}

/** Whether the volume is of a kind that swarmd can move, and no existing service has a claim on it. */
export function isLeft(view: StoreView, { slots, storage }: Volume): boolean {
  return storage === 'plain' && !slots.some(({ service }) => view.byName('service', service))
}

/** The group of volumes that the task's slot is tied to on the task's node; undefined if there is none. */
export function groupOfTask(view: StoreView, task: Task): VolumeGroup | undefined {
  const own = view
    .volumesOfSlot(task.serviceName, task.slot)
    .find(
      (volume) =>
        volume.nodeId === task.nodeId && usersOf(view, volume).some(({ service }) => service.id === task.serviceId),
    )
  return own && groupOf(view, own)
}

/** The tasks that mount one of the names on the node and have not ended. */
export function tasksMounting(
  view: StoreView,
  nodeId: string,
  names: readonly string[],
  how: 'any' | 'writing' = 'any',
): readonly Task[] {
  const counts = ({ name, writes }: Pick<DataMount, 'name' | 'writes'>): boolean =>
    names.includes(name) && (writes || how === 'any')
  return view.tasksOfNode(nodeId).filter((task) => mayRun(task) && mountedNames(task).some(counts))
}

/** As `tasksMounting`, but for a folder also the tasks that bind a part of it, or write to a parent. */
export function tasksUsing(view: StoreView, nodeId: string, name: string): readonly Task[] {
  if (!isFolder(name)) return tasksMounting(view, nodeId, [name])
  return view.tasksOfNode(nodeId).filter((task) => mayRun(task) && usesFolder(task, name))
}

/** The names under which the task's mounts may have records. That of a directory may differ from the mount's source. */
export function mountedNames(task: Task): readonly Pick<DataMount, 'name' | 'writes'>[] {
  const mounts = dataMounts(task)
  if (!mounts.some(({ isBind }) => isBind)) return mounts
  return [...mounts, ...bindSources(task).map(({ path, holdsData }) => ({ name: path, writes: holdsData }))]
}

export function namesOf(group: VolumeGroup): readonly string[] {
  return group.map(({ spec }) => spec.Name)
}

/** The copy settings for the volumes. If the labels of their mounts or services disagree, the settings with the most copies win. */
export function settingsOf(view: StoreView, volumes: readonly Volume[]): CopySettings {
  const all = volumes.flatMap((volume) =>
    usersOf(view, volume).map(({ service, mount }) => mountSettings(view, service.id, mount, volume)),
  )
  return all.sort((a, b) => b.copies - a.copies || a.everyMs - b.everyMs)[0] ?? copySettings({})
}

/** The volume's labels according to each service or task that mounts it, or else its own. */
export function labelsInEffect(view: StoreView, volume: Volume): readonly Labels[] {
  const { nodeId, spec, slots } = volume
  const claims = slots.flatMap(({ service: name, slot }) => {
    const service = view.byName('service', name)
    return service ? [slotOf(service, slot)] : []
  })
  const mounts = (claims.length > 0 ? claims : tasksMounting(view, nodeId, [spec.Name]))
    .flatMap((slot) => dataMounts(slot))
    .filter(({ name }) => name === spec.Name)
  return mounts.length > 0 ? mounts.map((mount) => labelsOf(mount, volume)) : [spec.Labels]
}

/** Whether the volume's data is gone, or its node is down. */
export function isLost(view: StoreView, { presence, nodeId }: Volume): boolean {
  return presence === 'missing' || isDown(view.get('node', nodeId))
}

/**
 * The volume's lineage; undefined if the volume has no stamp. If 0.2.0 was the last to report or move the volume, the stored record has no
 * valid lineage, so this derives the one that the node derives.
 */
export function lineageOf(volume: Volume): Lineage | undefined {
  const { lineage, stamp, spec } = volume
  if (stamp === '') return undefined
  if (lineage?.stamp === stamp) return lineage
  if (!derived.has(volume)) derived.set(volume, firstLineage(spec.Labels[KEPT_LABEL] ?? spec.Name, stamp))
  return derived.get(volume)
}

/** Whether the volume was not empty at its last survey. */
export function hasContents({ presence, sizeBytes }: Volume): boolean {
  return presence !== 'expected' && sizeBytes !== 0
}

export function mayHaveContents(volume: Volume): boolean {
  return hasContents(volume) || volume.mayBeFilled === true
}

/** Whether the slot's constraints allow the volume's node. */
export function admits(view: StoreView, slot: SlotSpec, { nodeId }: Volume): boolean {
  const node = view.get('node', nodeId)
  return !node || nodeSuitsTask(node, slot)
}

export function isKept({ spec }: Volume): boolean {
  return spec.Labels[KEPT_LABEL] !== undefined
}

/** Whether an import from Docker Swarm has claimed the volume for a slot that has had no task on it yet. */
export function isImported({ slots }: Volume): boolean {
  return slots.some(({ serviceId }) => serviceId === '')
}

export function isInTransit({ move }: Volume): boolean {
  return move !== undefined && move.phase !== 'copying'
}

/** The nodes on which no task may mount the volume's name, because the data under that name is about to be replaced. */
export function closedNodes(volume: Volume): readonly string[] {
  return [
    ...volume.leftBehind.map(({ nodeId }) => nodeId),
    ...(volume.move ? [volume.move.toNodeId] : []),
    ...(volume.restore?.toNodeId && volume.restore.toNodeId !== volume.nodeId ? [volume.restore.toNodeId] : []),
    ...(isInTransit(volume) || volume.presence === 'missing' ? [volume.nodeId] : []),
  ]
}

/**
 * The copies that contain all volumes of the group from one moment, the newest first. They are sorted by time and not by generation,
 * because a restore can reset generations.
 */
export function wholeCopies(group: VolumeGroup): readonly VolumeCopy[] {
  const isWhole = ({ nodeId, generation }: VolumeCopy): boolean =>
    group.every(({ copies }) => copies.some((copy) => copy.nodeId === nodeId && copy.generation === generation))
  return group[0].copies
    .filter(isWhole)
    .sort((a, b) => compareText(b.takenAt, a.takenAt) || b.generation - a.generation)
}

/** The id under which a node stores this copy of the volume. */
export function storedAs(volume: Volume, copy: VolumeCopy | undefined): string {
  return copy?.storedAs ?? volume.id
}

/** The volumes that are recovered together with this one. A lost volume is recovered alone if no copy has its whole group. */
export function recoveryGroup(view: StoreView, volume: Volume): VolumeGroup {
  const group = groupOf(view, volume)
  return wholeCopies(group).length === 0 && isLost(view, volume) && !volume.move ? [volume] : group
}
