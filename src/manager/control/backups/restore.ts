// Begins and stops restores. A request only writes the volumes' records; manager/volumes/restores/restore-step.ts does the rest.

import { otherClustersText } from '../../../api/backups/other-clusters.ts'
import type { RestoreJson, RestoreRequest, RestoreStopJson } from '../../../api/backups/restore-json.ts'
import type { Snapshot } from '../../../api/backups/snapshot-tags.ts'
import { unreadableDamage, unreadableText } from '../../../api/backups/unreadable-text.ts'
import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import { ADMIN, type Rights } from '../../../api/rbac/rights.ts'
import type { Labels } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { KEPT_LABEL } from '../../../api/volumes/labels.ts'
import type { VolumeRestore } from '../../../api/volumes/restore.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import { type Choice, chooseSnapshots, isNamed, labelOf, type Wanted } from '../../backups/choose-snapshots.ts'
import { halfDoneNotes } from '../../backups/half-done-migration.ts'
import { listWithRelatives } from '../../backups/list-snapshots.ts'
import { type Match, stacksOf, type VolumeSnapshot } from '../../backups/match-snapshots.ts'
import { migratedSince } from '../../backups/migrated-since.ts'
import { type Gaps, gapNotes, lastSnapshots } from '../../backups/missing-snapshots.ts'
import { damageOf, requireRepository } from '../../backups/repository.ts'
import { runNotes } from '../../backups/run-notes.ts'
import { ageMs } from '../../loop/waits.ts'
import { settingViolations } from '../../rbac/rules/label-rules.ts'
import { nameViolations, OUTSIDE_STACKS } from '../../rbac/rules/stack-names.ts'
import { forbidden, scopeOf } from '../../rbac/rules/violation.ts'
import { isVisible } from '../../rbac/scope.ts'
import { redactedAnswer, wholeView } from '../../rbac/scoped-view.ts'
import { redactNames } from '../../rbac/shown-texts.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { Change, StoreView } from '../../store/types.ts'
import { isGlobal } from '../../tasks/service-settings.ts'
import { isDown } from '../../tasks/slots.ts'
import { newAbsentVolume, updated } from '../../volumes/claims/binding.ts'
import { isContested } from '../../volumes/records/lines.ts'
import { nodeName, volumeReference } from '../../volumes/records/volume-texts.ts'
import { isLost } from '../../volumes/records/volume-users.ts'
import { formOf, pathObstacle } from '../../volumes/restores/folder-targets.ts'
import { downloadObstacle } from '../../volumes/restores/restore-places.ts'
import { cancelRestore, isInstalling, isRestoring, restoredWith } from '../../volumes/restores/restores.ts'
import { newestReplacedId, stoppedRestoreAdvice } from '../../volumes/restores/stopped-restore.ts'
import type { ControlContext } from '../context.ts'
import { type MaintenanceContext, surveyAll } from '../volumes/volume-maintenance.ts'
import { beingRestored } from '../volumes/volumes.ts'
import { diskNote, requireAgreement, requireReader, requireRestorable } from './folder-restores.ts'
import { mayReadSnapshot } from './snapshot-rights.ts'
import { otherSnapshotsJson } from './snapshots.ts'

/** One transaction changes all volumes of a restore. */
const MAX_VOLUMES = 100
const MAX_NAME_LENGTH = 512
/** For this long, the same request counts as repeated, for example by a client that was killed. It would discard the writes since. */
const REPEATED_WITHIN_MS = 3_600_000

interface Listing {
  readonly snapshots: readonly Snapshot[]
  readonly wanted: Wanted
  readonly gaps: Gaps
  readonly ofOthers: readonly Snapshot[]
}

interface Plan {
  readonly state: RestoreJson['State']
  /** each with the volume that gets the snapshot; `volume` is undefined if it has to be created */
  readonly matches: readonly Match[]
  readonly choice: Choice
  readonly changes: readonly Change[]
  readonly notes: readonly string[]
}

