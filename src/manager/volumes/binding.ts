// Records which volumes a slot is given. The scheduler does so in the transaction that assigns the task, so that no task can write to a
// volume that the cluster does not know.

import type { Task, Volume } from '../../api/objects.ts'
import type { RequiredVolume, VolumeRecord } from '../../api/volumes/record.ts'
import { formatTime } from '../../lib/clock.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import type { Change, StoreView } from '../store/types.ts'
import { recoveryText } from './volume-texts.ts'
import { hasLastingSlot, isSlotOf, stays, trackedMounts, volumeOfSlot } from './volume-users.ts'

export interface Binding {
  readonly changes: readonly Change[]
  /** fields to store in the task */
  readonly fields: Pick<Task, 'requiredVolumes' | 'volumeNotice'>
  /** `node/name` of each record in `changes`. A second binding with one of these has to wait for the first. */
  readonly places: readonly string[]
}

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

export function updated(volume: Volume, change: Partial<VolumeRecord>): Change {
  return { kind: 'update', object: { ...volume, ...change }, expectedVersion: volume.meta.version }
}

export function removed({ id, meta }: Volume): Change {
  return { kind: 'remove', objectKind: 'volume', id, expectedVersion: meta.version }
}

export function unchanged({ id, meta }: Volume): Change {
  return { kind: 'check', objectKind: 'volume', id, expectedVersion: meta.version }
}

export function bindVolumes(view: StoreView, task: Task, nodeId: string, { nowMs, random }: ReconcileContext): Binding {
  const changes: Change[] = []
  const places: string[] = []
  const requiredVolumes: RequiredVolume[] = []
  const own = { service: task.serviceName, serviceId: task.serviceId, slot: task.slot }
  const otherSlots = ({ slots }: Volume): Volume['slots'] => slots.filter((slot) => !isSlotOf(task, slot))
  const usedAt = formatTime(nowMs)
  let volumeNotice: string | undefined
  for (const mount of trackedMounts(view, task)) {
    const { name, labels, storage } = mount
    const here = view.volumeAt(nodeId, name)
    if (!mount.writes || !hasLastingSlot(view, task)) {
      if (here) changes.push(unchanged(here))
      continue
    }
    const before = volumeOfSlot(view, task, name)
    places.push(`${nodeId}/${name}`)
    if (before && before !== here) {
      changes.push(updated(before, { slots: otherSlots(before) }))
      places.push(`${before.nodeId}/${name}`)
    }
    if (!here) {
      const object = newVolume(random.id(), {
        spec: { Name: name, Labels: labels },
        nodeId,
        storage,
        slots: [own],
        usedAt,
      })
      changes.push({ kind: 'create', object })
      continue
    }
    // Removing a stack and its volumes, then deploying it again, is the usual way to start afresh.
    const mayBeNew =
      here.copies.length === 0 && !here.move && !here.slots.some(({ serviceId }) => view.get('service', serviceId))
    const presence = mayBeNew ? 'expected' : here.presence
    changes.push(updated(here, { slots: [...otherSlots(here), own], usedAt, presence }))
    if (presence === 'present' && here.storage !== 'shared' && stays(view, task.serviceId, mount, here))
      requiredVolumes.push({ name, stamp: here.stamp })
    if (here.recovery && task.meta.createdAt <= here.recovery.at) volumeNotice ??= recoveryText(name, here.recovery)
  }
  return {
    changes,
    places,
    fields: { ...(requiredVolumes.length > 0 && { requiredVolumes }), ...(volumeNotice && { volumeNotice }) },
  }
}
