// Decides which existing data a new task needs for a volume name. The scheduler sends the task there, or lets it wait.

import type { DataMount } from '../../../api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { IMAGE_VOLUME_LABEL } from '../../../api/stacks/project-files.ts'
import type { Lineage } from '../../../api/volumes/lineage.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { StoreView } from '../../store/types.ts'
import { isOfDatabase } from '../../tasks/folder-ties.ts'
import { mountSettings } from '../../tasks/mount-settings.ts'
import { isOfGlobalService, replicas } from '../../tasks/service-settings.ts'
import { sharesVolume } from '../../tasks/shared-volumes.ts'
import { isLive, newest } from '../../tasks/slots.ts'
import { isContested } from '../records/lines.ts'
import {
  admits,
  hasContents,
  hasLastingSlot,
  isFilled,
  isInService,
  isLeft,
  isSlotOf,
  lineageOf,
  mayHaveContents,
  stays,
  tasksMounting,
  volumeOfSlot,
} from '../records/volume-users.ts'
import { replicaVolume, unwrittenVolume } from './replica-volume.ts'
import { bySeniority, leftByOthers, leftTo } from './seniority.ts'

export type SlotData =
  /** The task may run on any node, because its service is not tied to this volume's data. */
  | { readonly kind: 'any' }
  /** The slot has a claim on the volume. */
  | { readonly kind: 'own'; readonly volume: Volume }
  /** The task takes one of these: data that a removed service has left, or that another service writes. */
  | {
      readonly kind: 'found'
      readonly volumes: readonly [Volume, ...Volume[]]
      readonly passedOver?: Volume | undefined
    }
  /** Several nodes have a volume of this name, and nothing says which one the task should use. */
  | { readonly kind: 'ambiguous'; readonly volumes: readonly [Volume, ...Volume[]] }
  /**
   * The task starts with a new volume. `passedOver` is existing data that the task does not get, because its constraints exclude that node
   * or because it is an additional replica.
   */
  | { readonly kind: 'none'; readonly preferredNodeId?: string | undefined; readonly passedOver?: Volume | undefined }

export function slotData(view: StoreView, task: Task, mount: DataMount): SlotData {
  const own = hasLastingSlot(view, task) ? volumeOfSlot(view, task, mount.name) : undefined
  // A reader or a job has no claim, but must not start before a recovery has brought the data back either.
  const awaited = own ?? view.volumesNamed(mount.name).find(({ restore }) => restore?.isForLoss)
  if (!stays(view, task.serviceId, mount, awaited) || own?.storage === 'shared') return { kind: 'any' }
  if (own) return { kind: 'own', volume: own }
  const namesakes = view.volumesNamed(mount.name).filter(({ storage }) => storage !== 'shared')
  return mount.writes ? forWriter(view, task, mount, namesakes) : forReader(view, task, mount, namesakes)
}

/**
 * The volumes of other replicas that a slot may borrow while the node of its own volume cannot run its task. This suits replicas whose
 * volume is a cache. The slot keeps its claim on its own volume. The volume of a replica that was added after that node went down is left
 * out, because it started empty.
 */
export function lendersTo(view: StoreView, task: Task, mount: DataMount, own: Volume): readonly Volume[] {
  const { copies, hasOneWriter } = mountSettings(view, task.serviceId, mount, own)
  if (copies > 0 || hasOneWriter || own.move || own.restore || isOfDatabase(view, task, own)) return []
  // An imported slot waits for a node that has not joined yet. If it borrowed a volume meanwhile, it would stay on that data.
  if (own.slots.some((claim) => claim.serviceId === '' && isSlotOf(task, claim))) return []
  const downSince = view.get('node', own.nodeId)?.downSince
  const lends = ({ service, slot, since = '' }: VolumeSlot): boolean =>
    service === task.serviceName &&
    slot !== task.slot &&
    isFilled(view, task.serviceId, slot) &&
    (!downSince || since <= downSince)
  return view.volumesNamed(mount.name).filter((other) => other !== own && other.slots.some(lends))
}

