// Chooses the snapshots for `swarmctl backup restore`. They all come from one run, and none is later than the wanted time. Pure.

import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { CodedError } from '../../lib/errors.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { nodeName, toSecond, volumeReference } from '../volumes/records/volume-texts.ts'
import { isKept } from '../volumes/records/volume-users.ts'
import { outerFolder } from '../volumes/restores/folder-targets.ts'
import { coverageOf, isDue, standsForFolder } from './coverage.ts'
import { hasNoData } from './default-looks.ts'
import { markNotes, restorable } from './marked-snapshots.ts'
import {
  isBackedUpNow,
  isByDefault,
  type Match,
  matchSnapshots,
  stacksOf,
  type VolumeSnapshot,
} from './match-snapshots.ts'
import { momentGroup, standsAlone } from './moment-group.ts'

const MAX_NAMED = 5

export interface Wanted {
  /** a stack, a volume, or `node/volume` */
  readonly name: string
  readonly isStack: boolean
  /** Infinity: the latest snapshot */
  readonly untilMs: number
  /** the beginning of a snapshot's id; empty: `untilMs` decides */
  readonly idPrefix: string
  /** The data goes into a new volume, so no other volume comes back with it. */
  readonly isBeside: boolean
  /** Whether to skip the other volumes that were backed up at the same moment, and the folders of the default. */
  readonly isAlone: boolean
  /** the id of the other cluster that has written the snapshots; empty if they are the cluster's own */
  readonly cluster: string
}

export interface Choice {
  readonly matches: readonly Match[]
  /** the `matches` that are restored only because they were backed up together with a named volume */
  readonly unnamed: readonly Match[]
  /** the `matches` whose folder only the default has included, and that the request does not name by its path */
  readonly folders: readonly Match[]
  readonly notes: readonly string[]
  /** the stack that the request names; empty if it names a volume */
  readonly stack: string
}

/**
 * @param snapshots the oldest first
 * @param isKnown whether the caller may learn of a volume. No text names another one, unless the request or a snapshot has that name.
 * @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS, CONFLICT, INVALID_PARAMETER
 */
