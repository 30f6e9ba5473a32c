// What data says about itself. A node stores a lineage beside each volume, copy and kept volume, and the store is only an index of them: a
// store can be older than the disks, after a restore. Comparing two lineages needs no clock.

import { createHash } from 'node:crypto'
import { parseTime } from '../../lib/time/clock.ts'
import { inItsSlot, type StandsFor } from '../hooks/step-job.ts'

/** Data whose relation lies further back counts as diverged, which is the safe answer. */
const MAX_PAST = 32
const MAX_WRITERS = 16
export const MAX_HOLDERS = 16
const MAX_TEXT = 255
/** Each new state costs a write to the store. */
const STATE_EVERY_MS = 60_000

export interface Lineage {
  /** the same in all data that descends from one volume */
  readonly line: string
  /** Data begins a new branch when it becomes a volume: by a move, a recovery, an archive or a user's choice. So does kept data that changes. */
  readonly branch: string
  /** Rises whenever the data may have changed. 0: the branch has nothing but the data that it began with. */
  readonly state: number
  /** how often the cluster has given this branch to a writer */
  readonly grants: number
  /** the branches that this one replaces, its parent first */
  readonly past: readonly PastBranch[]
  /** the volume's name, which a copy or a kept volume does not have itself */
  readonly name: string
  /** The lineage is valid only beside a volume with this stamp, because an older swarmd replaces data without it. */
  readonly stamp: string
  /** the slots that have written last, the latest first */
  readonly writers: readonly { readonly service: string; readonly slot: number }[]
  /** when a writer last had the data (RFC 3339, the node's clock); empty if unknown */
  readonly writtenAt: string
  /** when the data was last copied or installed (RFC 3339, the node's clock); empty: never */
  readonly stillAt: string
  /** ids of the nodes with copies, on which a later branch may have begun */
  readonly holders: readonly string[]
  /** the last history of the cluster (`Cluster.history`) that has treated this branch as the valid one */
  readonly history: string
}

export interface PastBranch {
  readonly branch: string
  /** the data has that branch's writes up to this state; -1: none of them */
  readonly state: number
  /** the grants of that branch that were known when it was replaced; -1: it was not replaced */
  readonly grants: number
}

/** The lineage of a volume that has none yet. Nodes and managers derive the same. */
export function firstLineage(name: string, stamp: string): Lineage {
  const unknown = { past: [], writers: [], writtenAt: '', stillAt: '', holders: [], history: '' }
  const branch = branchOf(name, stamp)
  return { line: branch, branch, state: 1, grants: 0, name, stamp, ...unknown }
}

/** Volumes that have moved together have the same stamp. */
export function branchOf(name: string, stamp: string): string {
  return `${stamp}-${createHash('sha256').update(name).digest('hex').slice(0, 8)}`
}

/** Before a task's container starts. The task of a global service is no slot's: the scheduler has not chosen its node. */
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
  const { serviceName, slot, placement } = inItsSlot(task)
  const others = lineage.writers.filter((one) => one.service !== serviceName || one.slot !== slot)
  const writers = [...(slot > 0 || placement ? [{ service: serviceName, slot }] : []), ...others].slice(0, MAX_WRITERS)
  return { ...changed(lineage), grants: lineage.grants + 1, writers, writtenAt: at }
}

/**
 * When a survey finds a writer running. A new state lets the cluster notice a disk that is set back to before it. Under a new history, the
 * writer counts as a new grant: its writes are no longer those of a node that was cut off.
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
 * Before kept data changes. States can be compared only while one disk raises them, and a kept copy has the branch of its original. The new
 * branch replaces nothing that the old one did not.
 */
export function branchedOff(kept: Lineage): Lineage {
  const branch = `${kept.stamp}-kept`
  if (kept.branch === branch) return kept
  const past = [{ branch: kept.branch, state: kept.state, grants: -1 }, ...kept.past].slice(0, MAX_PAST)
  return { ...kept, branch, state: 1, past }
}

/**
 * When the volume is held for a copy: the lineages of the copy and of the volume. Each copy gets a state of its own, because programs
 * outside the cluster may have written since the last one.
 * @param isWritten a writer continues after the copy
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

/** When a copy becomes the volume. Nobody knows which writes a copy without a lineage has. */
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
  // The replaced branches themselves come before all older ones, which the limit may cut.
  for (const one of [first!, ...lacking.map(([head]) => head!), ...earlier, ...lacking.flat()]) {
    const { state = -1, grants = 0 } = past.get(one.branch) ?? {}
    past.set(one.branch, { ...one, state: Math.max(state, one.state), grants: Math.max(grants, one.grants) })
  }
  return { ...parent, ...given, state: 0, grants: 0, holders: [], past: [...past.values()].slice(0, MAX_PAST) }
}

/** When a user says that this data is the valid one. */
export function chosen(parent: Lineage, branching: Branching): Lineage {
  return { ...branched(parent, branching), state: 1, grants: 1 }
}

/** When an archive replaces the data. The new branch has none of the writes of the old ones. */
export function unpacked(name: string, branching: Branching): Lineage {
  const fresh = firstLineage(name, branching.stamp)
  const { line, writers } = branching.replaces[0] ?? fresh
  const { past, ...rest } = chosen({ ...fresh, branch: '', line, writers }, branching)
  return { ...rest, past: past.slice(1), writtenAt: branching.stillAt }
}

/** Whether the volume has an earlier state than it once had, because somebody has put an older disk or snapshot in its place. */
export function isSetBack(found: Lineage, known: Pick<Lineage, 'branch' | 'state'>): boolean {
  return found.branch === known.branch && found.state < known.state
}

/** Whether `one` has every write of `other`. */
export function contains(one: Lineage, other: Lineage): boolean {
  const has = ({ branch, state }: Pick<PastBranch, 'branch' | 'state'>): boolean =>
    (branch === one.branch ? one.state : (one.past.find((past) => past.branch === branch)?.state ?? -1)) >= state
  const [parent] = other.past
  return has(other) || (other.state === 0 && parent !== undefined && has(parent))
}

/** Whether the cluster has replaced `other` by `one`, and has not given `other` to a writer since. */
export function replaces(one: Lineage, other: Lineage): boolean {
  return one.past.some(({ branch, grants }) => branch === other.branch && grants >= other.grants)
}

/** Whether `one` was made of `other` and never used. The move that made it may have failed at its last step. */
export function isSpareOf(one: Lineage, other: Lineage): boolean {
  return one.state === 0 && one.past[0]?.branch === other.branch
}

/**
 * Whether deleting the copy `older` loses nothing while `newer` stays. Copies of one volume that an older swarmd has made, or that
 * stem from before its upgrade, follow each other without a lineage.
 */
export function covers(newer: Lineage | undefined, older: Lineage | undefined): boolean {
  return !newer || !older || contains(newer, older)
}

/** The generations before `keep` that a later one covers, so that the next copy may overwrite them. */
export function reusableGenerations(copies: ReadonlyMap<number, Lineage | undefined>, keep: number): readonly number[] {
  const staying = [...copies].filter(([generation]) => generation >= keep)
  return [...copies]
    .filter(([generation, older]) => generation < keep && staying.some(([, newer]) => covers(newer, older)))
    .map(([generation]) => generation)
}

/** Reads a lineage from a disk or from another node; undefined if the value is none. */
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
