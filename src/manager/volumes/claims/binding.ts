// Records which volumes a slot is given. The scheduler does so in the transaction that assigns the task, so that no task can write to a
// volume that the cluster does not know.

import { isDeepStrictEqual } from 'node:util'
import { asItsReplica } from '../../../api/hooks/step-job.ts'
import type { DataMount } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { RequiredVolume, VolumeRecord, VolumeSlot } from '../../../api/volumes/record.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { sharedBindNotice } from '../../placement/shared-binds.ts'
import type { Binding } from '../../scheduler/volume-placement.ts'
import { type Change, type StoreView, updateTo } from '../../store/types.ts'
import { unchanged } from '../../store/unchanged.ts'
import { borrowedFolders } from '../../tasks/folder-ties.ts'
import { mountSettings } from '../../tasks/mount-settings.ts'
import { isOfGlobalService } from '../../tasks/service-settings.ts'
import { sharesVolume } from '../../tasks/shared-volumes.ts'
import { mayRun } from '../../tasks/slots.ts'
import { unheardNodes } from '../records/history.ts'
import { nodeName, nounOf, recoveryText, toSecond, volumeReference } from '../records/volume-texts.ts'
import {
  claimOf,
  hasLastingSlot,
  isImported,
  isSlotOf,
  lineageOf,
  trackedMounts,
  volumeOfSlot,
} from '../records/volume-users.ts'
import { stopAloneAfterMs } from './fence.ts'
import { volumesOfOthers } from './needed-volumes.ts'
import { bySeniority, seniorityOfNew } from './seniority.ts'
import { hasWriter, type SlotData, slotData } from './slot-data.ts'

export function newVolume(
  id: string,
  given: Pick<VolumeRecord, 'spec' | 'nodeId' | 'storage'> & Partial<VolumeRecord>,
): Volume {
  const empty = { stamp: '', slots: [], usedAt: '', sizeBytes: -1, copies: [], leftBehind: [], copyRequests: [] }
  return {
    kind: 'volume',
    id,
    meta: { version: 0, createdAt: '', updatedAt: '' },
    presence: 'expected',
    ...empty,
    ...given,
  }
}

/** The record of a volume that no node has, and that a restore is to bring. It is a plain volume or a folder, without driver options. */
export function newAbsentVolume(
  id: string,
  given: Pick<VolumeRecord, 'spec' | 'restore'> & Partial<Pick<VolumeRecord, 'slots' | 'guest'>>,
): Volume {
  const storage = isFolder(given.spec.Name) ? 'fixed' : 'plain'
  return newVolume(id, { nodeId: lostNode(id), awaits: 'copies', storage, presence: 'missing', ...given })
}

/** A placeholder id for the unknown node of a volume. */
export function lostNode(id: string): string {
  return `lost-${id.slice(0, 8)}`
}

export function updated(volume: Volume, change: Partial<VolumeRecord>): Change {
  return updateTo({ ...volume, ...change })
}

export function removed({ id, meta }: Volume): Change {
  return { kind: 'remove', objectKind: 'volume', id, expectedVersion: meta.version }
}

export function bindVolumes(view: StoreView, given: Task, nodeId: string, context: ReconcileContext): Binding {
  const task = asItsReplica(given)
  const mounts = trackedMounts(view, task).filter((mount) => !(mount.isBind && isAdded(task, mount)))
  const bound = mounts.map((mount) => bindMount(view, task, nodeId, mount, context))
  const written = mounts.flatMap((mount) =>
    mount.writes
      ? [{ mount, settings: mountSettings(view, task.serviceId, mount, view.volumeAt(nodeId, mount.name)) }]
      : [],
  )
  const requiredVolumes = bound.flatMap(({ required }) => required ?? [])
  const borrowed = given.nodeId ? [] : borrowedFolders(view, task, nodeId)
  const notices = [
    ...bound.map(({ notice }) => notice),
    ...borrowed.map((own) => borrowText(view, own, nodeId)),
    sharedBindNotice(view, given, nodeId),
  ]
  const volumeNotice = [...new Set(notices.filter(Boolean))].join('; ')
  const soleWriterOf = written.flatMap(({ mount, settings }) => (settings.hasOneWriter ? [mount.name] : []))
  const aloneMs = hasLastingSlot(view, task)
    ? Math.min(...written.map(({ settings }) => stopAloneAfterMs(task, settings)))
    : Infinity
  const changes = bound.flatMap((one) => one.changes)
  return {
    changes,
    places: changes.flatMap((change) =>
      'object' in change && change.object.kind === 'volume' ? placesOf(view, task, change.object) : [],
    ),
    fields: {
      ...(requiredVolumes.length > 0 && { requiredVolumes }),
      ...(volumeNotice && { volumeNotice }),
      ...(soleWriterOf.length > 0 && { soleWriterOf }),
      ...(aloneMs < Infinity && { stopAloneAfterMs: aloneMs }),
    },
  }
}