export function chooseSnapshots(
  view: StoreView,
  snapshots: readonly VolumeSnapshot[],
  wanted: Wanted,
  isKnown: (volume: Volume) => boolean,
): Choice {
  const { name, isBeside, isAlone } = wanted
  const runs = runsOf(view, snapshots, wanted)
  const ofVolume = (match: Match): boolean => !wanted.isStack && isOfVolume(view, match, name)
  const ofStack = (match: Match): boolean => isOfStack(view, match, name)
  const [isVolume, isStack] = [ofVolume, ofStack].map((test) => runs.some((run) => run.some(test)))
  if (!isVolume && !isStack)
    throw new CodedError(
      'NO_SUCH_OBJECT',
      elsewhereText(view, runs.flat(), wanted, isKnown) ??
        `no snapshot belongs to a ${wanted.isStack ? 'stack' : 'stack or volume'} named ${name}: see \`${commandOf('ls', wanted)}\``,
    )
  if (isVolume && isStack)
    throw new CodedError('AMBIGUOUS', `${name} is a stack and a volume: use --stack, or write NODE/${name}`)
  if (isStack && isBeside) throw new CodedError('INVALID_PARAMETER', `--to takes one volume, and ${name} is a stack`)
  const isUnasked = (match: Match): boolean => isByDefault(view, match) && !ofVolume(match)
  // The default must not prevent a restore that would work without it, such as that of a removed stack.
  const isSpared = (match: Match): boolean =>
    isUnasked(match) && (isAlone || !isBackedUpNow(view, match) || isShared(view, match))
  const own = runs.map((run) => run.filter(isStack ? ofStack : ofVolume).filter((match) => !isSpared(match)))
  if (own.every((run) => run.length === 0))
    throw new CodedError(
      'CONFLICT',
      `the backups of ${name} have no volume, and ${sparedText(view, runs.flat().find(ofStack)!, wanted)}`,
    )
  const { at, notes: ofRun } = chooseRun(view, own, wanted, isUnasked)
  // An id selects one replica's volume, or the run of a whole stack.
  const named = own[at]!.filter(({ snapshot }) => isStack || snapshot.id.startsWith(wanted.idPrefix))
  const isNeeded = (match: Match): boolean => !isStack || !isDiscarded(view, match)
  const chosen = named.some(isNeeded) ? named.filter(isNeeded) : named
  const earlier = wanted.idPrefix === '' ? own.slice(at + 1).flat() : []
  const notes = [
    ...ofRun,
    ...chosen.flatMap(({ snapshot }) => markNotes(snapshot)),
    ...chosen.flatMap((match) => otherDataNote(view, match, earlier)),
    ...named.filter((match) => !chosen.includes(match)).map((match) => discardedNote(match, wanted)),
  ]
  if (isBeside) return { matches: [onlyOne(view, chosen, name)], unnamed: [], folders: [], notes, stack: '' }
  const ofMoment = runs[at]!.filter((match) => chosen.includes(match) || isNeeded(match)).filter(({ snapshot }) =>
    chosen.some((one) => one.snapshot.timeMs === snapshot.timeMs && one.snapshot.node === snapshot.node),
  )
  const together = isAlone ? chosen : ofMoment.filter((match) => !isSpared(match))
  const spared = ofMoment.filter((match) => !together.includes(match) && match.volume && !isSpared(match))
  const sparedFolders = runs[at]!.filter(isSpared).filter(
    (match) => (ofMoment.includes(match) || (isStack && ofStack(match))) && (!match.volume || isKnown(match.volume)),
  )
  const homeless = together.filter((match) => isHomeless(view, match))
  const matches = together.filter((match) => !homeless.includes(match))
  if (!chosen.some((match) => matches.includes(match)))
    throw new CodedError('CONFLICT', homelessText(chosen[0]!, wanted))
  const added = matches.filter((match) => !chosen.includes(match))
  const isWhole = isStack || wanted.idPrefix === ''
  const isWanted = (volume: Volume): boolean =>
    (isStack ? stacksOf(view, volume).includes(name) : isNamed(view, volume, name)) &&
    isKnown(volume) &&
    !sparedFolders.some((match) => match.volume === volume)
  const left = isWhole ? unmatched(view, matches, (own[at + 1] ?? []).filter(isNeeded), isWanted) : []
  const lagging = withoutMoment(view, matches, ofMoment)
    .filter(isKnown)
    .map((volume) => volumeReference(view, volume))
    .filter((label) => !left.includes(label))
  return {
    matches: matches.toSorted((a, b) => compareText(labelOf(view, a), labelOf(view, b))),
    unnamed: added,
    folders: matches.filter(isUnasked),
    stack: isStack ? name : '',
    notes: [
      ...notes,
      ...added.map((match) => `${labelOf(view, match)} was backed up at the same moment, and is restored too.`),
      ...spared.map(
        (match) =>
          `WARNING: ${labelOf(view, match)} was backed up at the same moment, but is not restored: their data may be inconsistent.`,
      ),
      ...sparedFolders.map(
        (match) => `WARNING: the data may be inconsistent, because ${sparedText(view, match, wanted)}.`,
      ),
      ...lagging.map(
        (label) =>
          `WARNING: ${label} is used together with it, but has no snapshot of that moment, and is not restored: their data may be inconsistent.`,
      ),
      ...matches.filter(isUnasked).flatMap((match) => otherMomentNote(view, match, matches)),
      ...matches.flatMap((match) => innerFolderNotes(view, match, matches)),
      ...homeless.map((match) => `One snapshot is left out, because ${homelessText(match, wanted)}.`),
      ...left.map((label) => `${label} has no snapshot in this run, and is not restored.`),
    ],
  }
}