function forWriter(view: StoreView, task: Task, mount: DataMount, namesakes: readonly Volume[]): SlotData {
  const shared = replicaVolume(view, task, mount)
  const ofReplicas = shared.kind === 'joins' ? shared.volume : undefined
  const isFirst =
    shared.kind === 'first' ||
    mount.isPerSlot ||
    !hasLastingSlot(view, task) ||
    (!namesakes.some((volume) => isOf(volume, task)) && isLowest(view, task))
  const unclaimed = namesakes
    .filter((volume) => volume.slots.length === 0 && holdsData(view, volume))
    .sort(byLastWriter)
  const written = unclaimed.filter((volume) => hasWriter(view, volume, task))
  const valid = written.filter((volume) => !isContested(view, volume) && !isAbandoned(view, volume))
  const own = valid.find((volume) => lineageOf(volume)?.writers.some(({ service }) => service === task.serviceName))
  if (own) return found([own])
  const regained = namesakes.find((volume) => isRegained(view, volume, task))
  if (regained) return found([regained])
  const free = unclaimed.filter(
    (volume) => admits(view, task, volume) && (shared.kind === 'first' || !isOfOtherReplica(view, task, volume)),
  )
  const inherited = leftTo(view, task, mount)
  const isEmpty = inherited?.presence === 'present' && !mayHaveContents(inherited)
  const left = isEmpty && (ofReplicas || (isFirst && free.some(hasContents))) ? undefined : inherited
  const known =
    claimedByOthers(view, task, mount, namesakes, { isFirst, left, hasOwnData: valid.length > 0 }) ??
    written[0] ??
    ofReplicas
  if (known) {
    const others = known === left ? leftByOthers(view, known) : []
    const rivals = others.filter((volume) => admits(view, task, volume))
    if (rivals.length > 0 && isLeft(view, known) && admits(view, task, known) && awaitsChoice(view, task, mount))
      return { kind: 'ambiguous', volumes: [known, ...rivals] }
    // If the task does not get the volume that its slot inherits, its notice must name the inherited one.
    return { kind: 'found', volumes: [known], passedOver: left === known ? others.find(hasContents) : left }
  }
  // After a restore, the slot's data may have no record of its own. It then appears only as the `replacement` in the record of a missing
  // volume of the same name.
  const hasWritten = (volume: Volume): boolean =>
    hasWriter(view, volume, task) || namesWriter(view, volume.replacement, task)
  const likely = nodeOfRemoval(view, mount) ?? nodeOfImageVolume(view, task, mount)
  if (!isFirst) return { kind: 'none', preferredNodeId: likely, passedOver: left ?? namesakes.find(hasWritten) }
  const [best, ...rest] = free
  if (!best) {
    const passedOver = namesakes.find((volume) => holdsData(view, volume))
    return { kind: 'none', preferredNodeId: likely ?? nodeOfOtherUser(view, task, mount), passedOver }
  }
  if (rest.length === 0) {
    const passedOver = namesakes.find((volume) => volume.slots.length > 0 && !admits(view, task, volume))
    return { kind: 'found', volumes: [best], passedOver: lineageOf(best)?.writers.length ? passedOver : undefined }
  }
  if (awaitsChoice(view, task, mount)) return { kind: 'ambiguous', volumes: [best, ...rest] }
  return { kind: 'none', preferredNodeId: best.nodeId, passedOver: rest[0] }
}

/** Whether the task waits for the user if several nodes have data. Replicas that may each be meant to have their own do not. */
function awaitsChoice(view: StoreView, task: Task, { isPerSlot, name }: DataMount): boolean {
  const service = view.get('service', task.serviceId)
  if (!service || !hasLastingSlot(view, task)) return false
  return isPerSlot || task.standsFor !== undefined || replicas(service.spec) === 1 || sharesVolume(view, task, name)
}

