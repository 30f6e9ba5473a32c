// Requests about volumes that need only the store: finding and showing volumes, and asking for moves and copies.

import { isFolder, isStorableFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import { MAX_COPIES } from '../../../api/settings/volumes.ts'
import type { TransferJson, VolumeJson } from '../../../api/volumes/json.ts'
import type { VolumeRestored } from '../../../api/volumes/restore.ts'
import { CodedError } from '../../../lib/errors.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { backupOf } from '../../backups/repository.ts'
import { redactedText, storedObject, wholeView } from '../../rbac/scoped-view.ts'
import { find, findOptional } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { stacksOfFolder } from '../../tasks/compose-folders.ts'
import { leavingText } from '../../tasks/leaving.ts'
import { isDown, isRunning, isStarting, mayRun } from '../../tasks/slots.ts'
import { constraintAdvice } from '../../volumes/advice/constraint-advice.ts'
import { updated } from '../../volumes/claims/binding.ts'
import { abandonMove, isFromCopy, isRetry, withMove } from '../../volumes/moves/moves.ts'
import { copiedPart, foldersOf } from '../../volumes/moves/moving-folders.ts'
import { movingGroup } from '../../volumes/moves/moving-group.ts'
import {
  cutPeers,
  moveObstacle,
  receiverObstacle,
  siblingChecks,
  sourceObstacle,
  staysWithFolder,
  targetObstacle,
  targetsOf,
  unpinnedWriterObstacle,
} from '../../volumes/moves/targets.ts'
import { lastUsedAt, nodeName, nodeReference, nounOf, volumeReference } from '../../volumes/records/volume-texts.ts'
import {
  groupOf,
  isKept,
  isLost,
  lineageOf,
  mountedNames,
  namesOf,
  recoveryGroup,
  settingsOf,
  usersOf,
  type VolumeGroup,
  wholeCopies,
} from '../../volumes/records/volume-users.ts'
import { restoreText } from '../../volumes/restores/restore-step.ts'
import { isRestoring, type Restoring } from '../../volumes/restores/restores.ts'
import type { ControlContext } from '../context.ts'

const NAMED_NODES = 3

/** @param input an id, a name, or `node/name` */
export function matchingVolumes(view: StoreView, input: string): readonly Volume[] {
  const byId = view.get('volume', input)
  if (byId) return [byId]
  const slash = input.indexOf('/')
  if (slash <= 0) return view.volumesNamed(input)
  const node = input.slice(0, slash)
  const isMeant = (nodeId: string): boolean =>
    nodeName(view, nodeId) === node || findOptional(view, 'node', node)?.id === nodeId
  const named = (name: string): readonly Volume[] => view.volumesNamed(name).filter(({ nodeId }) => isMeant(nodeId))
  const name = input.slice(slash + 1)
  // A shell completes a folder's name with a slash.
  return named(name).length > 0 || !isFolder(name) ? named(name) : named(pathOfFolder(name))
}

/** @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS */
export function findVolume(view: StoreView, input: string): Volume {
  const found = matchingVolumes(view, input)
  if (found.length === 1) return found[0]!
  if (found.length === 0)
    throw new CodedError('NO_SUCH_OBJECT', `get ${input}: no such volume${elsewhere(view, input)}`)
  const examples = found.slice(0, 5).map((volume) => volumeReference(view, volume))
  throw new CodedError(
    'AMBIGUOUS',
    `${found.length} nodes have a volume ${input}: name one, such as ${examples.sort().join(' or ')}`,
  )
}

/** A command from an earlier message names the node that the volume has left since. */
function elsewhere(view: StoreView, input: string): string {
  const slash = input.indexOf('/')
  const others = slash > 0 ? view.volumesNamed(input.slice(slash + 1)) : []
  if (others.length === 0)
    return slash > 0 && isFolder(input.slice(slash + 1)) ? unknownFolder(input.slice(slash + 1)) : ''
  const references = others.map((volume) => volumeReference(view, volume)).sort()
  return `; ${others.length > 1 ? 'the volumes of that name are' : 'the volume of that name is'} now ${someOf(references, NAMED_NODES)}`
}

function unknownFolder(path: string): string {
  return !isStorableFolder(path)
    ? '; that folder belongs to the system'
    : '; the cluster knows only the folders that a service has bound for writing: see `swarmctl volume ls`'
}

export function refused(action: string, [volume]: VolumeGroup, reason: string): CodedError {
  return new CodedError('CONFLICT', `cannot ${action} the ${nounOf(volume)} ${volume.spec.Name}: ${reason}`)
}

export function beingRestored({ spec }: Volume): string {
  return `it is being restored: wait, or end that with \`swarmctl backup restore --stop ${shellText([spec.Name])}\``
}

export function idleGroup(view: StoreView, id: string, action: string): VolumeGroup {
  const group = groupOf(view, findVolume(view, id))
  const [{ move }] = group
  if (group.some(isRestoring)) throw refused(action, group, beingRestored(group[0]))
  if (move) throw refused(action, group, `it is moving to node ${nodeName(view, move.toNodeId)}`)
  return group
}

/** Begins a move that has no folder (move-folder.ts). Does nothing if the volume is on that node or on its way there. */
export async function moveVolume(context: ControlContext, id: string, node: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const target = find(view, 'node', node)
    const toNodeId = target.id
    const named = findVolume(view, id)
    if ((named.move?.toNodeId ?? named.nodeId) === toNodeId) return undefined
    const group = idleGroup(view, id, 'move')
    const { volumes } = movingGroup(view, group)
    const obstacle =
      staysWithFolder(view, volumes, target) ||
      moveObstacle(view, volumes, toNodeId) ||
      unpinnedWriterObstacle(view, volumes)
    if (obstacle) throw refused('move', foldersOf(group).length > 0 ? [named] : group, obstacle)
    const begun = withMove(volumes, { id: context.random.id(), toNodeId, cause: 'user', phase: 'copying' })
    return [...begun, ...siblingChecks(view, volumes)]
  })
}

