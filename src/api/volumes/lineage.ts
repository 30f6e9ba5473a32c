// A lineage records the ancestry of a volume's data. A node stores one beside each volume, each copy, and each kept volume, which preserves
// replaced data under another name. The store is only an index of the lineages, because after a restore it can be older than the disks.
// Comparing two lineages needs no clock.

import { createHash } from 'node:crypto'
import { parseTime } from '../../lib/time/clock.ts'
import { asItsReplica, type StandsFor } from '../hooks/step-job.ts'

/** The most ancestors that a lineage lists. Two volumes whose common ancestor is older count as diverged, which is the safe answer. */
const MAX_PAST = 32
const MAX_WRITERS = 16
export const MAX_HOLDERS = 16
const MAX_TEXT = 255
/** Minimum interval between new states of a volume in use, because each new state costs a write to the store. */
const STATE_EVERY_MS = 60_000

export interface Lineage {
  /** an id that is the same in all data that descends from one volume */
  readonly line: string
  /**
   * The id of the data's branch. A new branch starts when data becomes a volume (by a move, a recovery, an archive or a user's choice), and
   * when somebody changes a kept volume (see KEPT_LABEL).
   */
  readonly branch: string
  /** Increases whenever the data may have changed. 0: the branch still has only its initial data. */
  readonly state: number
  /** how many times the cluster has given a task write access to this branch */
  readonly grants: number
  /** the branches that this one replaces, its parent first */
  readonly past: readonly PastBranch[]
  /** the volume's name; a copy or a kept volume is stored under a different name */
  readonly name: string
  /**
   * The stamp (`VolumeRecord.stamp`) of the volume that the lineage describes. The lineage is invalid for a volume with another stamp,
   * because 0.2.0 may have replaced the stored data without updating the lineage.
   */
  readonly stamp: string
  /** the slots that wrote most recently, the latest first */
  readonly writers: readonly { readonly service: string; readonly slot: number }[]
  /** when a writer last used the data (RFC 3339, the node's clock); empty if unknown */
  readonly writtenAt: string
  /** when the data was last copied or installed (RFC 3339, the node's clock); empty: never */
  readonly stillAt: string
  /** ids of the nodes that have copies of this data; a later branch may have begun from any of these copies */
  readonly holders: readonly string[]
  /** the last `Cluster.history.id` under which this branch was the valid one */
  readonly history: string
}

export interface PastBranch {
  readonly branch: string
  /** the data contains the writes of this past branch up to this state; -1: it contains none of them */
  readonly state: number
  /** the `grants` that this past branch was known to have when it was replaced; -1 if it was not replaced */
  readonly grants: number
}

/** The initial lineage of a volume. It is deterministic, so nodes and managers compute the same value. */
export function firstLineage(name: string, stamp: string): Lineage {
  const unknown = { past: [], writers: [], writtenAt: '', stillAt: '', holders: [], history: '' }
  const branch = branchOf(name, stamp)
  return { line: branch, branch, state: 1, grants: 0, name, stamp, ...unknown }
}

/** The id of a new branch. It includes a hash of the volume's name, because volumes that moved together have the same stamp. */
export function branchOf(name: string, stamp: string): string {
  return `${stamp}-${createHash('sha256').update(name).digest('hex').slice(0, 8)}`
}

/**
 * The lineage after a task has been given write access, which is recorded before its container starts. A task of a global service is not
 * added to `writers`, because the scheduler did not choose its node.
 */
export function granted(
  lineage: Lineage,
  task: {
    readonly serviceName: string
    readonly slot: number
    readonly placement?: unknown
    readonly standsFor?: StandsFor
  },
  at: string,
): Lineage {
  const { serviceName, slot, placement } = asItsReplica(task)
  const others = lineage.writers.filter((one) => one.service !== serviceName || one.slot !== slot)
  const writers = [...(slot > 0 || placement ? [{ service: serviceName, slot }] : []), ...others].slice(0, MAX_WRITERS)
  return { ...changed(lineage), grants: lineage.grants + 1, writers, writtenAt: at }
}