/** The snapshots of a stack in the run that a restore would take. @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS */
export function runOfStack(
  view: StoreView,
  snapshots: readonly VolumeSnapshot[],
  wanted: Wanted,
): Pick<Choice, 'matches' | 'notes'> {
  const runs = runsOf(view, snapshots, wanted).map((run) => run.filter((one) => isOfStack(view, one, wanted.name)))
  if (runs.every((run) => run.length === 0))
    throw new CodedError(
      'NO_SUCH_OBJECT',
      `no snapshot belongs to a stack named ${wanted.name}: see \`${commandOf('ls', wanted)}\``,
    )
  const { at, notes } = chooseRun(view, runs, wanted, (match) => isByDefault(view, match))
  const matches = runs[at]!
  return { matches, notes: [...notes, ...matches.flatMap(({ snapshot }) => markNotes(snapshot))] }
}

/** The newest run first. */
function runsOf(view: StoreView, snapshots: readonly VolumeSnapshot[], wanted: Wanted): readonly (readonly Match[])[] {
  return [...groupBy(restorable(snapshots, wanted.idPrefix), ({ runId }) => runId).values()]
    .map((run) => matchSnapshots(view, run))
    .reverse()
}

export function labelOf(view: StoreView, { volume, snapshot }: Match): string {
  return volume && view.get('node', volume.nodeId) ? volumeReference(view, volume) : snapshot.name
}

/** @param name `volume` or `node/volume` */
export function isNamed(view: StoreView, { spec, nodeId }: Volume, name: string): boolean {
  return ['', `${nodeName(view, nodeId)}/`, `${nodeId}/`].some((prefix) => isSameName(name, prefix + spec.Name))
}

/** A shell completes a folder's name with a slash. */
function isSameName(given: string, name: string): boolean {
  return given === name || given === `${name}/`
}

function isOfVolume(view: StoreView, { snapshot, volume }: Match, name: string): boolean {
  const isAsListed = isSameName(name, snapshot.name) || isSameName(name, `${snapshot.node}/${snapshot.name}`)
  // The host in a snapshot may be one of another cluster, or a removed one.
  return volume
    ? isNamed(view, volume, name) || (isAsListed && view.nodesNamed(snapshot.node).length === 0)
    : isAsListed
}

/** For `node/volume` with a node that the volume has left, as after a restore: the names under which its snapshots are found. */
function elsewhereText(
  view: StoreView,
  matches: readonly Match[],
  wanted: Wanted,
  isKnown: (volume: Volume) => boolean,
): string | undefined {
  const slash = wanted.name.indexOf('/')
  if (wanted.isStack || slash <= 0) return undefined
  const name = wanted.name.slice(slash + 1)
  const known = matches.filter((match) => isOfVolume(view, match, name) && (!match.volume || isKnown(match.volume)))
  if (known.length === 0) return undefined
  const present = known.filter(({ volume }) => volume)
  const labels = new Set((present.length > 0 ? present : known).map((match) => labelOf(view, match)))
  return `${wanted.name} has no snapshot, but the backup has ${name}, which is now named ${someOf([...labels].sort(compareText), MAX_NAMED)}: see \`${commandOf('ls', wanted)} ${name}\``
}

function isOfStack(view: StoreView, { snapshot, volume }: Match, name: string): boolean {
  return volume ? stacksOf(view, volume).includes(name) : snapshot.stack === name
}

/** @param runs the wanted snapshots of each run, the newest run first */
function chooseRun(
  view: StoreView,
  runs: readonly (readonly Match[])[],
  wanted: Wanted,
  isUnasked: (match: Match) => boolean,
): { readonly at: number; readonly notes: readonly string[] } {
  const { name, untilMs, idPrefix, isBeside } = wanted
  if (idPrefix !== '') {
    const found = runs.flatMap((run, at) =>
      run.filter(({ snapshot }) => snapshot.id.startsWith(idPrefix)).map(() => at),
    )
    if (found.length > 1)
      throw new CodedError('AMBIGUOUS', `several snapshots begin with ${idPrefix}: give more digits`)
    if (found[0] !== undefined) return { at: found[0], notes: [] }
    throw new CodedError(
      'NO_SUCH_OBJECT',
      `${name} has no snapshot ${idPrefix}: see \`${commandOf('ls', wanted)} ${name}\``,
    )
  }
  const early = runs.flatMap((run, at) =>
    run.length > 0 && run.every(({ snapshot }) => snapshot.timeMs <= untilMs) ? [at] : [],
  )
  const [latest] = early
  if (latest === undefined) {
    const oldest = runs.findLast((run) => run.length > 0)!
    throw new CodedError(
      'NO_SUCH_OBJECT',
      `${name} has no backup from ${timeText(untilMs)} or earlier: its oldest is from ${timeOf(oldest)}`,
    )
  }
  // A folder of the default that keeps failing must not set the volumes back to the last run that has it.
  const asked = runs.map((run) => run.filter((match) => !isUnasked(match)))
  const lackedBy = (at: number): readonly string[] =>
    isBeside ? [] : lacking(view, runs[at]!, (asked[at]!.length > 0 ? asked : runs).slice(at + 1))
  const at = early.find((one) => lackedBy(one).length === 0)!
  const note = `The run of ${timeOf(runs[latest]!)} lacks ${someOf(lackedBy(latest), MAX_NAMED)}, so an earlier one is taken.`
  return { at, notes: at === latest ? [] : [note] }
}