/**
 * A volume that the task should use although its slot has no claim on it: that of another or a removed service, or one that the slot shared
 * with another replica before a restore.
 * @param isFirst whether the task's slot is the service's first. Only that slot shares another service's volume, so that the other replicas
 *   still spread over the nodes.
 * @param left the volume that the slot inherits from a removed service
 * @param hasOwnData whether the slot has written an unclaimed volume, under an earlier name of its service
 */
function claimedByOthers(
  view: StoreView,
  task: Task,
  mount: DataMount,
  namesakes: readonly Volume[],
  {
    isFirst,
    left,
    hasOwnData,
  }: { readonly isFirst: boolean; readonly left: Volume | undefined; readonly hasOwnData: boolean },
): Volume | undefined {
  const mayShare = !mountSettings(view, task.serviceId, mount, undefined).hasOneWriter
  const admitted = namesakes.filter((volume) => admits(view, task, volume))
  // After a restore, the store may lack the claim of a replica that has shared another replica's volume. The volume's lineage still lists
  // it as a writer.
  const sharedBefore = admitted.find((volume) => mayShare && isOf(volume, task) && hasWriter(view, volume, task))
  const isOfOtherService = ({ slots }: Volume): boolean =>
    slots.some(({ service }) => service !== task.serviceName && view.byName('service', service))
  const joinable = isFirst ? admitted.filter(isOfOtherService).sort(byClaims) : []
  const joined = joinable.find(hasContents) ?? joinable[0]
  const isSuccessor =
    left && !isOfOtherService(left) && (isFirst || (admitted.includes(left) && (mayShare || !isOf(left, task))))
  // A slot that has left data elsewhere had only borrowed the other replica's volume.
  if (left && !isSuccessor) return joined
  if (left && joined?.sizeBytes === 0 && mayHaveContents(left) && admitted.includes(left)) return left
  return joined ?? left ?? (hasOwnData ? undefined : sharedBefore)
}

function forReader(view: StoreView, task: Task, mount: DataMount, namesakes: readonly Volume[]): SlotData {
  const isInUse = ({ slots }: Volume): boolean => slots.some((claim) => isInService(view, claim))
  const claimed = namesakes.filter(({ slots }) => slots.length > 0).sort(byClaims)
  const ofJobs = namesakes.filter((one) => one.presence === 'expected' || lineageOf(one)?.writers.length)
  // Except for the oldest, skip volumes that are only `expected`: they belong to replicas that were just added and have written nothing
  // yet.
  const inUse = claimed.filter(({ presence }, at) => at === 0 || presence !== 'expected').filter(isInUse)
  const written = inUse.length > 0 ? inUse : [...claimed, ...ofJobs.sort(byLastWriter)].slice(0, 1)
  const [first, ...rest] = written.filter((volume) => admits(view, task, volume))
  if (first) return found([first, ...rest])
  if (written.length > 0) return { kind: 'none', passedOver: written[0] }
  const [largest] = namesakes.filter(({ presence }) => presence === 'present').sort(byLastWriter)
  const preferred = unwrittenVolume(view, task, mount) ?? (task.slot <= 1 || mount.isPerSlot ? largest : undefined)
  return { kind: 'none', preferredNodeId: preferred?.nodeId }
}

/**
 * Whether another replica has written the data and is about to reuse it. Also true if another replica has written it and it is on a
 * different node than the slot's other volumes, so that the task could never have both.
 */
function isOfOtherReplica(view: StoreView, task: Task, volume: Volume): boolean {
  const others = lineageOf(volume)?.writers.filter(({ slot }) => slot !== task.slot) ?? []
  const returns = ({ service, slot }: (typeof others)[number]): boolean =>
    (service === task.serviceName || !view.byName('service', service)) &&
    isFilled(view, task.serviceId, slot) &&
    !volumeOfSlot(view, { ...task, slot }, volume.spec.Name)
  const isFar = view.volumesOfSlot(task.serviceName, task.slot).some(({ nodeId }) => nodeId !== volume.nodeId)
  return others.some((writer) => isFar || returns(writer))
}

