// Compares the copies that a node has with the records. A copy's lineage decides which volume it belongs to, even if the record of another
// volume lists it. Pure.

import type { Volume } from '../../../api/objects.ts'
import type { FoundCopies } from '../../../api/volumes/commands.ts'
import { contains, firstLineage, isReverted, type Lineage, replaces } from '../../../api/volumes/lineage.ts'
import type { VolumeCopy } from '../../../api/volumes/record.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown } from '../../tasks/slots.ts'
import { recoveredOver } from '../records/leftovers.ts'
import { groupOf, lineageOf, storedAs } from '../records/volume-users.ts'

/** One completed copy of a volume on a node's disk. */
export interface FoundCopy {
  readonly id: string
  readonly generation: number
  /** When the copy was taken (RFC 3339); empty if unknown. */
  readonly takenAt: string
  readonly lineage: Lineage | undefined
}

export interface CopySurvey {
  /** For each volume id, the copy that its record should list for this node; undefined if it should list none. */
  readonly listed: ReadonlyMap<string, VolumeCopy | undefined>
  /** The corrected lineage for each volume id whose copy shows that the volume has reached a later state than its record says. */
  readonly reached: ReadonlyMap<string, Lineage>
  /** The copies that belong to no volume record; only the newest copy of each such volume is listed. */
  readonly orphans: readonly FoundCopy[]
  /** Copies of replaced or removed data that contain writes which no valid volume has. They should be kept as volumes of another name. */
  readonly copiesToKeep: readonly (FoundCopy & { readonly lineage: Lineage })[]
}

export function eachCopy(copies: readonly FoundCopies[]): readonly FoundCopy[] {
  return copies.flatMap(({ id, generations, details }) =>
    generations.map((generation, at) => ({
      id,
      generation,
      takenAt: details[at]?.takenAt ?? '',
      lineage: details[at]?.lineage,
    })),
  )
}

export function surveyCopies(view: StoreView, nodeId: string, copies: readonly FoundCopies[]): CopySurvey {
  const found = eachCopy(copies).toSorted(newestFirst)
  const owners = new Map(found.map((copy) => [copy, ownerOf(view, nodeId, copy)]))
  const passedOver = found.flatMap((copy) => {
    const owner = owners.get(copy)
    const isNewest = !found.some((other) => !other.lineage && isBefore(copy, other))
    return owner && isNewest && isPassedOver(owner, copy)
      ? [{ ...copy, lineage: firstLineage(owner.spec.Name, copy.id) }]
      : []
  })
  const owned = groupBy(found, (copy) => owners.get(copy)?.id ?? '')
  const ownerless = owned.get('') ?? []
  const listed = new Map<string, VolumeCopy | undefined>()
  const reached = new Map<string, Lineage>()
  for (const volume of new Set([...view.volumesCopiedTo(nodeId), ...owners.values()])) {
    if (!volume) continue
    const own =
      volume.nodeId === nodeId && volume.presence !== 'missing'
        ? []
        : (owned.get(volume.id) ?? []).filter((copy) => isUsable(volume, nodeId, copy))
    // A copy that was interrupted partway through a group must not hide the last copy that has all of the group's volumes.
    const isWhole = ({ generation }: FoundCopy): boolean =>
      groupOf(view, volume).every(({ id }) => owned.get(id)?.some((copy) => copy.generation === generation))
    const best = own.find(isWhole) ?? own[0]
    const [known, later] = [lineageOf(volume), own[0]?.lineage]
    if (known && later && isReverted(known, later))
      reached.set(volume.id, { ...known, state: later.state, writtenAt: later.writtenAt })
    listed.set(volume.id, best && (listing(volume, nodeId, best) ?? asListed(volume, nodeId, best)))
  }
  const heads = ownerless.filter((copy) => !ownerless.some((other) => isBefore(copy, other)))
  const isOfRemoved = ({ line }: Lineage): boolean =>
    view.list('node').some(({ description }) => description.RemovedVolumes?.some(({ Line }) => Line === line))
  const isReplaced = (lineage: Lineage): boolean =>
    isOfRemoved(lineage) ||
    recoveredOver(view, lineage.name, lineage) !== undefined ||
    relatives(view, lineage).some(([, own]) => replaces(own, lineage))
  const isKept = (lineage: Lineage): boolean =>
    view.volumesKeptFrom(lineage.name).some((kept) => kept.lineage && contains(kept.lineage, lineage))
  const isOfReplacement = ({ name, branch }: Lineage): boolean =>
    view
      .volumesNamed(name)
      .some(
        (volume) =>
          volume.isReplaced && volume.replacement?.branch === branch && !isDown(view.get('node', volume.nodeId)),
      )
  return {
    listed,
    reached,
    orphans: heads.filter(
      ({ lineage }) => !lineage || !(isReplaced(lineage) || isKept(lineage) || isOfReplacement(lineage)),
    ),
    copiesToKeep: [
      ...heads.flatMap(({ lineage, ...copy }) => (lineage && isReplaced(lineage) ? [{ ...copy, lineage }] : [])),
      ...passedOver,
    ],
  }
}