/** @throws {CodedError} INVALID_PARAMETER, NO_SUCH_OBJECT, AMBIGUOUS, CONFLICT, FORBIDDEN, and the errors of the repository */
export async function restoreVolumes(context: MaintenanceContext, request: RestoreRequest): Promise<RestoreJson> {
  const { objectId, rights = ADMIN } = context
  const view = wholeView(context.view)
  const { snapshots, wanted, gaps, ofOthers } = await snapshotsFor({ ...context, view }, request)
  const { unreadable } = gaps
  const planNow = (): Plan => {
    try {
      return planRestore({ ...context, view }, snapshots, wanted, request, gaps)
    } catch (error) {
      if (errorCode(error) !== 'NO_SUCH_OBJECT') throw error
      const showsOthers = !wanted.cluster && rights.role === 'admin'
      const hints = [
        unreadable.length > 0 ? `The repository also has ${unreadableText(unreadable)}.` : '',
        showsOthers ? otherClustersText(otherSnapshotsJson(view, ofOthers, wanted.name)) : '',
      ].filter(Boolean)
      throw hints.length > 0 ? new CodedError('NO_SUCH_OBJECT', [errorMessage(error), ...hints].join('\n')) : error
    }
  }
  let plan = planNow()
  if (!request.DryRun) {
    // A node may have a volume of the name that has no record yet.
    if (plan.matches.some(({ volume }) => !volume)) await surveyAll({ ...context, view }, Number.MAX_SAFE_INTEGER)
    await proposeCurrent(context, () => {
      plan = planNow()
      return plan.changes.length > 0 ? plan.changes : undefined
    })
  }
  const Volumes = plan.matches.map((match, at) => {
    const { snapshot, volume } = match
    const change = request.DryRun ? undefined : plan.changes[at]
    const known = plan.state === 'done' ? volume?.restored : volume?.restore
    return {
      ID: change && 'object' in change ? change.object.id : (volume?.id ?? ''),
      RestoreID: change ? objectId : (known?.id ?? ''),
      Name: request.To || labelOf(view, match),
      Snapshot: snapshot.id,
      TakenAt: formatTime(snapshot.timeMs),
      SizeBytes: snapshot.sizeBytes,
    }
  })
  const State = request.DryRun && plan.state === 'begun' ? 'planned' : plan.state
  const { unnamed, folders } = plan.choice
  // A client of 0.9.0 asks its user only about `Unnamed`.
  const Unnamed = [...new Set([...unnamed, ...folders])].map((match) => labelOf(view, match))
  const Folders = folders.map((match) => labelOf(view, match))
  const Notes = redactedAnswer(context.view, plan.notes)
  return { State, Volumes, Unnamed, ...(Folders.length > 0 && { Folders }), Notes }
}

/** Lists the snapshots from which the request chooses. @param context its view is the whole store */
export async function snapshotsFor(context: MaintenanceContext, request: RestoreRequest): Promise<Listing> {
  const { view, clock, rights = ADMIN } = context
  const asked = wantedBy(request, clock.wallMs())
  if (request.Cluster && rights.role !== 'admin')
    throw new CodedError('FORBIDDEN', "only an admin may restore another cluster's snapshots")
  const repository = requireRepository(view)
  const last: Gaps['last'] = asked.cluster ? new Map() : lastSnapshots(view)
  const { own, ofOthers, unreadable } = await listWithRelatives(context, repository)
  if (unreadable.length > 0 && !damageOf(repository))
    await context.keeper.reportDamage(repository, unreadableDamage(unreadable))
  const listed = asked.cluster ? ofCluster(view, ofOthers, asked.cluster) : own
  // The id of a state stands for the end of its run.
  const state = listed.find(
    (one) =>
      one.kind === 'state' &&
      asked.idPrefix !== '' &&
      one.id.startsWith(asked.idPrefix) &&
      mayReadSnapshot(rights, one),
  )
  const wanted = state ? { ...asked, idPrefix: '' } : asked
  const snapshots = listed.filter(({ kind, number }) => kind !== 'volume' || number <= (state?.number ?? Infinity))
  const gaps = { last, listed, unreadable, untilMs: state?.timeMs ?? asked.untilMs }
  return { snapshots, wanted, gaps, ofOthers }
}

/** @throws {CodedError} NO_SUCH_OBJECT */
function ofCluster(view: StoreView, ofOthers: readonly Snapshot[], id: string): readonly Snapshot[] {
  const found = ofOthers.filter(({ writer }) => writer === id)
  if (found.length > 0) return found
  const others = otherClustersText(otherSnapshotsJson(view, ofOthers, ''))
  throw new CodedError(
    'NO_SUCH_OBJECT',
    `no other cluster with the id ${id} has snapshots here${others && `\n${others}`}`,
  )
}