/** Replaces the volume by its copy on the node. The volume's own data is kept under another name. */
export async function recoverVolume(context: ControlContext, id: string, node: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const toNodeId = find(view, 'node', node).id
    idleGroup(view, id, 'replace')
    const group = recoveryGroup(view, findVolume(view, id))
    const copy = wholeCopies(group).find(({ nodeId }) => nodeId === toNodeId)
    if (!copy) throw refused('replace', group, `node ${node} has no copy of ${namesOf(group).join(' with ')}`)
    const obstacle = targetObstacle(view, group, toNodeId, true)
    if (obstacle) throw refused('replace', group, `node ${node} cannot take it: ${obstacle}`)
    return withMove(group, { id: context.random.id(), toNodeId, cause: 'recovery', phase: 'installing', copy })
  })
}

export async function stopMove(context: ControlContext, id: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const group = groupOf(view, findVolume(view, id))
    const [{ move }] = group
    if (!move) return undefined
    if (move.cause === 'restore') throw refused('stop the move of', group, beingRestored(group[0]))
    // Stopping a recovery discards the copy that it restores from, because the target node may already have made a volume of it.
    const hasOtherCopy = wholeCopies(group).some(({ generation }) => generation !== move.copy?.generation)
    if (isFromCopy(move) && !hasOtherCopy && group.some((volume) => isLost(view, volume)))
      throw refused(
        'stop the recovery of',
        group,
        'its last copy would be lost. Wait until the recovery has ended, then move the volume',
      )
    // A `reason` makes the stopped move a problem of the volume. It is given only for a move that the cluster had started by itself.
    const reason = move.cause === 'user' ? undefined : 'a user has stopped it'
    return abandonMove(view, group, move, reason, context.clock.wallMs())
  })
}

/**
 * Asks for a fresh copy of the volume.
 * @param node the target node; if empty, all reachable nodes that already have a copy, or else the most suitable node
 */
export async function copyVolume(context: ControlContext, id: string, node: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const named = findVolume(view, id)
    if (isFolder(named.spec.Name)) throw refused('copy', [named], 'a folder of a host has backups, but no copies')
    const group = copiedPart(idleGroup(view, id, 'copy'))
    const [first] = group
    const holders = first.copies.map(({ nodeId }) => nodeId)
    const reachable = holders.filter((nodeId) => !receiverObstacle(view, nodeId))
    const wanted = node
      ? [find(view, 'node', node).id]
      : reachable.length > 0
        ? reachable
        : [targetsOf(view, group, 'copy').next().value ?? '']
    const obstacle = sourceObstacle(view, group) || copyObstacle(view, first, wanted[0]!)
    if (obstacle) throw refused('copy', group, obstacle)
    const copyRequests = [...new Set([...first.copyRequests, ...wanted])]
    if (new Set([...holders, ...copyRequests]).size > Math.max(MAX_COPIES, holders.length))
      throw refused('copy', group, `it has ${MAX_COPIES} copies, which is the limit`)
    return group.map((volume) => updated(volume, { copyRequests, problem: undefined }))
  })
}