/** The volumes that a run should have stored, because an earlier run has, and that are still backed up. */
function lacking(view: StoreView, run: readonly Match[], earlier: readonly (readonly Match[])[]): readonly string[] {
  const known = new Set(earlier.flat().flatMap(({ volume }) => volume ?? []))
  return [...known]
    .filter((volume) => !run.some((match) => match.volume === volume) && coverageOf(view, volume).kind === 'due')
    .map((volume) => volumeReference(view, volume))
}

/** The volumes that are normally backed up together with the restored ones, but have no snapshot from that moment. */
function withoutMoment(view: StoreView, matches: readonly Match[], ofMoment: readonly Match[]): readonly Volume[] {
  const partners = new Set(
    matches.flatMap(({ volume }) => (volume ? momentGroup(view, volume, (one) => isDue(view, one)) : [])),
  )
  return [...partners].filter(
    (volume) => !ofMoment.some((match) => match.volume === volume) && coverageOf(view, volume).kind === 'due',
  )
}

/** A node reads a folder of the default by itself if it cannot copy it together with the volumes. */
function otherMomentNote(view: StoreView, folder: Match, matches: readonly Match[]): readonly string[] {
  const partners: readonly (Volume | undefined)[] = folder.volume
    ? momentGroup(view, folder.volume, (one) => isDue(view, one))
    : []
  const other = matches.find(
    ({ volume, snapshot }) => partners.includes(volume) && snapshot.timeMs !== folder.snapshot.timeMs,
  )
  return other
    ? [
        `WARNING: ${labelOf(view, folder)} was read at another moment than ${labelOf(view, other)}: their data may be inconsistent.`,
      ]
    : []
}

/** A folder's snapshot has those in it, which other services may write to. */
function innerFolderNotes(view: StoreView, { volume }: Match, matches: readonly Match[]): readonly string[] {
  if (!volume) return []
  const inner = view
    .volumesOfNode(volume.nodeId)
    .filter((one) => outerFolder(one, [volume]) && !matches.some((match) => match.volume === one))
  return inner.flatMap((one) => {
    const others = one.slots.filter(({ service }) => !volume.slots.some((claim) => claim.service === service))
    const services = [...new Set(others.map(({ service }) => service))].join(' and ')
    return services
      ? `WARNING: ${volumeReference(view, one)} is a part of it, so ${services} is set back too, without its other data: that may be inconsistent.`
      : []
  })
}

/** The wanted volumes that get no snapshot: those of the cluster, and removed ones that the run before has stored. */
function unmatched(
  view: StoreView,
  matches: readonly Match[],
  before: readonly Match[],
  isWanted: (volume: Volume) => boolean,
): readonly string[] {
  const present = view
    .list('volume')
    .filter((volume) => !isKept(volume) && volume.storage !== 'shared' && isWanted(volume))
    .filter((volume) => !hasNoData(view, volume) && !standsForFolder(view, volume))
    .filter((volume) => !matches.some((match) => match.volume === volume))
  const removed = before
    .flatMap((match) => (match.volume ? [] : match.snapshot.name))
    .filter((name) => !matches.some((match) => match.snapshot.name === name))
  return [...present.map((volume) => volumeReference(view, volume)), ...new Set(removed)].sort(compareText)
}