/** Stops the restores of a volume or stack, with all volumes that belong to them. @throws {CodedError} CONFLICT, FORBIDDEN */
export async function stopRestore(
  context: ControlContext,
  { Name = '', IsStack }: Pick<RestoreRequest, 'Name' | 'IsStack'>,
): Promise<RestoreStopJson> {
  const whole = wholeView(context.view)
  let stopped: readonly Volume[] = []
  await proposeCurrent(context, (view) => {
    const named = view
      .list('volume')
      .filter(isRestoring)
      .filter((volume) => (!IsStack && isNamed(view, volume, Name)) || stacksOf(view, volume).includes(Name))
    const switching = named.filter(isInstalling)
    const busy = switching.find(({ problem, restore }) => !problem && !isDown(view.get('node', restore.toNodeId)))
    if (busy)
      throw new CodedError(
        'CONFLICT',
        `cannot stop the restore of ${busy.spec.Name}: its data is being replaced. Wait for the end; \`swarmctl volume use\` then undoes the restore`,
      )
    const volumes = new Set([
      ...whole
        .list('volume')
        .filter(isRestoring)
        .filter(({ move }) => switching.some((one) => one.move?.id === move?.id)),
      ...named.flatMap((volume) => restoredWith(whole, volume)),
    ])
    if ([...volumes].some(({ id }) => !view.get('volume', id)))
      throw sharedRefusal(`the restore of ${Name} includes`, 'stop it')
    stopped = [...volumes]
    if (volumes.size > MAX_VOLUMES)
      throw refusal(`${Name} has more than ${MAX_VOLUMES} volumes that are being restored: name each volume`)
    return volumes.size > 0
      ? [...volumes].map((one) => cancelRestore(one, undefined, context.clock.wallMs()))
      : undefined
  })
  const Stopped = [...new Set(stopped.map(({ spec }) => spec.Name))].sort()
  const Notes = stopped
    .filter((volume) => isInstalling(volume) || isLost(whole, volume))
    .flatMap((volume) =>
      stoppedRestoreAdvice(whole, whole.get('volume', volume.id) ?? volume).map(
        (advice) => `If ${volume.spec.Name} is missing now, ${advice}.`,
      ),
    )
  return { Stopped, ...(Notes.length > 0 && { Notes }) }
}

function wantedBy(request: RestoreRequest, nowMs: number): Wanted {
  const { Name = '', IsStack = false, At, AgoMs, Snapshot, To, Cluster = '', Only = false } = request
  if (!/^[\w-]{0,255}$/.test(Cluster)) throw refusal('that is not the id of a cluster: see `swarmctl backup ls`')
  if (Name === '' || Name.length > MAX_NAME_LENGTH)
    throw refusal(`name a volume or stack, with at most ${MAX_NAME_LENGTH} characters`)
  if ([At, AgoMs, Snapshot].filter(Boolean).length > 1) throw refusal('give only one of At, AgoMs and Snapshot')
  if (Snapshot && !/^[0-9a-f]{8,64}$/.test(Snapshot))
    throw refusal("a snapshot's id has 8 to 64 hexadecimal digits: see `swarmctl backup ls`")
  const untilMs = At ? (/^\d{4}-.*(Z|[+-]\d\d:\d\d)$/.test(At) ? parseTime(At) : Number.NaN) : nowMs - (AgoMs ?? 0)
  if (!(untilMs >= 0)) throw refusal('the time must be in the form of RFC 3339, and not before 1970')
  if (To && !isVolumeName(To))
    throw refusal(
      `${JSON.stringify(To.slice(0, 300))} is not the name of a volume: use 2 to 255 of the characters [a-zA-Z0-9_.-]`,
    )
  return {
    name: Name,
    isStack: IsStack,
    // Without a time, a snapshot counts even if a wrong clock has put it into the future.
    untilMs: At || AgoMs ? untilMs : Infinity,
    idPrefix: Snapshot ?? '',
    isBeside: Boolean(To),
    isAlone: Only,
    cluster: Cluster,
  }
}

/**
 * Errors are not redacted afterwards: hiding a name that the caller typed would reveal that another stack uses it.
 * @param context its view is the whole store
 */