function copyObstacle(view: StoreView, volume: Volume, nodeId: string): string {
  if (nodeId === '') return 'no other node can take it with its tasks'
  const obstacle = nodeId === volume.nodeId ? 'it has the volume itself' : receiverObstacle(view, nodeId)
  return obstacle && `node ${nodeName(view, nodeId)} cannot take a copy: ${obstacle}`
}

/** Returns a function that shows volumes. It reads the tasks of each node only once. */
export function volumeRenderer(
  view: StoreView,
  transferOf: (id: string) => TransferJson | undefined,
  nowMs: number,
): (volume: Volume) => VolumeJson {
  const mounted = new Map<string, ReadonlySet<string>>()
  const on = (nodeId: string): { NodeID: string; Node: string } => ({ NodeID: nodeId, Node: nodeName(view, nodeId) })
  return (volume) => {
    const { id, spec, nodeId, move, recovery, restored, problem, rivals } = volume
    const WrittenAt = lineageOf(volume)?.writtenAt
    const names =
      mounted.get(nodeId) ??
      new Set(
        wholeView(view)
          .tasksOfNode(nodeId)
          .filter(mayRun)
          .flatMap(mountedNames)
          .map(({ name }) => name),
      )
    mounted.set(nodeId, names)
    const Transfer = transferOf(id)
    const stored = backupOf(wholeView(view), volume)?.stored
    return {
      ID: id,
      Name: spec.Name,
      ...on(nodeId),
      ...namesakeJson(view, nodeId),
      Labels: spec.Labels,
      ...(volume.owner !== undefined && { Owner: volume.owner }),
      State: stateOf(view, volume, names.has(spec.Name)),
      Slots: shownSlots(view, volume).map(({ service, slot }) => `${service}.${slot}`),
      ...(volume.source && isFolder(spec.Name) && { Stacks: stacksOfFolder(view, volume) }),
      Images: Object.fromEntries(volume.slots.flatMap(({ service, image }) => (image ? [[service, image]] : []))),
      Targets: Object.fromEntries(volume.slots.flatMap(({ service, target }) => (target ? [[service, target]] : []))),
      CreatedAt: volume.meta.createdAt,
      ...(volume.source && { Source: volume.source }),
      ...(volume.slots.length > 0 &&
        volume.slots.every(({ isDisowned }) => isDisowned) && { IsDisowned: true as const }),
      UsedAt: lastUsedAt(view, volume, names.has(spec.Name), nowMs),
      SizeBytes: volume.sizeBytes,
      CopiesWanted: settingsOf(view, groupOf(view, volume)).copies,
      Copies: volume.copies.map((copy) => ({ ...on(copy.nodeId), TakenAt: copy.takenAt, PauseMs: copy.pauseMs })),
      CopyRequests: volume.copyRequests.map((requested) => nodeName(view, requested)),
      ...(stored && { Backup: { Snapshot: stored.snapshotId, TakenAt: stored.takenAt, SizeBytes: stored.sizeBytes } }),
      ...(isRestoring(volume) && { Restore: restoreJson(view, volume) }),
      ...(restored && { Restored: restoredJson(view, volume, restored) }),
      ...(move &&
        move.cause !== 'restore' && {
          Move: {
            ...on(move.toNodeId),
            Phase: move.phase,
            Cause: move.cause,
            ...moveWarning(view, move.toNodeId),
            ...moveWait(view, volume),
            ...movedFolders(view, volume),
          },
        }),
      ...(Transfer && { Transfer }),
      ...(usersOf(view, volume).some(({ service, slot }) => view.tasksOfSlot(service.id, slot).some(isStarting)) && {
        Starting: true,
      }),
      ...(recovery && {
        Recovery: { From: recovery.fromHostname, TakenAt: recovery.takenAt, LostAt: recovery.lostAt, At: recovery.at },
      }),
      ...(WrittenAt && { WrittenAt }),
      ...(rivals && { DivergedFrom: rivals }),
      // While a failed move is retried, hide the earlier problem: `volume move` would take it for a failure of the current attempt.
      ...(problem &&
        !isRetry(volume) && {
          Problem: {
            Action: problem.action,
            Message: problem.message,
            At: problem.at,
            Node: problem.nodeId && nodeName(view, problem.nodeId),
          },
        }),
    }
  }
}

