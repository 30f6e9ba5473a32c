// Compares volumes of one name by their lineages: which of them is the valid one, and which have diverged. A move keeps the volume's
// record, so two records describe related data only after a restore, after a machine has joined again, or after a user's choice.

import type { Volume } from '../../../api/objects.ts'
import { contains, isSpareOf, type Lineage, replaces } from '../../../api/volumes/lineage.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import type { StoreView } from '../../store/types.ts'
import { historyOf, isUnheard } from './history.ts'
import { needsItsSnapshot } from './leftovers.ts'
import { isKept, isLost, lineageOf, usersOf } from './volume-users.ts'

/** A volume's status relative to another volume. `open` means undecided until a node reports or returns, or until a move ends. */
export type Validity = 'valid' | 'replaced' | 'diverged' | 'open'

export interface Relative {
  readonly other: Volume
  readonly validity: Validity
}

/**
 * The other volumes that may be the valid version of this volume's data. Each `validity` is the status of this volume relative to the
 * other.
 */
export function relativesOf(view: StoreView, volume: Volume): readonly Relative[] {
  const own = lineageOf(volume)
  if (!own || isKept(volume) || needsItsSnapshot(view, volume)) return []
  const { Name } = volume.spec
  const relatives = view.volumesNamed(Name).flatMap((other): readonly Relative[] => {
    const theirs = other.id === volume.id ? undefined : lineageOf(other)
    const validity = theirs && validityOf(view, { volume, lineage: own }, { volume: other, lineage: theirs })
    return validity ? [{ other, validity }] : []
  })
  // Data that a node has set aside may be of a branch that replaces this volume. That proves that the cluster has continued without this
  // volume, even if no record of the later volume exists.
  const later = view.volumesKeptFrom(Name).filter((kept) => {
    const theirs = lineageOf(kept)
    return theirs && !isSpareOf(theirs, own) && replaces(theirs, own)
  })
  if (relatives.some(({ validity }) => validity === 'replaced')) return relatives
  return [...relatives, ...later.map((other): Relative => ({ other, validity: 'diverged' }))]
}

/** The volumes that have diverged from this one. Only a user can choose between them. */
export function rivalsOf(view: StoreView, volume: Volume): readonly Volume[] {
  return relativesOf(view, volume).flatMap(({ other, validity }) => (validity === 'diverged' ? [other] : []))
}

/**
 * Whether another volume may be the valid version of this volume's data. No task then starts on the volume, and it is neither copied nor
 * moved.
 */
export function isContested(view: StoreView, volume: Volume): boolean {
  return relativesOf(view, volume).some(({ validity }) => validity !== 'valid')
}

/**
 * The volumes of this name for which `isContested` holds. A thousand nodes may each have a volume of the name, so this compares only
 * volumes whose records suggest that they are related to another.
 */
export function contestedVolumes(view: StoreView, name: string): readonly Volume[] {
  const lines = groupBy(view.volumesNamed(name), (volume) => lineageOf(volume)?.line ?? volume.id)
  const suspects = [...lines.values()].flatMap((line) =>
    line.filter(
      ({ lineage, rivals, isUnexplained }) => line.length > 1 || rivals || isUnexplained || lineage?.past.length,
    ),
  )
  const related = suspects.flatMap((volume) => [volume, ...relativesOf(view, volume).map(({ other }) => other)])
  return [...new Set(related)].filter((volume) => isContested(view, volume))
}

interface Side {
  readonly volume: Volume
  readonly lineage: Lineage
}