/** Whether the slot was the last to write data that only removed services claim, because a restore has undone a renaming. */
function isRegained(view: StoreView, volume: Volume, task: Task): boolean {
  const [last] = lineageOf(volume)?.writers ?? []
  return (
    last?.service === task.serviceName &&
    last.slot === task.slot &&
    task.slot > 0 &&
    volume.slots.length > 0 &&
    isLeft(view, volume)
  )
}

/** Whether the data's last writer has continued with another volume, as after `volume rm --force` for a node that was down. */
function isAbandoned(view: StoreView, volume: Volume): boolean {
  const [last] = lineageOf(volume)?.writers ?? []
  return (
    last !== undefined && view.volumesOfSlot(last.service, last.slot).some(({ spec }) => spec.Name === volume.spec.Name)
  )
}

function found(volumes: readonly [Volume, ...Volume[]]): SlotData {
  return { kind: 'found', volumes }
}

function isLowest(view: StoreView, task: Task): boolean {
  for (let slot = 1; slot < task.slot; slot++) if (isFilled(view, task.serviceId, slot)) return false
  return true
}

function isOf({ slots }: Volume, task: Task): boolean {
  return slots.some(({ service }) => service === task.serviceName)
}

/** Whether the data's lineage lists the task's slot as a writer, possibly under an earlier name of its service. */
export function hasWriter(view: StoreView, volume: Volume, task: Task): boolean {
  return namesWriter(view, lineageOf(volume), task)
}

function namesWriter(view: StoreView, lineage: Lineage | undefined, task: Task): boolean {
  return (lineage?.writers ?? []).some(
    ({ service, slot }) => slot === task.slot && (service === task.serviceName || !view.byName('service', service)),
  )
}

/**
 * Whether the volume may contain data that a slot has written. False for a volume that is only read, which the engine has filled from the
 * image, and for the volume of a global service's task.
 */
function holdsData(view: StoreView, volume: Volume): boolean {
  if (volume.slots.length > 0 || volume.presence !== 'present') return true
  const mounting = tasksMounting(view, volume.nodeId, [volume.spec.Name])
  const isOnlyRead =
    mounting.length > 0 &&
    !lineageOf(volume)?.grants &&
    tasksMounting(view, volume.nodeId, [volume.spec.Name], 'writing').length === 0
  return volume.sizeBytes !== 0 && !isOnlyRead && !mounting.some((task) => isOfGlobalService(view, task))
}

/** The node of another service's task that mounts the same source, such as a reader that has started before its writer. */
function nodeOfOtherUser(view: StoreView, task: Task, { source }: DataMount): string | undefined {
  const tasks = view
    .servicesMounting(source)
    .flatMap(({ id }) => (id === task.serviceId ? [] : view.tasksOfService(id)))
  return tasks.find((other) => other.nodeId !== '' && isLive(other) && !isOfGlobalService(view, other))?.nodeId
}

/** A node on which a user has removed a volume of this name. The user may have restored it there since the node's last survey. */
function nodeOfRemoval(view: StoreView, { name }: DataMount): string | undefined {
  return view
    .list('node')
    .find(
      ({ id, description }) =>
        description.RemovedVolumes?.some(({ Name }) => Name === name) && !view.volumeAt(id, name)?.slots.length,
    )?.id
}

/** The slot's last task may have the data of its image's volume, although no record says so yet. */
function nodeOfImageVolume(view: StoreView, task: Task, { labels }: DataMount): string | undefined {
  if (!(IMAGE_VOLUME_LABEL in labels)) return undefined
  return newest(view.tasksOfSlot(task.serviceId, task.slot).filter(({ status }) => status.container))?.nodeId
}

function byClaims(a: Volume, b: Volume): number {
  const [first, second] = [a, b].map(({ slots }) => slots.toSorted(bySeniority)[0]!)
  return bySeniority(first!, second!)
}

function byLastWriter(a: Volume, b: Volume): number {
  return compareText(lineageOf(b)?.writtenAt ?? '', lineageOf(a)?.writtenAt ?? '') || b.sizeBytes - a.sizeBytes
}