function namesakeJson(view: StoreView, nodeId: string): Pick<VolumeJson, 'NodeReference'> {
  const NodeReference = nodeReference(view, nodeId)
  return NodeReference === nodeName(view, nodeId) ? {} : { NodeReference }
}

function restoreJson(view: StoreView, volume: Restoring): NonNullable<VolumeJson['Restore']> {
  const { id, snapshotId, takenAt, toNodeId, reached } = volume.restore
  const { phase } = volume.move ?? {}
  const [whole, stored] = [wholeView(view), storedObject(view, volume)]
  const Advice = toNodeId ? [] : constraintAdvice(whole, stored).map((advice) => redactedText(view, advice))
  return {
    ID: id,
    Snapshot: snapshotId,
    TakenAt: takenAt,
    Node: toNodeId && nodeName(view, toNodeId),
    Phase: phase === 'stopping' || phase === 'installing' ? phase : toNodeId && !reached ? 'downloading' : 'waiting',
    Status: redactedText(view, restoreText(whole, stored)),
    ...(Advice.length > 0 && { Advice }),
  }
}

function restoredJson(view: StoreView, volume: Volume, restored: VolumeRestored): NonNullable<VolumeJson['Restored']> {
  const { id, snapshotId, takenAt, at, keptAs, keptOn } = restored
  const kept = view.volumesKeptFrom(volume.spec.Name).filter((one) => one.spec.Name === keptAs)
  const own =
    kept.find((one) => lineageOf(one)?.line === lineageOf(volume)?.line) ?? kept.find(({ nodeId }) => nodeId === keptOn)
  return {
    ID: id,
    Snapshot: snapshotId,
    TakenAt: takenAt,
    At: at,
    ...(own && { KeptAs: volumeReference(view, own) }),
    ...(keptOn && { Replaced: { Node: nodeName(view, keptOn), ...namesakeJson(view, keptOn), Name: keptAs } }),
    ...(restored.replacedId && { ReplacedSnapshot: restored.replacedId }),
  }
}

function moveWait(view: StoreView, { nodeId, move }: Volume): { readonly Wait?: string } {
  const task = view
    .tasksOfNode(nodeId)
    .find((one) => isRunning(one) && one.leaving?.kind === 'volume' && one.leaving.moveId === move?.id)
  const service = task && view.get('service', task.serviceId)
  const text = service && leavingText(service, task)
  return text ? { Wait: `${task.serviceName}.${task.slot} ${text.state}. ${text.advice}` } : {}
}

function movedFolders(view: StoreView, volume: Volume): Pick<NonNullable<VolumeJson['Move']>, 'Folders' | 'Volumes'> {
  const group = groupOf(view, volume)
  const Folders = group.flatMap(({ spec, move, movedFolder }) => {
    if (!movedFolder || movedFolder.moveId !== move?.id) return []
    const { keptAs, replacedAs, replacesFiles } = movedFolder
    return { Name: spec.Name, KeptAs: keptAs, ...(replacesFiles && { ReplacedAs: replacedAs }) }
  })
  return Folders.length > 0 ? { Folders, Volumes: namesOf(group).filter((name) => !isFolder(name)) } : {}
}

function moveWarning(view: StoreView, toNodeId: string): { readonly Warning?: string } {
  const peers = cutPeers(view, toNodeId)
  if (peers.length === 0) return {}
  const tunnel = `the tunnel between node ${nodeName(view, toNodeId)} and ${someOf(peers, NAMED_NODES)}`
  return { Warning: `${tunnel} does not work, so clients may not reach the volume's tasks there` }
}

/**
 * The slots that claim the volume, without those of removed services unless no others are left. The claims of a removed service stay stored
 * in case a service of that name is created again.
 */
function shownSlots(view: StoreView, { slots }: Volume): Volume['slots'] {
  const live = slots.filter(({ service }) => view.byName('service', service))
  return live.length > 0 ? live : slots
}

export function stateOf(view: StoreView, volume: Volume, isMounted: boolean): VolumeJson['State'] {
  if (volume.restore) return 'restoring'
  if (volume.move) return 'moving'
  if (volume.presence === 'missing') return 'missing'
  if (isDown(view.get('node', volume.nodeId))) return 'unreachable'
  if (isMounted) return 'in use'
  if (volume.rivals) return 'diverged'
  if (usersOf(view, volume).length > 0) return 'idle'
  return isKept(volume) ? 'kept' : 'unused'
}