export function asListed(
  { id, meta, copies }: Pick<Volume, 'id' | 'meta' | 'copies'>,
  nodeId: string,
  copy: FoundCopy,
): VolumeCopy {
  // A copy that an earlier version has stored may have no time. Use the time of the latest earlier copy that the record lists, on any node.
  const earlier = copies.filter((one) => one.nodeId === nodeId || one.generation < copy.generation)
  const takenAt =
    copy.takenAt ||
    (earlier
      .map((one) => one.takenAt)
      .sort()
      .at(-1) ??
      meta.createdAt)
  return { nodeId, generation: copy.generation, takenAt, pauseMs: 0, ...(copy.id !== id && { storedAs: copy.id }) }
}

function ownerOf(view: StoreView, nodeId: string, copy: FoundCopy): Volume | undefined {
  const { lineage } = copy
  const named = view.get('volume', copy.id) ?? view.volumesCopiedTo(nodeId).find((one) => listing(one, nodeId, copy))
  if (!lineage) return named
  const related = relatives(view, lineage)
  // Match by stamp (the id of a volume's data) too: until the volume's own node has reported, its record may name an earlier branch than
  // the copy.
  const isSource = ([{ stamp }, own]: readonly [Volume, Lineage]): boolean =>
    own.branch === lineage.branch || (stamp === lineage.stamp && !replaces(own, lineage))
  const [source] = related.filter(isSource)
  const [descendant] = related
    .filter(([, own]) => contains(own, lineage))
    .sort(([a], [b]) => b.slots.length - a.slots.length)
  const owner = descendant?.[0].slots.length && !source?.[0].slots.length ? descendant : (source ?? descendant)
  // A volume that 0.2.0 has installed begins a new line, and keeps the copies that its record lists.
  return owner?.[0] ?? (related.length === 0 && named && isUsable(named, nodeId, copy) ? named : undefined)
}

/** Whether the volume was recovered from an older copy than this one. This compares times, and applies only to a copy without a lineage. */
function isPassedOver({ recovery }: Volume, { lineage, takenAt }: FoundCopy): boolean {
  return !lineage && recovery !== undefined && recovery.takenAt < takenAt && takenAt < recovery.at
}

function relatives(view: StoreView, lineage: Lineage): readonly (readonly [Volume, Lineage])[] {
  return view.volumesNamed(lineage.name).flatMap((volume) => {
    const own = lineageOf(volume)
    return own && (own.line === lineage.line || replaces(own, lineage)) ? [[volume, own] as const] : []
  })
}

/** Whether the copy may stand in for the volume. A copy from a different line may do so only if the volume's record already lists it. */
function isUsable(volume: Volume, nodeId: string, copy: FoundCopy): boolean {
  // Only its generation tells that a copy that 0.2.0 has stored has the data that a restore has replaced.
  if (!copy.lineage) return copy.generation > (volume.restored?.generation ?? -1)
  return (
    volume.stamp === '' || copy.lineage.line === lineageOf(volume)?.line || listing(volume, nodeId, copy) !== undefined
  )
}

function listing(volume: Volume, nodeId: string, { id, generation }: FoundCopy): VolumeCopy | undefined {
  return volume.copies.find(
    (one) => one.nodeId === nodeId && one.generation === generation && storedAs(volume, one) === id,
  )
}

function isBefore(copy: FoundCopy, other: FoundCopy): boolean {
  if (copy.lineage && other.lineage && !contains(other.lineage, copy.lineage)) return false
  if ((!copy.lineage || !other.lineage) && copy.id !== other.id) return false
  return newestFirst(other, copy) < 0
}

function newestFirst(a: FoundCopy, b: FoundCopy): number {
  const [one, other] = [a.lineage, b.lineage]
  const byData = one && other ? Number(contains(other, one)) - Number(contains(one, other)) : 0
  return byData || b.generation - a.generation || compareText(a.id, b.id)
}