/**
 * Lets the slot of a waiting task claim the existing volumes that it waits for, such as those of a renamed service. Without a claim,
 * copies, drains and the checks of `node rm` would ignore these volumes.
 */
export function claimFoundData(view: StoreView, given: Task): Pick<Binding, 'changes' | 'places'> {
  const task = asItsReplica(given)
  const volumes = (hasLastingSlot(view, task) ? trackedMounts(view, task) : []).flatMap((mount) => {
    const data = slotData(view, task, mount)
    return mount.writes && !isAdded(task, mount) && data.kind === 'found' ? [data.volumes[0]] : []
  })
  return {
    changes: volumes.map((volume) => updateTo(claimedBy(view, task, volume))),
    places: volumes.flatMap((volume) => placesOf(view, task, volume)),
  }
}

/** Whether only a one-off command has the mount, and not the replica that it stands for. */
function isAdded({ oneOff }: Task, { source }: DataMount): boolean {
  return oneOff?.addedSources?.includes(source) === true
}

/** The record of found data, once the task's slot has claimed it. */
export function claimedBy(view: StoreView, task: Task, volume: Volume): Volume {
  const claim = newClaim(task, volume.spec.Name, seniorityOfNew(view, task, inUseSince(volume)))
  return { ...volume, slots: [...volume.slots, claim], isUnexplained: undefined }
}

function newClaim(task: Task, name: string, since: string): VolumeSlot {
  const { serviceId } = task.standsFor ?? task
  const image = task.spec.ContainerSpec?.Image ?? ''
  const target = task.spec.ContainerSpec?.Mounts?.find(({ Source }) => Source === name)?.Target
  return {
    service: task.serviceName,
    serviceId,
    slot: task.slot,
    stack: stackOf(task),
    since,
    image,
    ...(target && { target }),
  }
}

/**
 * The time of the volume's oldest claim, or else of its record. A slot that takes over the data gets this time as the `since` of its claim
 * (seniority.ts).
 */
function inUseSince({ slots, meta }: Volume): string {
  return slots.toSorted(bySeniority)[0]?.since ?? meta.createdAt
}

/** A replica that shares the volume takes its name on all nodes, so that the next replica sees its claim before it gets a node. */
function placesOf(view: StoreView, task: Task, { nodeId, spec }: Volume): readonly string[] {
  return [`${nodeId}/${spec.Name}`, ...(sharesVolume(view, task, spec.Name) ? [`*/${spec.Name}`] : [])]
}

interface BoundMount {
  readonly changes: readonly Change[]
  readonly required?: RequiredVolume | undefined
  readonly notice?: string | undefined
}

function bindMount(
  view: StoreView,
  task: Task,
  nodeId: string,
  mount: DataMount,
  context: ReconcileContext,
): BoundMount {
  const { name, labels, storage, writes } = mount
  const here = view.volumeAt(nodeId, name)
  const data = isOfGlobalService(view, task) ? ({ kind: 'any' } as const) : slotData(view, task, mount)
  const notice = startNotice(view, task, mount, data, nodeId)
  const usedAt = formatTime(context.nowMs)
  const create = (slots: Volume['slots']): Change => ({
    kind: 'create',
    object: newVolume(context.random.id(), { spec: { Name: name, Labels: labels }, nodeId, storage, slots, usedAt }),
  })
  if (!writes || !hasLastingSlot(view, task) || isAdded(task, mount)) {
    const isTied = data.kind === 'found' && here !== undefined && !mayBeNew(view, here)
    // Create a record, so that services that start after a job find what it has written.
    const changes = here ? [visited(view, task, mount, here)] : writes && data.kind !== 'any' ? [create([])] : []
    return { changes, notice, required: isTied ? requirement(here) : undefined }
  }
  const before = volumeOfSlot(view, task, name)
  const since =
    claimOf(view, task, name)?.since ??
    seniorityOfNew(view, task, data.kind === 'found' && here ? inUseSince(here) : usedAt)
  const { image, hostname } = claimOf(view, task, name) ?? {}
  const own = { ...newClaim(task, name, since), ...(image && { image }), ...(hostname && { hostname }) }
  const otherSlots = ({ slots }: Volume): Volume['slots'] => slots.filter((slot) => !isSlotOf(task, slot))
  const isRebalanced = task.origin?.kind === 'move' && !mayRun(task)
  if (before && before !== here && data.kind === 'own' && !isRebalanced) {
    const keep = updated(before, { slots: [...otherSlots(before), own] })
    return { changes: here ? [keep, updated(here, { usedAt })] : [keep], notice, required: here && requirement(here) }
  }
  const left = before && before !== here ? [updated(before, { slots: otherSlots(before) })] : []
  if (!here) return { changes: [...left, create([own])], notice }
  const slots = [...otherSlots(here), own]
  const presence = mayBeNew(view, here) && !mayRun(task) ? 'expected' : here.presence
  const required = data.kind === 'any' || presence !== 'present' ? undefined : requirement(here)
  return {
    changes: [...left, updated(here, { slots, usedAt, presence, isUnexplained: undefined, guest: undefined })],
    notice,
    required,
  }
}

