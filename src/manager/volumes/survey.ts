// Compares the records of a node with the volumes that the node has, and returns the changes that mend the records. Pure.

import type { Task, Volume } from '../../api/objects.ts'
import { dataMounts, isVolumeName } from '../../api/volumes/mounts.ts'
import { type FoundVolume, type Inventory, keptName, MAX_VOLUMES_PER_NODE } from '../../api/volumes/orders.ts'
import { stampsMatch, type VolumeRecord } from '../../api/volumes/record.ts'
import { formatTime } from '../../lib/clock.ts'
import { CodedError } from '../../lib/errors.ts'
import { groupBy } from '../../lib/group-by.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { isLive, mayRun } from '../orchestrator/slots.ts'
import { closedNodes } from '../scheduler/volume-filter.ts'
import type { Change, StoreView } from '../store/types.ts'
import { newVolume, removed, updated } from './binding.ts'
import {
  hasLastingSlot,
  isFilled,
  isLost,
  trackedMounts,
  usersOf,
  type VolumeUser,
  volumeOfSlot,
} from './volume-users.ts'

/** Smaller changes of size are not worth a write. */
const SIZE_TOLERANCE = 0.01
const MAX_LABELS_LENGTH = 16 * 1024

/** @throws {CodedError} MALFORMED */
export function parseInventory(result: unknown): Inventory {
  const { volumes, copies, problem, rsync, hasReflinks, freeBytes } = (result ?? {}) as Inventory
  if (![volumes, copies].every((list) => Array.isArray(list) && list.length <= MAX_VOLUMES_PER_NODE)) {
    throw new CodedError('MALFORMED', `the node's list of volumes is malformed, or longer than ${MAX_VOLUMES_PER_NODE}`)
  }
  const parse = ({ name, stamp, storage, labels, isEmpty, sizeBytes }: FoundVolume): FoundVolume => {
    const texts = Object.entries(labels).filter(([, value]) => typeof value === 'string')
    return {
      name: String(name).slice(0, 1024),
      stamp: String(stamp).slice(0, 64),
      storage: storage === 'shared' || (storage === 'plain' && isVolumeName(name)) ? storage : 'fixed',
      labels: texts.join().length <= MAX_LABELS_LENGTH ? Object.fromEntries(texts) : {},
      isEmpty: isEmpty === true,
      sizeBytes: Number.isFinite(sizeBytes) ? sizeBytes : -1,
    }
  }
  return {
    volumes: volumes.map(parse),
    copies: copies.map(({ id, generations }) => ({ id: String(id), generations: generations.map(Number) })),
    problem: String(problem),
    rsync: String(rsync),
    hasReflinks: hasReflinks === true,
    freeBytes: Number(freeBytes),
  }
}

/** The node's tasks that were assigned without a record: before an upgrade, or before a label said `stay`. */
export function unboundTasks(view: StoreView, nodeId: string): readonly Task[] {
  return view
    .tasksOfNode(nodeId)
    .filter(
      (task) =>
        isLive(task) &&
        mayRun(task) &&
        hasLastingSlot(view, task) &&
        trackedMounts(view, task).some(({ name, writes }) => writes && !volumeOfSlot(view, task, name)),
    )
}

export interface Survey {
  readonly changes: readonly Change[]
  /** Some records are newer than the inventory, so the node has to be asked again. */
  readonly isOutdated: boolean
}

