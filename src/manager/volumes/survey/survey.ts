// A survey compares the volume records of a node with the volumes and copies that the node reports, and returns the changes that repair the
// records. The node's report is authoritative: a survey only records it, and line-step.ts decides on the consequences. Pure.

import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import { type FoundVolume, type Inventory, keptName } from '../../../api/volumes/commands.ts'
import { isReverted, type Lineage, replaces } from '../../../api/volumes/lineage.ts'
import { stampsMatch, type VolumeRecord } from '../../../api/volumes/record.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import type { Change, StoreView } from '../../store/types.ts'
import { hasSuccessor } from '../../tasks/bind-data.ts'
import { isLive, mayRun } from '../../tasks/slots.ts'
import { lostNode, newVolume, presentGuest, removed, updated } from '../claims/binding.ts'
import { historyOf, isUnheard } from '../records/history.ts'
import { needsItsSnapshot, recoveredOver } from '../records/leftovers.ts'
import {
  claimOf,
  hasLastingSlot,
  isFilled,
  isImported,
  isLost,
  lineageOf,
  settingsOf,
  tasksMounting,
  trackedMounts,
  usersOf,
  type VolumeUser,
} from '../records/volume-users.ts'
import { created, NOT_REPLACED } from './found-data.ts'
import { asListed, type CopySurvey, type FoundCopy, surveyCopies } from './survey-copies.ts'

/** A volume's new size is stored only if it differs from the recorded size by more than this share. */
const SIZE_TOLERANCE = 0.01

/**
 * The node's tasks that write to a volume without a claim on it, or whose claim has no `since`. Such a task started before an upgrade, or
 * before a label was set to `stay`.
 */
export function unboundTasks(view: StoreView, nodeId: string): readonly Task[] {
  return view
    .tasksOfNode(nodeId)
    .filter(
      (task) =>
        isLive(task) &&
        mayRun(task) &&
        hasLastingSlot(view, task) &&
        !isUnheard(view, nodeId) &&
        trackedMounts(view, task).some(
          ({ name, writes, isBind }) =>
            writes && !claimOf(view, task, name)?.since && !(isBind && hasSuccessor(view, task)),
        ),
    )
}

export interface Survey {
  readonly changes: readonly Change[]
  /** True if the node has to be asked again, because some records are newer than its report or need a second change. */
  readonly isOutdated: boolean
  readonly copiesToKeep: CopySurvey['copiesToKeep']
}

export interface Asked {
  /** the store's index when the node was asked */
  readonly index: number
  /** True if copies were being deleted while the node was asked. A reported copy that no record lists may then be gone already. */
  readonly isDropping?: boolean
}

export function surveyNode(
  view: StoreView,
  nodeId: string,
  inventory: Inventory,
  asked: Asked,
  context: ReconcileContext,
): Survey {
  const pass = new SurveyPass(view, nodeId, asked, context)
  pass.repairRecords(inventory.volumes)
  pass.discover(inventory.volumes)
  const copiesToKeep = inventory.problem && inventory.copies.length === 0 ? [] : pass.repairCopies(inventory)
  pass.noteEmpty(inventory.volumes)
  return { changes: [...pass.changes.values()], isOutdated: pass.isOutdated, copiesToKeep }
}

class SurveyPass {
  /** The changes by volume id. A survey changes each record at most once. */
  readonly changes = new Map<string, Change>()
  isOutdated = false
  readonly #view: StoreView
  readonly #nodeId: string
  readonly #asked: Asked
  readonly #context: ReconcileContext
  /** names of the volumes whose records this pass creates or changes */
  readonly #touched = new Set<string>()

  constructor(view: StoreView, nodeId: string, asked: Asked, context: ReconcileContext) {
    this.#view = view
    this.#nodeId = nodeId
    this.#asked = asked
    this.#context = context
  }

