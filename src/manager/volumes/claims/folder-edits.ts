// Collects the changes that one pass of the bind keeper makes to the records of folders, because a transaction may write each only once.

import { isDeepStrictEqual } from 'node:util'
import { reportedDirectory } from '../../../api/database/source.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import type { VolumeRecord, VolumeSlot } from '../../../api/volumes/record.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { packChanges } from '../../loop/pack-changes.ts'
import type { Change, StoreView, Transaction } from '../../store/types.ts'
import { isBackedUpFolder } from '../../tasks/default-folders.ts'
import { awaitsFirstUse } from '../../tasks/folder-ties.ts'
import { isLive, isRunning } from '../../tasks/slots.ts'
import { newVolume, stackOf, updated } from './binding.ts'

type Slot = Pick<VolumeSlot, 'service' | 'slot'>

export class FolderEdits {
  readonly #view: StoreView
  readonly #context: ReconcileContext
  /** by `node/path` */
  readonly #records = new Map<string, Volume>()

  constructor(view: StoreView, context: ReconcileContext) {
    this.#view = view
    this.#context = context
  }

  /** @param notesDisk whether a node of this version notes the disk of a folder on which a task runs */
  claim(task: Task, path: string, notesDisk = false): void {
    const { nodeId, serviceId, serviceName: service, slot, spec } = task
    const now = formatTime(this.#context.nowMs)
    const record = this.#atOrNew(nodeId, path)
    const image = spec.ContainerSpec?.Image ?? ''
    const old = record.slots.find((one) => isSame(one, { service, slot }))
    // Until a task runs, its node may not have looked at it.
    const database = reportedDirectory(task, path) ?? (isRunning(task) ? undefined : old?.database)
    if (notesDisk && record.hasDatabase && isRunning(task) && !this.#view.get('node', nodeId)?.olderLevel)
      this.change(record, { hadContents: true, hasDatabase: undefined })
    const isFirstUse = (awaitsFirstUse(record) || old?.isChosen) && !record.restore && isLive(task)
    if (old?.serviceId === serviceId && old.image === image && old.database === database && !isFirstUse) return
    const { hostname } = old ?? record.leftBy?.find((one) => isSame(one, { service, slot })) ?? {}
    const { constraints } = old ?? {}
    const claim = { service, serviceId, slot, stack: stackOf(task), since: old?.since ?? now, image }
    this.change(record, { usedAt: now, ...(record.leftBy && { leftBy: without(record.leftBy, claim) }) })
    this.put(record, {
      ...claim,
      ...(database && { database }),
      ...(hostname && { hostname }),
      ...(constraints && { constraints }),
    })
  }

  /** Keeps the current guest if it has the folder backed up; otherwise two such services would replace each other endlessly. */
  visit(task: Task, path: string): void {
    const record = this.#atOrNew(task.nodeId, path)
    if (!isBackedUpFolder(this.#view, record))
      this.change(record, { guest: { service: task.serviceName, stack: stackOf(task) } })
  }

  /** Adds the claim, or replaces that of its slot. */
  put(record: Volume, claim: VolumeSlot): void {
    const { slots } = this.#current(record)
    const at = slots.findIndex((one) => isSame(one, claim))
    this.change(record, { slots: at < 0 ? [...slots, claim] : slots.with(at, claim) })
  }

  /** As `put`, for a folder with files that may have no record yet. */
  putAt(nodeId: string, path: string, claim: VolumeSlot): void {
    const record = this.#atOrNew(nodeId, path)
    this.change(record, { hadContents: true, usedAt: formatTime(this.#context.nowMs) })
    this.put(record, claim)
  }

  leave(record: Volume, claim: VolumeSlot, contents?: string): void {
    const left = { ...claim, since: formatTime(this.#context.nowMs), ...(contents && { contents }) }
    this.change(record, { leftBy: [...without(this.#current(record).leftBy ?? [], claim), left] })
    this.forget(record, claim)
  }

  /** Undoes `leave`. */
  regain(record: Volume, claim: VolumeSlot): void {
    this.change(record, { leftBy: without(this.#current(record).leftBy ?? [], claim) })
    this.put(record, claim)
  }

  forget(record: Volume, slot: Slot): void {
    this.change(record, { slots: without(this.#current(record).slots, slot) })
  }

  change(record: Volume, fields: Partial<VolumeRecord>): void {
    this.#records.set(`${record.nodeId}/${record.spec.Name}`, { ...this.#current(record), ...fields })
  }

  transactions(): readonly Transaction[] {
    const changes = [...this.#records.values()].flatMap((object): readonly Change[] => {
      const stored = this.#view.get('volume', object.id)
      if (!stored) return [{ kind: 'create', object }]
      return isDeepStrictEqual(stored, object) ? [] : [updated(object, {})]
    })
    return packChanges(changes.map((change) => [change]))
  }

  #current(record: Volume): Volume {
    return this.#records.get(`${record.nodeId}/${record.spec.Name}`) ?? record
  }

  #atOrNew(nodeId: string, path: string): Volume {
    return (
      this.#records.get(`${nodeId}/${path}`) ??
      this.#view.volumeAt(nodeId, path) ??
      newVolume(this.#context.random.id(), { spec: { Name: path, Labels: {} }, nodeId, storage: 'fixed' })
    )
  }
}

function isSame(one: Slot, other: Slot): boolean {
  return one.service === other.service && one.slot === other.slot
}

function without(claims: readonly VolumeSlot[], slot: Slot): readonly VolumeSlot[] {
  return claims.filter((one) => !isSame(one, slot))
}