/**
 * A job or global task takes no claim on the volume. If a global task writes to it, the task's service is only noted in the volume's field
 * `guest`.
 */
function visited(view: StoreView, task: Task, { writes }: DataMount, volume: Volume): Change {
  const guest = asGuest(task)
  const isNew = writes && isOfGlobalService(view, task) && !isDeepStrictEqual(guest, volume.guest)
  return isNew ? updated(volume, { guest }) : unchanged(volume)
}

/** The global service that writes to this volume now. Its first task creates the volume, so there was no record to note it in. */
export function presentGuest(view: StoreView, name: string, tasks: readonly Task[]): Volume['guest'] {
  const writes = (task: Task): boolean => trackedMounts(view, task).some((mount) => mount.writes && mount.name === name)
  const writer = tasks.find((task) => mayRun(task) && isOfGlobalService(view, task) && writes(task))
  return writer && asGuest(writer)
}

function asGuest(task: Task): Volume['guest'] {
  return { service: task.serviceName, stack: stackOf(task) }
}

export function stackOf({ serviceLabels }: Task): string {
  return serviceLabels[STACK_LABEL] ?? ''
}

/**
 * Whether a task may start on a new, empty volume if this one is gone from its node. That is allowed because users commonly reset a stack
 * by removing it with its volumes and deploying it again.
 */
function mayBeNew(view: StoreView, volume: Volume): boolean {
  const { copies, move, restore, restored, slots, usedAt } = volume
  return (
    copies.length === 0 &&
    !move &&
    !restore &&
    !(restored && usedAt <= restored.at) &&
    !isImported(volume) &&
    !slots.some(({ serviceId }) => view.get('service', serviceId))
  )
}

function requirement(volume: Volume): RequiredVolume | undefined {
  const { spec, stamp, presence, storage } = volume
  if (presence !== 'present' || storage === 'shared') return undefined
  const lineage = lineageOf(volume)
  return { name: spec.Name, stamp, ...(lineage && { reached: { branch: lineage.branch, state: lineage.state } }) }
}

function borrowText(view: StoreView, own: Volume, nodeId: string): string {
  const [lender] = view.volumeAt(nodeId, own.spec.Name)?.slots ?? []
  const lent = lender ? `, and it writes to the ${nounOf(own)} of replica ${lender.slot}` : ''
  return `runs without its own data: that stays in ${volumeReference(view, own)}${lent}`
}

/** The notice for a task that does not start on its slot's newest data. `service ps` shows only its first 30 characters. */
function startNotice(
  view: StoreView,
  task: Task,
  mount: DataMount,
  data: SlotData,
  nodeId: string,
): string | undefined {
  const { name, writes } = mount
  const here = view.volumeAt(nodeId, name)
  if (data.kind === 'own' && data.volume !== here) return borrowText(view, data.volume, nodeId)
  const restored = here?.restored?.stamp === here?.stamp ? here?.restored : undefined
  if (here && restored && !restored.forCopy && (task.meta.createdAt <= restored.at || here.usedAt <= restored.at))
    return `runs on a restored backup: the volume ${name} has its data of ${toSecond(restored.takenAt)}`
  if (here?.recovery && (task.meta.createdAt <= here.recovery.at || here.usedAt <= here.recovery.at))
    return recoveryText(name, here.recovery)
  const former =
    isOfGlobalService(view, task) && view.volumesOfService(task.serviceName).find((one) => one.spec.Name === name)
  if (former && former !== here) return `runs without its earlier data: that stays in ${volumeReference(view, former)}`
  const ofOthers = volumesOfOthers(view, task, mount)
  const passedOver =
    ('passedOver' in data && data.passedOver) || (here && ofOthers.includes(here) ? undefined : ofOthers[0])
  if (passedOver && passedOver !== here)
    return `runs without the data of ${volumeReference(view, passedOver)}, on a volume of its own node`
  if (data.kind !== 'none') return undefined
  const kept = view.volumesKeptFrom(name).findLast((volume) => writes && hasWriter(view, volume, task))
  if (kept) return `runs without its earlier data: that is kept as ${volumeReference(view, kept)}`
  const [silent] = unheardNodes(view)
  return silent && `may lack its data: node ${nodeName(view, silent.id)} has not reported its volumes since the restore`
}