/**
 * The lineage after the node, while listing its volumes, has found a container writing to this one. The state is increased, so that the
 * cluster can detect it if the disk is later reverted. If `history` is new, as after a restore, `grants` is increased too, so that a branch
 * that has replaced this one no longer supersedes the writes (see `replaces`).
 */
export function confirmed(lineage: Lineage, history: string, at: string): Lineage {
  if (lineage.history !== history && history !== '')
    return { ...changed(lineage), grants: lineage.grants + 1, history, writtenAt: at }
  const isRecent = Math.abs(parseTime(at) - parseTime(lineage.writtenAt)) < STATE_EVERY_MS
  return isRecent ? lineage : { ...changed(lineage), writtenAt: at }
}

export function changed(lineage: Lineage): Lineage {
  return { ...lineage, state: lineage.state + 1 }
}

/**
 * Gives a kept volume (see KEPT_LABEL) its own branch, before its data changes. Until now it may share the branch of its original. If two
 * disks counted the states of one branch, equal numbers would stand for different data. `grants: -1` records that the new branch does not
 * replace the original.
 */
export function branchedOff(kept: Lineage): Lineage {
  const branch = `${kept.stamp}-kept`
  if (kept.branch === branch) return kept
  const past = [{ branch: kept.branch, state: kept.state, grants: -1 }, ...kept.past].slice(0, MAX_PAST)
  return { ...kept, branch, state: 1, past }
}

/**
 * Returns the lineages for a new copy (`copy`) and for the volume that is being copied (`own`). Each copy gets a new state, because
 * programs outside the cluster may have written since the last copy.
 * @param isWritten whether a container continues to write to the volume after the copy
 */
export function captured(
  lineage: Lineage,
  given: Pick<Lineage, 'name' | 'holders' | 'history' | 'stillAt'>,
  isWritten: boolean,
): { readonly copy: Lineage; readonly own: Lineage } {
  const copy = { ...changed(lineage), ...given, ...(isWritten && { writtenAt: given.stillAt }) }
  return { copy, own: isWritten ? changed(copy) : copy }
}

export interface Branching extends Pick<Lineage, 'branch' | 'stamp' | 'history' | 'stillAt'> {
  /** the data that the new branch replaces, as far as the cluster knows it */
  readonly replaces: readonly Lineage[]
}

/** The lineage after a copy becomes the volume. If the copy has no lineage, it is unknown which writes it contains. */
export function installed(name: string, copy: Lineage | undefined, branching: Branching): Lineage {
  return copy ? branched(copy, branching) : unpacked(name, branching)
}

function branched(parent: Lineage, { replaces, ...given }: Branching): Lineage {
  const own = (lineage: Lineage): readonly PastBranch[] => [
    { branch: lineage.branch, state: lineage.state, grants: lineage.grants },
    ...lineage.past,
  ]
  const past = new Map<string, PastBranch>()
  const lacking = replaces.map((lineage) => own(lineage).map((one) => ({ ...one, state: -1 })))
  const [first, ...earlier] = own(parent)
  // The directly replaced branches come before older ancestors, so that MAX_PAST drops the older ones first.
  for (const one of [first!, ...lacking.map(([head]) => head!), ...earlier, ...lacking.flat()]) {
    const { state = -1, grants = 0 } = past.get(one.branch) ?? {}
    past.set(one.branch, { ...one, state: Math.max(state, one.state), grants: Math.max(grants, one.grants) })
  }
  return { ...parent, ...given, state: 0, grants: 0, holders: [], past: [...past.values()].slice(0, MAX_PAST) }
}

/** The lineage after a user has chosen this data as the valid version. */
export function chosen(parent: Lineage, branching: Branching): Lineage {
  return { ...branched(parent, branching), state: 1, grants: 1 }
}

/** The lineage after an archive replaces the data. The new branch contains none of the writes of the old branches. */
export function unpacked(name: string, branching: Branching): Lineage {
  const fresh = firstLineage(name, branching.stamp)
  const { line, writers } = branching.replaces[0] ?? fresh
  const { past, ...rest } = chosen({ ...fresh, branch: '', line, writers }, branching)
  return { ...rest, past: past.slice(1), writtenAt: branching.stillAt }
}