/** @param askedIndex the store's index when the node was asked */
export function surveyNode(
  view: StoreView,
  nodeId: string,
  inventory: Inventory,
  askedIndex: number,
  context: ReconcileContext,
): Survey {
  const found = new Map(inventory.volumes.map((volume) => [volume.name, volume]))
  const mounts = view.tasksOfNode(nodeId).flatMap((task) => dataMounts(task).map(({ name }) => ({ name, task })))
  const mountsByName = groupBy(mounts, ({ name }) => name)
  const changes: Change[] = []
  let isOutdated = false
  const isNewer = (...versions: readonly number[]): boolean => {
    const newer = versions.some((version) => version > askedIndex)
    isOutdated ||= newer
    return newer
  }
  for (const volume of view.volumesOfNode(nodeId)) {
    const { Name } = volume.spec
    const tasks = (mountsByName.get(Name) ?? []).map(({ task }) => task)
    if (
      Name.startsWith('/') ||
      isNewer(volume.meta.version, ...(found.has(Name) ? [] : tasks.map((task) => task.statusVersion)))
    )
      continue
    changes.push(...mended(view, volume, found.get(Name), tasks))
  }
  for (const volume of found.values()) {
    if (volume.isEmpty || volume.storage !== 'plain' || view.volumeAt(nodeId, volume.name)) continue
    const namesakes = view.volumesNamed(volume.name)
    if (namesakes.some((other) => closedNodes(other).includes(nodeId) || isNewer(other.meta.version))) continue
    changes.push(discovered(view, nodeId, volume, context))
  }
  const generations = new Map(inventory.copies.map((copy) => [copy.id, copy.generations]))
  for (const volume of inventory.problem ? [] : view.volumesCopiedTo(nodeId)) {
    const copies = volume.copies.filter(
      (copy) => copy.nodeId !== nodeId || generations.get(volume.id)?.includes(copy.generation),
    )
    if (copies.length < volume.copies.length && !volume.move && !isNewer(volume.meta.version))
      changes.push(updated(volume, { copies }))
  }
  return { changes, isOutdated }
}

/** @param tasks all tasks of the node that mount the volume's name */
function mended(
  view: StoreView,
  volume: Volume,
  found: FoundVolume | undefined,
  tasks: readonly Task[],
): readonly Change[] {
  const { presence, stamp, copies, leftBehind, move } = volume
  if (!found || !stampsMatch(stamp, found.stamp)) {
    const isMissed =
      presence !== 'expected' &&
      (copies.length > 0 || move !== undefined || usersOf(view, volume).some((user) => !isScaledAway(view, user)))
    if (isMissed) return presence === 'missing' ? [] : [updated(volume, { presence: 'missing' })]
    if (!found) return tasks.some(mayRun) || leftBehind.length > 0 ? [] : [removed(volume)]
  }
  // A volume without a stamp may be a new, empty one.
  if (presence === 'missing' && found.stamp !== stamp) return []
  const isResized =
    found.sizeBytes >= 0 && Math.abs(found.sizeBytes - volume.sizeBytes) > SIZE_TOLERANCE * volume.sizeBytes
  const endings = tasks.filter((task) => !mayRun(task) && task.status.container).map(({ status }) => status.timestamp)
  const next = {
    presence: 'present',
    storage: found.storage,
    stamp: found.stamp || stamp,
    sizeBytes: isResized ? found.sizeBytes : volume.sizeBytes,
    usedAt: endings.reduce((latest, time) => (time > latest ? time : latest), volume.usedAt),
  } satisfies Partial<VolumeRecord>
  const isSame = Object.entries(next).every(([field, value]) => volume[field as keyof typeof next] === value)
  return isSame ? [] : [updated(volume, { ...next, spec: { ...volume.spec, Labels: found.labels } })]
}

/** Whether the slot is gone while other replicas go on with volumes of the same name. Pruning such a volume is routine. */
function isScaledAway(view: StoreView, { service, slot, mount }: VolumeUser): boolean {
  return !mount.isPerSlot && !isFilled(view, service.id, slot) && view.tasksOfService(service.id).some(isLive)
}

function discovered(view: StoreView, nodeId: string, found: FoundVolume, { nowMs, random }: ReconcileContext): Change {
  const { name, labels, stamp, storage, sizeBytes } = found
  // The same data under a new node: its machine has left and joined again, or a backup was restored there.
  const lost = view
    .volumesNamed(name)
    .find((other) => stamp !== '' && other.stamp === stamp && !other.move && isLost(view, other))
  if (!lost) {
    const given = { spec: { Name: name, Labels: labels }, nodeId, storage, stamp, sizeBytes }
    return { kind: 'create', object: newVolume(random.id(), { ...given, presence: 'present' }) }
  }
  const left = { nodeId: lost.nodeId, stamp, keepAs: keptName(name, 'lost', formatTime(nowMs)) }
  const copies = lost.copies.filter((copy) => copy.nodeId !== nodeId)
  return updated(lost, { nodeId, presence: 'present', sizeBytes, copies, leftBehind: [...lost.leftBehind, left] })
}