/**
 * Names the last snapshot with other data, if the chosen one is empty or was taken after the volume was created again. That is often the
 * data that the user wants back.
 * @param earlier the newest first
 */
function otherDataNote(view: StoreView, match: Match, earlier: readonly Match[]): readonly string[] {
  const { snapshot, volume } = match
  const isPredecessor = ({ snapshot: { name, stack, slot, node }, volume: its }: Match): boolean =>
    its
      ? its === volume
      : name === snapshot.name &&
        stack === snapshot.stack &&
        slot === snapshot.slot &&
        (slot > 0 || node === snapshot.node)
  // A folder that has got its data back from a volume continues what it had before.
  const carriedMs = (isFolder(snapshot.name) && parseTime(volume?.source?.FilledAt ?? '')) || 0
  const other = earlier
    .filter(isPredecessor)
    .map((one) => one.snapshot)
    .find(
      ({ line, sizeBytes, timeMs }) =>
        sizeBytes > 0 && (snapshot.sizeBytes === 0 || (line !== snapshot.line && timeMs > carriedMs)),
    )
  if (!other) return []
  const label = labelOf(view, match)
  const fact =
    other.line === snapshot.line
      ? `The snapshot of ${label} is empty. The last one with data`
      : `${label} was created again, and this snapshot has only the new data. The last one of the former data`
  return [
    `WARNING: ${fact} is from ${timeText(other.timeMs)}, ${bytesSize(other.sizeBytes)}: \`--at ${other.id.slice(0, 8)}\` takes it.`,
  ]
}

/** Whether the snapshot is of a removed volume that its stack runs without, such as one that `--to` has made. */
function isDiscarded(view: StoreView, { snapshot: { name, stack, service }, volume }: Match): boolean {
  if (volume || service !== '' || view.servicesMounting(name).length > 0) return false
  return view.list('service').some(({ spec }) => spec.Labels?.[STACK_LABEL] === stack)
}

function isShared(view: StoreView, { volume }: Match): boolean {
  return volume !== undefined && standsAlone(view, volume)
}

function sparedText(view: StoreView, match: Match, wanted: Wanted): string {
  const fact = `the folder ${labelOf(view, match)} is not restored`
  if (isShared(view, match))
    return `${fact} while other services use it too: an admin restores it with \`${commandOf('restore', wanted)} ${shellText([labelOf(view, match)])}\``
  return isBackedUpNow(view, match) ? `${fact} with --only` : `${fact} while no service has it backed up`
}

function discardedNote({ snapshot: { name } }: Match, wanted: Wanted): string {
  return `${name} was removed, and no service uses it: \`${commandOf('restore', wanted)} ${name}\` brings it back.`
}

/** Whether the snapshot's volume is gone, and other data has its name now. */
function isHomeless(view: StoreView, { snapshot, volume }: Match): boolean {
  return !volume && view.volumesNamed(snapshot.name).length > 0
}

function homelessText({ snapshot: { id, name, node } }: Match, wanted: Wanted): string {
  return `the volume ${name} of node ${node} is gone, and other data has its name: \`${commandOf('restore', wanted)} ${name} --at ${id.slice(0, 8)} --to NAME\` restores it under another name`
}

function commandOf(verb: 'ls' | 'restore', { cluster }: Wanted): string {
  return `swarmctl backup ${verb}${cluster && ` --cluster ${cluster}`}`
}

function onlyOne(view: StoreView, matches: readonly Match[], name: string): Match {
  if (matches.length === 1) return matches[0]!
  const names = matches.map((match) => (match.volume ? labelOf(view, match) : `${match.snapshot.node}/${name}`))
  throw new CodedError(
    'AMBIGUOUS',
    `${matches.length} nodes have a volume ${name}: name one of ${someOf(names.sort(compareText), MAX_NAMED)}`,
  )
}

function timeOf(run: readonly Match[]): string {
  return timeText(Math.max(...run.map(({ snapshot }) => snapshot.timeMs)))
}

function timeText(wallMs: number): string {
  return toSecond(formatTime(wallMs))
}