  repairRecords(volumes: readonly FoundVolume[]): void {
    const view = this.#view
    const found = new Map(volumes.map((volume) => [volume.name, volume]))
    const mounts = view
      .tasksOfNode(this.#nodeId)
      .flatMap((task) => dataMounts(task).map(({ name }) => ({ name, task })))
    const mountsByName = groupBy(mounts, ({ name }) => name)
    for (const volume of view.volumesOfNode(this.#nodeId)) {
      const { Name } = volume.spec
      const tasks = (mountsByName.get(Name) ?? []).map(({ task }) => task)
      const versions = [volume.meta.version, ...(found.has(Name) ? [] : tasks.map((task) => task.statusVersion))]
      if (isFolder(Name) || this.#isOfMove(Name, found.get(Name)) || this.#isNewer(versions)) continue
      const change = repaired(view, volume, found.get(Name), tasks)
      this.#add(volume, change)
      // The data that the node now has under this name gets its record in the next pass.
      this.isOutdated ||=
        change?.kind === 'update' && change.object.kind === 'volume' && change.object.nodeId !== this.#nodeId
    }
  }

  discover(volumes: readonly FoundVolume[]): void {
    const [view, nodeId] = [this.#view, this.#nodeId]
    const hostname = view.get('node', nodeId)?.description.Hostname
    // An import creates records that name their node by its host name. Assign them to this node, as missing if the node lacks the volume.
    for (const volume of hostname ? view.volumesOfNode(hostname).filter(({ awaits }) => awaits === 'node') : []) {
      const here = view.volumeAt(nodeId, volume.spec.Name)
      this.isOutdated = true
      const isThere = isFolder(volume.spec.Name) || volumes.some(({ name }) => name === volume.spec.Name)
      if (!here)
        this.#add(volume, updated(volume, { nodeId, awaits: undefined, presence: isThere ? 'present' : 'missing' }))
      else if (!this.changes.has(here.id)) {
        this.#add(here, updated(here, { slots: [...here.slots, ...volume.slots] }))
        this.#add(volume, removed(volume))
      }
    }
    for (const found of volumes) {
      if (
        isEmptyLeftover(found) ||
        found.storage !== 'plain' ||
        view.volumeAt(nodeId, found.name) ||
        this.#touched.has(found.name)
      )
        continue
      const namesakes = view.volumesNamed(found.name)
      if (this.#isOfMove(found.name, found)) continue
      if (this.#isNewer(namesakes.map(({ meta }) => meta.version))) continue
      const change = discovered(view, nodeId, found, this.#context)
      if (change && 'object' in change && change.object.kind === 'volume') this.#add(change.object, change)
    }
  }

  repairCopies(inventory: Inventory): CopySurvey['copiesToKeep'] {
    const [view, nodeId] = [this.#view, this.#nodeId]
    const { listed, reached, orphans, copiesToKeep } = surveyCopies(view, nodeId, inventory.copies)
    for (const [id, copy] of listed) {
      const volume = view.get('volume', id)!
      const lineage = reached.get(id)
      if (volume.move || (volume.copies.find((one) => one.nodeId === nodeId) === copy && !lineage)) continue
      if (this.#isUnsettled(volume.spec.Name, copy !== undefined)) continue
      const others = volume.copies.filter((one) => one.nodeId !== nodeId)
      // If the volume's recorded node has only a copy of it, the volume has moved to an unknown node between the backup and the restore.
      const place = copy && volume.nodeId === nodeId && elsewhere(volume)
      this.#add(
        volume,
        updated(volume, { copies: copy ? [copy, ...others] : others, ...place, ...(lineage && { lineage }) }),
      )
    }
    for (const copy of orphans) {
      if (this.#isUnsettled(copiedVolumeName(copy), true)) {
        // The copy may be the slot's only remaining data, so the node does not count as reported until the copy has a record.
        this.isOutdated ||= isUnheard(view, nodeId)
        continue
      }
      const object = recordOfOrphan(nodeId, copy, this.#context)
      if (!view.volumeAt(object.nodeId, object.spec.Name)) this.#add(object, { kind: 'create', object })
    }
    return copiesToKeep.filter(({ lineage }) => !this.#isUnsettled(lineage.name, true))
  }

  /** Keeps `foundEmpty` up to date. It comes last, so that it never displaces another change of a record. */
  noteEmpty(volumes: readonly FoundVolume[]): void {
    const [view, nodeId] = [this.#view, this.#nodeId]
    const stamps = new Map(volumes.filter(isEmptyLeftover).map(({ name, stamp }) => [name, stamp]))
    for (const volume of view.list('volume')) {
      const { spec, stamp, foundEmpty } = volume
      const isHere = stamp !== '' && volume.nodeId !== nodeId && stamps.get(spec.Name) === stamp
      // Two clones of a machine must not take the note from each other.
      const isNoted = foundEmpty?.stamp === stamp && view.get('node', foundEmpty.nodeId)?.status.state === 'ready'
      if (isHere ? isNoted : foundEmpty?.nodeId !== nodeId) continue
      if (!this.changes.has(volume.id))
        this.#add(volume, updated(volume, { foundEmpty: isHere ? { nodeId, stamp } : undefined }))
    }
  }

  /** Whether the node's data of this name belongs to another node's record, because a move is installing it or has left it behind. */
  #isOfMove(name: string, found: FoundVolume | undefined): boolean {
    const nodeId = this.#nodeId
    return this.#view
      .volumesNamed(name)
      .some(
        ({ move, leftBehind }) =>
          (move?.toNodeId === nodeId && move.phase === 'installing') ||
          leftBehind.some((left) => left.nodeId === nodeId && found && stampsMatch(left.stamp, found.stamp)),
      )
  }

  /**
   * Whether the records of this name may have changed since the node made its report, so that they must not be corrected from that report.
   */
  #isUnsettled(name: string, needsCopy: boolean): boolean {
    const namesakes = this.#view.volumesNamed(name)
    if (namesakes.some(({ move }) => move)) return true
    const isChanging = this.#touched.has(name) || (needsCopy && this.#asked.isDropping === true)
    this.isOutdated ||= isChanging
    return isChanging || this.#isNewer(namesakes.map(({ meta }) => meta.version))
  }

  #isNewer(versions: readonly number[]): boolean {
    const isNewer = versions.some((version) => version > this.#asked.index)
    this.isOutdated ||= isNewer
    return isNewer
  }

  #add({ id, spec }: Volume, change: Change | undefined): void {
    if (!change) return
    this.changes.set(id, change)
    this.#touched.add(spec.Name)
  }
}

/** @param tasks all tasks of the node that mount the volume's name */
function repaired(
  view: StoreView,
  volume: Volume,
  found: FoundVolume | undefined,
  tasks: readonly Task[],
): Change | undefined {
  const { presence, stamp, copies, leftBehind, move, nodeId } = volume
  const isSame = found !== undefined && isSameData(volume, found)
  if (!isSame) {
    // Without the record, the slot takes whatever has this name next. survey-copies.ts keeps the copies.
    if (wasRemovedByName(view, volume) && !move && !volume.restore && leftBehind.length === 0) return removed(volume)
    // After a restore, a volume that a record still expects may have been created and removed since.
    const isExpected = presence === 'expected' && !isUnheard(view, nodeId)
    const mayHaveCopies = !isExpected && !tasks.some(mayRun) && settingsOf(view, [volume]).copies > 0
    const isUsed =
      (presence !== 'expected' || mayHaveCopies) &&
      (isImported(volume) || usersOf(view, volume).some((user) => !isScaledAway(view, user)))
    if (!isExpected && !move && found && isOfOtherSlots(view, volume, found))
      return updated(volume, { presence: 'missing', ...NOT_REPLACED, ...elsewhere(volume) })
    const isReplaced = found?.isEmpty === false || undefined
    const replacement = isReplaced && found?.lineage
    if (!isExpected && (copies.length > 0 || move !== undefined || volume.restore || isUsed))
      return presence === 'missing' && volume.isReplaced === isReplaced && isSameState(replacement, volume.replacement)
        ? undefined
        : updated(volume, { presence: 'missing', isReplaced, replacement })
    if (!found || (isEmptyLeftover(found) && !isExpected && volume.slots.length === 0))
      return (isExpected && tasks.some(mayRun)) || leftBehind.length > 0 || volume.restore ? undefined : removed(volume)
  }
  const isResized =
    found.sizeBytes >= 0 && Math.abs(found.sizeBytes - volume.sizeBytes) > SIZE_TOLERANCE * volume.sizeBytes
  const endings = tasks.filter((task) => !mayRun(task) && task.status.container).map(({ status }) => status.timestamp)
  const guest = volume.guest || volume.slots.length > 0 ? undefined : presentGuest(view, found.name, tasks)
  const next = {
    ...(guest && { guest }),
    presence: 'present',
    storage: found.storage,
    stamp: found.stamp || stamp,
    sizeBytes: isResized ? found.sizeBytes : volume.sizeBytes,
    mayBeFilled: (found.isEmpty && tasksMounting(view, nodeId, [found.name], 'writing').length > 0) || undefined,
    usedAt: endings.reduce((latest, time) => (time > latest ? time : latest), volume.usedAt),
  } satisfies Partial<VolumeRecord>
  const { lineage } = found
  const isKnown =
    Object.entries(next).every(([field, value]) => volume[field as keyof typeof next] === value) &&
    isSameState(lineage, volume.lineage)
  return isKnown
    ? undefined
    : updated(volume, { ...next, ...NOT_REPLACED, lineage, spec: { ...volume.spec, Labels: found.labels } })
}

function wasRemovedByName(view: StoreView, { nodeId, spec, stamp, presence }: Volume): boolean {
  const removals = presence === 'expected' ? [] : view.get('node', nodeId)?.description.RemovedVolumes
  return removals?.some(({ Name, Stamp }) => Name === spec.Name && Stamp === stamp) === true
}

/** Whether another replica's data has replaced the volume between the backup and the restore. That data needs its own record. */
function isOfOtherSlots(view: StoreView, volume: Volume, { lineage, isEmpty }: FoundVolume): boolean {
  const own = lineageOf(volume)
  if (historyOf(view) === '' || !own || !lineage || isEmpty || lineage.line === own.line || volume.slots.length === 0)
    return false
  // Data of 0.2.0 names no writers, but the record of the volume that it descends from has their claims.
  const relatives = view.volumesNamed(volume.spec.Name).filter((other) => lineageOf(other)?.line === lineage.line)
  const writers = lineage.writers.length > 0 ? lineage.writers : relatives.flatMap(({ slots }) => slots)
  return writers.length > 0 && !writers.some(({ slot }) => volume.slots.some((claim) => claim.slot === slot))
}

/** The fields that mark a volume's record as being on an unknown node. */
function elsewhere({ stamp, id }: Volume): Pick<VolumeRecord, 'nodeId' | 'awaits'> {
  return { nodeId: lostNode(stamp || id), awaits: 'copies' }
}

function isSameState(one: Lineage | undefined, other: Lineage | undefined): boolean {
  return (['stamp', 'branch', 'state', 'writtenAt'] as const).every((field) => one?.[field] === other?.[field])
}

/**
 * Whether the volume is only an empty leftover, such as a move leaves behind while ended containers still refer to the volume. An empty
 * volume that has moved to this node and was given to a writer is not a leftover.
 */
function isEmptyLeftover({ isEmpty, lineage }: FoundVolume): boolean {
  return isEmpty && !(lineage && lineage.past.length > 0 && lineage.grants > 0)
}

/** Whether the node has the record's data, or a later state of it. */
function isSameData(volume: Volume, found: FoundVolume): boolean {
  const [known, { lineage }] = [lineageOf(volume), found]
  if (known && lineage && isReverted(lineage, known)) return false
  if (known && lineage && known.branch !== lineage.branch && !isEmptyLeftover(found)) {
    if (replaces(lineage, known)) return true
    if (replaces(known, lineage)) return false
  }
  // A missing volume is recognized by its stamp (the id of its data). If the record has none, any volume with content counts, but no empty
  // one, which may be new.
  if (volume.presence === 'missing') return found.stamp === volume.stamp || (volume.stamp === '' && !found.isEmpty)
  return stampsMatch(volume.stamp, found.stamp)
}

/** Whether the slot was removed while other replicas continue with volumes of the same name. Users routinely prune such a volume. */
function isScaledAway(view: StoreView, { service, slot, mount }: VolumeUser): boolean {
  return !mount.isPerSlot && !isFilled(view, service.id, slot) && view.tasksOfService(service.id).some(isLive)
}

function discovered(
  view: StoreView,
  nodeId: string,
  found: FoundVolume,
  { nowMs, random }: ReconcileContext,
): Change | undefined {
  const { name, labels, stamp, storage, sizeBytes, lineage } = found
  const recovered = recoveredOver(view, name, lineage)
  if (recovered && !wasMounted(view, nodeId, name)) {
    // A restore that is about to install its snapshot there keeps the leftover itself.
    if (view.volumesNamed(name).some(({ move }) => move?.toNodeId === nodeId)) return undefined
    const aside = { nodeId, stamp, keepAs: keptName(name, 'replaced', formatTime(nowMs)) }
    return updated(recovered, { leftBehind: [...recovered.leftBehind, aside] })
  }
  // Look for the record of a lost volume with the same data. There is one if the machine has left and rejoined as a new node, or if a
  // backup was restored on it.
  const lost = view
    .volumesNamed(name)
    .filter((other) => !needsItsSnapshot(view, other))
    .find(
      (other) =>
        stamp !== '' && other.stamp === stamp && !other.move && isLost(view, other) && isSameData(other, found),
    )
  const known = {
    spec: { Name: name, Labels: labels },
    nodeId,
    storage,
    stamp,
    sizeBytes,
    lineage,
    presence: 'present',
  } as const
  const guest = presentGuest(view, name, view.tasksOfNode(nodeId))
  if (!lost) return created(view, random.id(), { ...known, ...(guest && { guest }) })
  const left = { nodeId: lost.nodeId, stamp, keepAs: keptName(name, 'lost', formatTime(nowMs)) }
  const copies = lost.copies.filter((copy) => copy.nodeId !== nodeId)
  return updated(lost, {
    ...known,
    copies,
    leftBehind: [...lost.leftBehind, left],
    awaits: undefined,
    ...NOT_REPLACED,
  })
}

/** Whether a task of this cluster may have used the name on the node. */
function wasMounted(view: StoreView, nodeId: string, name: string): boolean {
  return view
    .tasksOfNode(nodeId)
    .some((task) => (mayRun(task) || task.status.container) && dataMounts(task).some((mount) => mount.name === name))
}

/** Creates a volume record for a copy that belongs to no record, so that a user can see the copy, and start from it or delete it. */
function recordOfOrphan(nodeId: string, copy: FoundCopy, { nowMs, random }: ReconcileContext): Volume {
  const { lineage } = copy
  const volume = newVolume(random.id(), {
    spec: { Name: copiedVolumeName(copy), Labels: {} },
    nodeId: lostNode(lineage?.branch ?? copy.id),
    awaits: 'copies',
    storage: 'plain',
    presence: 'missing',
    stamp: lineage?.stamp ?? '',
    usedAt: lineage?.writtenAt ?? '',
    lineage,
  })
  return { ...volume, copies: [asListed(volume, nodeId, { ...copy, takenAt: copy.takenAt || formatTime(nowMs) })] }
}

function copiedVolumeName({ lineage, id }: FoundCopy): string {
  return lineage?.name ?? `copy-${id}`
}