function planRestore(
  context: ControlContext,
  listed: readonly Snapshot[],
  wanted: Wanted,
  { To = '', Force, Agreed, Partial, DryRun }: RestoreRequest,
  gaps: Gaps,
): Plan {
  const { view, clock, objectId, rights = ADMIN } = context
  const all = listed.filter((snapshot) => snapshot.kind === 'volume')
  const readable = all.filter((snapshot) => mayReadSnapshot(rights, snapshot))
  const choice = chooseSnapshots(view, readable, wanted, (volume) => isVisible(view, rights, volume))
  if (Agreed && choice.matches.some(({ snapshot }) => !Agreed.includes(snapshot.id)))
    throw new CodedError(
      'CONFLICT',
      'the snapshots to restore have changed since you confirmed them: repeat the command',
    )
  const ofTargets = To
    ? []
    : choice.matches.flatMap((match) =>
        [newerDataNote(view, match), migrationNote(view, match), diskNote(view, match)].flat(),
      )
  const ofGaps = wanted.idPrefix === '' ? gapNotes(view, choice.matches, gaps) : []
  const ofMigrations = wanted.cluster
    ? []
    : choice.matches.flatMap(({ snapshot, volume }) => halfDoneNotes(view, snapshot, volume))
  const notes = [
    ...ofGaps,
    ...runNotes(view, listed, choice),
    ...choice.notes,
    ...new Set([...ofMigrations, ...ofTargets]),
  ]
  if (choice.matches.length > MAX_VOLUMES)
    throw refusal(
      `${wanted.name} has ${choice.matches.length} volumes, and a restore takes ${MAX_VOLUMES}: name each volume`,
    )
  if (To) {
    requireReader(rights, choice.matches[0]!)
    requireOwnName(view, rights, choice.matches[0]!.snapshot, To)
  } else {
    requireOwn(view, rights, all, choice.matches)
    for (const match of choice.matches) if (isFolder(match.snapshot.name)) requireRestorable(view, rights, match)
  }
  const matches = To
    ? choice.matches.map(({ snapshot }) => ({ snapshot, volume: besideVolume(view, snapshot, To) }))
    : choice.matches
  const isRunning = ({ snapshot, volume }: Match): boolean =>
    volume?.restore?.snapshotId === snapshot.id && (!Partial || volume.restore.isPartial === true)
  const isDone = ({ snapshot, volume }: Match): boolean => {
    const restored = volume?.restored
    if (!volume || restored?.snapshotId !== snapshot.id || volume.restore) return false
    if (To || restored.id === objectId) return true
    const isRecent = ageMs(parseTime(restored.at), clock.wallMs()) < REPEATED_WITHIN_MS
    return !Force && isRecent && restored.stamp === volume.stamp && !isLost(view, volume)
  }
  if (matches.every(isDone)) return { state: 'done', matches, choice, changes: [], notes }
  if (matches.some(isRunning) && matches.every((match) => isRunning(match) || isDone(match)))
    return { state: 'running', matches: matches.filter(isRunning), choice, changes: [], notes }
  if (!DryRun && !Agreed) requireAgreement(view, choice.folders)
  const changes = matches.map(({ snapshot, volume }, at): Change => {
    const restore: VolumeRestore = {
      id: objectId,
      snapshotId: snapshot.id,
      takenAt: formatTime(snapshot.timeMs),
      requestedAt: formatTime(clock.wallMs()),
      sizeBytes: snapshot.sizeBytes,
      ...(Partial && { isPartial: true }),
      ...(!To && formOf(snapshot)),
      toNodeId: volume && !isLost(view, volume) ? volume.nodeId : '',
    }
    if (!volume) return { kind: 'create', object: absentVolume(context, choice.matches[at]!, restore, To) }
    const obstacle = redactNames(view, rights, obstacleOf(view, volume, restore))
    if (obstacle) throw new CodedError('CONFLICT', `cannot restore ${volumeReference(view, volume)}: ${obstacle}`)
    return updated(volume, { restore, problem: undefined })
  })
  return { state: 'begun', matches, choice, changes, notes }
}

/** Warns that the data is older than a migration, which the stack's services may rely on. */
function migrationNote(view: StoreView, { snapshot, volume }: Match): readonly string[] {
  const later = view.releasesOf(snapshot.stack).find(({ meta }) => parseTime(meta.createdAt) > snapshot.timeMs)
  const migration = volume && later && migratedSince(view, volume, later.baseIndex)
  return migration
    ? [
        `The migration ${migration} has run since, and does not run again: \`swarmctl stack history ${snapshot.stack}\` shows the release that fits the data.`,
      ]
    : []
}

/** The proposer checks each write. This also refuses a restore that would be incomplete for a restricted caller, and a dry run. */
function requireOwn(view: StoreView, rights: Rights, all: readonly VolumeSnapshot[], matches: readonly Match[]): void {
  // Only an admin restores a folder of the default, whichever stack its snapshot names.
  const hidden = all.filter((snapshot) => !snapshot.isByDefault && !mayReadSnapshot(rights, snapshot))
  const foreign = matches.find(
    ({ snapshot: { runId, timeMs, node }, volume }) =>
      (volume && !isVisible(view, rights, volume)) ||
      hidden.some((other) => other.runId === runId && other.timeMs === timeMs && other.node === node),
  )
  if (foreign)
    throw sharedRefusal(
      `volume ${foreign.snapshot.name} is shared with`,
      'restore it; --to restores it under another name',
    )
}