/** The validity of `one` relative to `other`; undefined if they are unrelated. Swapping the arguments swaps `valid` and `replaced`. */
function validityOf(view: StoreView, one: Side, other: Side): Validity | undefined {
  const isReplacing = replaces(one.lineage, other.lineage) || replaces(other.lineage, one.lineage)
  if (one.lineage.line !== other.lineage.line && !isReplacing)
    return mayHaveContinuedOn(view, one, other) || mayHaveContinuedOn(view, other, one) ? 'diverged' : undefined
  const [wins, loses] = [prevails(view, one, other), prevails(view, other, one)]
  if (wins === undefined || loses === undefined) return 'open'
  if (wins && loses) return one.volume.id < other.volume.id ? 'valid' : 'replaced'
  if (wins || loses) return wins ? 'valid' : 'replaced'
  return [one, other].some(({ volume }) => isUnheard(view, volume.nodeId) && !isLost(view, volume))
    ? 'open'
    : 'diverged'
}

/** Whether `one` is valid in place of `other`; undefined if that cannot be decided until a node reports or returns. */
function prevails(view: StoreView, one: Side, other: Side): boolean | undefined {
  if (one.lineage.branch === other.lineage.branch) {
    if (!contains(one.lineage, other.lineage)) return false
    if (isLost(view, other.volume)) return true
    return !isLost(view, one.volume) && mayHaveRejoined(view, other.volume) ? undefined : false
  }
  if (isUnusedSpare(other, one))
    return isLost(view, one.volume) || isUnheard(view, one.volume.nodeId) ? undefined : true
  return !isUnusedSpare(one, other) && replaces(one.lineage, other.lineage)
}

/**
 * Whether the volume's machine may have rejoined as another node, so that two records describe the same folder. If it has, the old node is
 * marked down when its planned stop expires. False if the volume is already known to have diverged, so that a restart of its node does not
 * hide the divergence.
 */
function mayHaveRejoined(view: StoreView, { nodeId, rivals }: Volume): boolean {
  return rivals === undefined && view.get('node', nodeId)?.awayUntil !== undefined
}

/**
 * Whether `spare` was created from `parent`, was never used and has no claim, while the parent still exists. Such a volume must not win
 * over its parent, which may have newer writes.
 */
function isUnusedSpare(spare: Side, parent: Side): boolean {
  const hasNoClaim = spare.volume.slots.length === 0 && parent.volume.presence !== 'missing'
  // A volume that was made from a copy of 0.2.0 begins with one grant, as an archive does (`unpacked`).
  const {
    state,
    grants,
    writers,
    past: [origin],
  } = spare.lineage
  const isUnusedOldCopy =
    state === 1 &&
    grants === 1 &&
    writers.length === 0 &&
    origin?.state === -1 &&
    origin.branch === parent.lineage.branch
  return hasNoClaim && (isSpareOf(spare.lineage, parent.lineage) || (isUnusedOldCopy && parent.volume.slots.length > 0))
}

/**
 * Whether a slot of the `claimed` volume may have used the other, unclaimed volume between the backup and the restore. This happens if the
 * backup did not know the slot, a user gave up the claimed volume, or 0.2.0, which stored no lineage, recovered it.
 */
function mayHaveContinuedOn(view: StoreView, claimed: Side, { volume, lineage }: Side): boolean {
  const history = historyOf(view)
  if (history === '' || volume.slots.length > 0 || claimed.volume.slots.length === 0) return false
  const { writers, past, writtenAt } = lineage
  const isLater = writtenAt > claimed.lineage.writtenAt && lineage.history !== history
  if (!volume.isUnexplained && !isLater) return false
  const isRemoved = (service: string): boolean => !view.byName('service', service)
  // The claims of a removed service count too: a user who removes a stack has not chosen one of the volumes by that.
  const claims = [
    ...usersOf(view, claimed.volume).map(({ service, slot }) => ({ service: service.spec.Name ?? '', slot })),
    ...claimed.volume.slots.filter(({ service }) => isRemoved(service)),
  ]
  if (writers.length + past.length === 0) return volume.isUnexplained === true && claims.length > 0
  const isSameSlot = (service: string, slot: number): boolean =>
    claims.some(
      (claim) => claim.slot === slot && (claim.service === service || isRemoved(service) || isRemoved(claim.service)),
    )
  return writers.some(({ service, slot }) => isSameSlot(service, slot))
}