/** What a volume is known to have reached. Without `past`, only an earlier state of the same branch can be recognized. */
export type Reached = Pick<Lineage, 'branch' | 'state'> & Partial<Pick<Lineage, 'past'>>

/** Whether the volume was reverted to an earlier state, for example by restoring an older disk or snapshot. */
export function isReverted(found: Reached, known: Reached): boolean {
  return found.branch === known.branch && found.state < known.state
}

/** Whether the volume was reverted to an earlier state, or to a branch that an archive or a user's choice has replaced. */
export function isOlder(found: Lineage, known: Reached): boolean {
  if (found.branch === known.branch) return isReverted(found, known)
  const { branch, past = [] } = known
  return replaces({ past }, found) && !found.past.some((one) => one.branch === branch)
}

/** Whether `one` has every write of `other`. */
export function contains(one: Lineage, other: Lineage): boolean {
  const has = ({ branch, state }: Pick<PastBranch, 'branch' | 'state'>): boolean =>
    (branch === one.branch ? one.state : (one.past.find((past) => past.branch === branch)?.state ?? -1)) >= state
  const [parent] = other.past
  return has(other) || (other.state === 0 && parent !== undefined && has(parent))
}

/** Whether the cluster has replaced `other` with `one`, and no task was granted write access to `other` since. */
export function replaces(one: Pick<Lineage, 'past'>, other: Lineage): boolean {
  return one.past.some(({ branch, grants }) => branch === other.branch && grants >= other.grants)
}

/** Whether `one` was created from `other` and never used, as after a move that failed at its last step. */
export function isSpareOf(one: Lineage, other: Lineage): boolean {
  return one.state === 0 && one.past[0]?.branch === other.branch
}

/**
 * Whether the copy `older` can be deleted without loss as long as `newer` is kept. Copies without a lineage were stored by 0.2.0; the
 * newer copy is then assumed to contain the older one.
 */
export function covers(newer: Lineage | undefined, older: Lineage | undefined): boolean {
  return !newer || !older || contains(newer, older)
}

/** The generations of copies that the next copy may overwrite: those below `keep` whose writes are all in a generation from `keep` on. */
export function reusableGenerations(copies: ReadonlyMap<number, Lineage | undefined>, keep: number): readonly number[] {
  const staying = [...copies].filter(([generation]) => generation >= keep)
  return [...copies]
    .filter(([generation, older]) => generation < keep && staying.some(([, newer]) => covers(newer, older)))
    .map(([generation]) => generation)
}

/** Parses a lineage from a disk or from another node; undefined if the value is not a valid lineage. */
export function parseLineage(value: unknown): Lineage | undefined {
  const given = (value ?? {}) as Lineage
  const { line, branch, state, grants, past, name, stamp, writers, writtenAt, stillAt, holders, history } = given
  const isText = (text: unknown): boolean => typeof text === 'string' && text.length <= MAX_TEXT
  const isList = <T>(list: readonly T[], most: number, isItem: (item: T) => boolean): boolean =>
    Array.isArray(list) && list.length <= most && list.every((item: T) => item !== null && isItem(item))
  const isValid =
    [line, branch, name, stamp, writtenAt, stillAt, history].every(isText) &&
    [state, grants].every(Number.isSafeInteger) &&
    isList(past, MAX_PAST, (one) => isText(one.branch) && [one.state, one.grants].every(Number.isSafeInteger)) &&
    isList(writers, MAX_WRITERS, (one) => isText(one.service) && Number.isSafeInteger(one.slot)) &&
    isList(holders, MAX_HOLDERS, isText)
  if (!isValid) return undefined
  return {
    ...{ line, branch, state, grants, name, stamp, writtenAt, stillAt, holders, history },
    past: past.map((one) => ({ branch: one.branch, state: one.state, grants: one.grants })),
    writers: writers.map((one) => ({ service: one.service, slot: one.slot })),
  }
}