function sharedRefusal(subject: string, action: string): CodedError {
  const message = `${subject} data from outside its stack (rule foreign-volume). Only an admin may ${action}`
  return new CodedError('FORBIDDEN', message, { details: { rule: 'foreign-volume' } })
}

/** Comes before the check whether the name is in use, which would tell a deployer the names of other stacks' volumes. */
function requireOwnName(view: StoreView, rights: Rights, { stack }: VolumeSnapshot, Name: string): void {
  if (rights.role === 'admin') return
  const [violation] = stack ? nameViolations({ Name }, scopeOf(view, stack)) : [OUTSIDE_STACKS]
  if (violation) throw forbidden({ kind: 'volume', spec: { Name } }, violation)
}

/** The volume that an earlier request has made of this snapshot; undefined if the name is free. @throws {CodedError} CONFLICT */
function besideVolume(view: StoreView, { id }: VolumeSnapshot, name: string): Volume | undefined {
  const [volume, ...others] = view.volumesNamed(name)
  if (volume && others.length === 0 && (volume.restore ?? volume.restored)?.snapshotId === id && !isCancelled(volume))
    return volume
  if (!volume && view.servicesMounting(name).length === 0) return undefined
  throw new CodedError('CONFLICT', `the name ${name} is in use, and --to overwrites nothing: choose another name`)
}

function isCancelled({ restore, presence }: Volume): boolean {
  return !restore && presence === 'missing'
}

/** Why no restore can replace the volume's data now; empty if one can. */
export function busyText(view: StoreView, volume: Volume): string {
  const { spec, storage, move, restore } = volume
  if (restore) return beingRestored(volume)
  if (move) return 'it is being moved: wait, or end that with `swarmctl volume move --stop`'
  if (storage !== 'plain' && !isFolder(spec.Name)) return 'it has a driver or options now: restore it with --to'
  if (isContested(view, volume))
    return 'other data may be newer: see `swarmctl volume check`, and choose with `swarmctl volume use` first'
  return ''
}

/** Why the volume cannot be restored now; empty if it can. */
function obstacleOf(view: StoreView, volume: Volume, wanted: VolumeRestore): string {
  const { nodeId, spec } = volume
  const busy = busyText(view, volume)
  if (busy) return busy
  const obstacle = isLost(view, volume)
    ? ''
    : downloadObstacle(view, nodeId) || pathObstacle(view.get('node', nodeId), spec.Name, wanted)
  return obstacle && `node ${nodeName(view, nodeId)} cannot download it: ${obstacle}`
}

/**
 * The record for a snapshot whose volume no node has.
 * @param beside the name that `--to` gives; empty for the volume's own name
 */
function absentVolume(
  { view, random, rights = ADMIN }: ControlContext,
  { snapshot, volume: original }: Match,
  restore: VolumeRestore,
  beside: string,
): Volume {
  const { name, stack, service, slot, node } = snapshot
  const id = random.id()
  const user = view.byName('service', service)
  const isOfStack = service !== '' && (!user || (user.spec.Labels?.[STACK_LABEL] ?? '') === stack)
  // The claim makes the service wait for its data, even if it is deployed only later.
  const claim = { service, serviceId: user?.id ?? id, slot, stack, since: restore.takenAt }
  const isGuest = slot === 0 && (!user || isGlobal(user.spec))
  const preferredNodeId = original?.nodeId ?? view.nodesNamed(node).find((one) => !isDown(one))?.id
  const Labels = { ...(!beside && allowedLabels(snapshot.labels, rights)), ...(stack && { [STACK_LABEL]: stack }) }
  return newAbsentVolume(id, {
    spec: { Name: beside || name, Labels },
    ...(!beside && isOfStack && (slot > 0 ? { slots: [claim] } : isGuest && { guest: { service, stack } })),
    restore: { ...restore, preferredNodeId },
  })
}

/** The labels of a snapshot that the caller could also give a new volume. */
function allowedLabels(labels: Labels, { role }: Rights): Labels {
  const isAllowed = ([name, value]: readonly [string, string]): boolean =>
    name !== KEPT_LABEL && (role === 'admin' || settingViolations('volume', { [name]: value }).length === 0)
  return Object.fromEntries(Object.entries(labels).filter(isAllowed))
}

function newerDataNote(view: StoreView, { volume, snapshot }: Match): readonly string[] {
  if (!volume || !isLost(view, volume) || newestReplacedId(volume) === snapshot.id) return []
  return stoppedRestoreAdvice(view, volume).map((advice) => `WARNING: this snapshot has older data. ${advice}.`)
}
