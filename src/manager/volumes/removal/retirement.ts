// Decides whether a node can leave the cluster without taking away data that a service's slot still needs. Pure.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Volume } from '../../../api/objects.ts'
import type { VolumeCopy, VolumeMove } from '../../../api/volumes/record.ts'
import type { BlockerJson } from '../../../api/volumes/retirement.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown } from '../../tasks/slots.ts'
import { divergenceText } from '../advice/choice-texts.ts'
import { activationCommand } from '../advice/closed-home.ts'
import { folderWays } from '../advice/folder-ways.ts'
import { noTargetText } from '../advice/no-target-text.ts'
import { otherPlacesText } from '../advice/other-places.ts'
import { newerWay, waysBackTexts } from '../advice/way-texts.ts'
import { backupWay, emptyWay, waysBack } from '../advice/ways-back.ts'
import { hasReaders } from '../claims/misplaced-tasks.ts'
import { isFromCopy } from '../moves/moves.ts'
import { takeoverOf } from '../moves/recovery.ts'
import { hasTarget, sourceObstacle } from '../moves/targets.ts'
import { isUnheard, nodesInDoubt } from '../records/history.ts'
import { rivalsOf } from '../records/lines.ts'
import { nodeName, nodeReference, nounOf, toSecond, volumeReference } from '../records/volume-texts.ts'
import {
  groupOf,
  isLost,
  namesOf,
  tasksMounting,
  usersOf,
  type VolumeGroup,
  wholeCopies,
} from '../records/volume-users.ts'
import { restoreText } from '../restores/restore-step.ts'
import { isRestoring } from '../restores/restores.ts'

/** How long after a change of a node the managers may need to act on it, for example to hear from it after an election. */
const SETTLE_MS = 30_000

const PHASES: Readonly<Record<VolumeMove['phase'], string>> = {
  copying: 'copying while its tasks run',
  stopping: 'stopping its tasks and copying the rest',
  installing: 'switching over',
}

type Finding = Omit<BlockerJson, 'ID' | 'Subject'>

/**
 * Lists the reasons (blockers) why the node cannot leave yet, one for each group of volumes. `swarm leave` and `node rm` wait if all blockers
 * will end by themselves (`Passes`), and refuse otherwise. The id of a blocker is that of its group's first volume.
 */
export function volumeBlockers(view: StoreView, nodeId: string, nowMs: number): readonly BlockerJson[] {
  const node = view.get('node', nodeId)
  return node ? blockersOf(view, node, nowMs) : []
}

/** The blockers that a drain of the node would not end. */
export function drainObstacles(view: StoreView, node: Node, nowMs: number): readonly BlockerJson[] {
  const drained: Node = { ...node, spec: { ...node.spec, Availability: 'drain' } }
  return blockersOf(view, drained, nowMs).filter(({ Passes }) => !Passes)
}

function blockersOf(view: StoreView, node: Node, nowMs: number): readonly BlockerJson[] {
  const nodeId = node.id
  const concerns = (volume: Volume): boolean =>
    [volume, ...volume.copies, ...volume.leftBehind].some((place) => place.nodeId === nodeId) ||
    (volume.move ?? volume.restore)?.toNodeId === nodeId
  const seen = new Set<Volume>()
  const blockers: BlockerJson[] = []
  for (const volume of view.list('volume').filter(concerns)) {
    if (seen.has(volume)) continue
    const group = groupOf(view, volume)
    for (const member of group) seen.add(member)
    const finding =
      asRestorer(view, group, node) ??
      (volume.nodeId === nodeId
        ? asHolder(view, group, node, nowMs)
        : (asTarget(view, group, node) ?? asCopyHolder(view, group, node, nowMs) ?? asFormerHolder(view, group, node)))
    if (finding) blockers.push({ ID: group[0].id, Subject: subjectOf(group), ...finding })
  }
  return blockers.length > 0 ? blockers : asUnheard(view, node)
}

/**
 * The reason why a node cannot leave if it has not reported since a restore: the records do not show what data the node has received since
 * the backup.
 */
function asUnheard(view: StoreView, node: Node): readonly BlockerJson[] {
  if (!isUnheard(view, node.id)) return []
  const volume = view.list('volume').find((one) => isUsed(view, [one]) && nodesInDoubt(view, one).includes(node.id))
  if (!volume) return []
  const State = `node ${nodeName(view, node.id)} has not reported its volumes since the restore`
  const Advice = [`Start node ${nodeName(view, node.id)}, or let it rejoin`]
  const Loss = 'the node may have the newest data'
  return [{ ID: volume.id, Subject: subjectOf([volume]), Passes: node.status.state === 'ready', State, Loss, Advice }]
}

function asRestorer(view: StoreView, group: VolumeGroup, node: Node): Finding | undefined {
  const volume = group.filter(isRestoring).find(({ restore }) => restore.toNodeId === node.id)
  if (!volume) return undefined
  const Advice = [
    `Wait for the restore, or end it with \`swarmctl backup restore --stop ${shellText([volume.spec.Name])}\``,
  ]
  const Loss = volume.nodeId === node.id ? lossOf(view, group, node.id) : 'the restore begins again on another node'
  return { Passes: false, State: `it is being restored: ${restoreText(view, volume)}`, Loss, Advice }
}

function asHolder(view: StoreView, group: VolumeGroup, node: Node, nowMs: number): Finding | undefined {
  const [first] = group
  const { move } = first
  if (group.every(({ presence, replacement }) => presence === 'missing' && !replacement?.writers.length))
    return undefined
  const diverged = group.find((volume) => rivalsOf(view, volume).length > 0)
  if (diverged && !move) {
    const Loss = 'the cluster loses the writes that only this side has'
    return { Passes: false, State: 'it has diverged from other data', Loss, Advice: [divergenceText(view, diverged)] }
  }
  if (!move && !isUsed(view, group)) return undefined
  if (move && isFromCopy(move)) return recovering(view, group, move, lossOf(view, group, node.id))
  const Loss = takeoverLoss(view, group, nowMs) ?? lossOf(view, group, node.id)
  // From the phase `installing` on, a move does not need its source.
  if (isAway(node, nowMs) && move?.phase !== 'installing') {
    const State = `its node ${isDown(node) ? 'is down' : 'does not answer'}`
    return { Passes: false, State, Loss, Advice: waysAdvice(view, group, nowMs) }
  }
  if (move) return { Passes: true, State: moveText(view, move), Loss }
  const folders = group.filter(({ spec }) => isFolder(spec.Name))
  if (folders.length > 0) return withFolders(view, group, folders, Loss)
  const obstacle = sourceObstacle(view, group)
  if (node.spec.Availability === 'drain') return whileDrained(view, group, obstacle, Loss)
  if (obstacle) return stuck(view, group, obstacle, Loss)
  const drain = `swarmctl node update --availability drain --detach=false ${nodeReference(view, node.id)}`
  return { Passes: false, State: 'its node is not drained', Loss, Advice: [`\`${drain}\` moves the node's volumes`] }
}

/** A drain moves no folder, because programs of the host may use it. The volumes of its replicas stay with it. */
function withFolders(view: StoreView, group: VolumeGroup, folders: readonly Volume[], Loss: string): Finding {
  const activate = activationCommand(view, group[0])
  const ways = folders.flatMap((folder) => folderWays(view, folder))
  return {
    Passes: false,
    IsDatabase: true,
    State: `only a command moves a directory, so ${servicesOf(view, group).join(' and ')} cannot use this data on another node`,
    Loss,
    Advice: [...(activate ? [`\`${activate}\` lets the tasks start on their data`] : []), ...ways.map(asSentence)],
  }
}

function whileDrained(view: StoreView, group: VolumeGroup, obstacle: string, Loss: string): Finding {
  if (obstacle || !hasTarget(view, group)) return stuck(view, group, obstacle, Loss)
  const [{ problem }] = group
  if (problem?.action !== 'move' || problem.nodeId === '') return { Passes: true, State: 'about to move', Loss }
  const Advice = ['The managers repeat a failed move; `swarmctl volume check` shows the problems of nodes and volumes']
  return { Passes: true, State: problem.message, FailedAt: problem.at, Loss, Advice }
}

/** @param obstacle why the volumes cannot leave their node; empty if the only problem is that no other node can take them */
function stuck(view: StoreView, group: VolumeGroup, obstacle: string, Loss: string): Finding {
  const [first] = group
  const fixed = group.find(({ storage }) => storage !== 'plain')
  const remedy = fixed
    ? "Carry the data over by hand; the service's label io.swarmctl.volumes=anywhere then lets its tasks start elsewhere"
    : obstacle
      ? '`swarmctl volume check` shows the problems of nodes and volumes'
      : `\`swarmctl volume move ${shellText([volumeReference(view, first)])} NODE\` says why a node cannot take it`
  const places = otherPlacesText(view, group)
  return {
    Passes: false,
    State: `it cannot move: ${obstacle || noTargetText(view, group)}`,
    Loss,
    Advice: [
      remedy,
      ...(places ? [`Besides the data on this node, ${places}`] : []),
      `\`${emptyWay(view, group).command}\` gives the data up`,
    ],
  }
}

function asTarget(view: StoreView, group: VolumeGroup, node: Node): Finding | undefined {
  const [first] = group
  const { move } = first
  if (move?.toNodeId !== node.id) return undefined
  if (isFromCopy(move)) return recovering(view, group, move, lossOf(view, group, node.id))
  // A move to a node that is down is abandoned, and a volume that arrives on a drained node moves on. So this blocker ends by itself.
  if (isDown(node) || node.spec.Availability === 'drain') return { Passes: true, State: moveText(view, move) }
  const Advice = [`\`swarmctl volume move --stop ${shellText([volumeReference(view, first)])}\` ends the move`]
  return { Passes: false, State: moveText(view, move), Loss: 'the move fails', Advice }
}

/**
 * The reason why the node cannot leave while a copy replaces a lost volume. The node must stay, because nobody knows before the end whether
 * the copy can be used.
 */
function recovering(view: StoreView, group: VolumeGroup, move: VolumeMove, Loss: string): Finding {
  const [first] = group
  const problem = first.problem ? ` (${first.problem.message})` : ''
  const State = `its recovery from the copy on node ${nodeName(view, move.toNodeId)} has not ended${problem}`
  const Advice = [`\`swarmctl volume inspect ${first.id}\` shows the recovery; try again when it has ended`]
  return { Passes: false, State, Loss, Advice }
}

function asCopyHolder(view: StoreView, group: VolumeGroup, node: Node, nowMs: number): Finding | undefined {
  const own = wholeCopies(group).find(({ nodeId }) => nodeId === node.id)
  // A removed service may be deployed again. Without the last copy of a missing volume, it would find no trace of that volume.
  const isLastTrace = group.some(({ presence, slots }) => presence === 'missing' && slots.length > 0)
  if (!own || !(isUsed(view, group) || isLastTrace)) return undefined
  const isAsGood = ({ generation, nodeId }: VolumeCopy): boolean =>
    generation >= own.generation && (isDown(node) || !isAway(view.get('node', nodeId), nowMs))
  if (copiesWithout(view, group, node.id).some(isAsGood)) return undefined
  const holder = view.get('node', group[0].nodeId)
  const holderName = nodeName(view, group[0].nodeId)
  if (!isAway(holder, nowMs) && group.every(({ presence }) => presence !== 'missing')) {
    if (holder?.status.state === 'ready') return undefined
    return { Passes: true, State: `waiting to hear from node ${holderName}, which has the volume` }
  }
  const name = nodeName(view, node.id)
  return {
    Passes: false,
    State: `it is out of reach on node ${holderName}, and node ${name} has its best copy`,
    Loss: lossOf(view, group, node.id),
    Advice: waysAdvice(view, group, nowMs),
  }
}

/**
 * The reason why a node cannot leave if it still has outdated data of a volume that has moved away. That data must be renamed before the
 * node leaves, or it would be mistaken for the volume if the machine ever ran the service again.
 */
function asFormerHolder(view: StoreView, group: VolumeGroup, node: Node): Finding | undefined {
  const isRenamed = ({ leftBehind, problem, move, spec }: Volume): boolean =>
    leftBehind.some(({ nodeId }) => nodeId === node.id) &&
    !move &&
    problem?.action !== 'rename' &&
    tasksMounting(view, node.id, [spec.Name], 'writing').length === 0
  if (node.status.state !== 'ready' || !group.some(isRenamed)) return undefined
  return { Passes: true, State: `it is on node ${nodeName(view, group[0].nodeId)}; renaming the old data` }
}

function isUsed(view: StoreView, group: VolumeGroup): boolean {
  return group.some((volume) => usersOf(view, volume).length > 0 || hasReaders(view, volume))
}

function isRecent({ meta }: Node, nowMs: number): boolean {
  return Math.abs(nowMs - parseTime(meta.updatedAt)) < SETTLE_MS
}

/**
 * Whether the node is removed, down or unreachable. A node in the state `unknown` counts only after SETTLE_MS, because an election makes
 * all nodes unknown for a moment, whereas a lost node stays unknown after a restore.
 */
function isAway(node: Node | undefined, nowMs: number): boolean {
  return !node || isDown(node) || (node.status.state !== 'ready' && !isRecent(node, nowMs))
}

/** The copies on other nodes than `nodeId` that contain all volumes of the group, the newest first. */
function copiesWithout(view: StoreView, group: VolumeGroup, nodeId: string): readonly VolumeCopy[] {
  return wholeCopies(group).filter((copy) => copy.nodeId !== nodeId && view.get('node', copy.nodeId))
}

function subjectOf(group: VolumeGroup): string {
  const names = namesOf(group).toSorted()
  return `${names.length > 1 ? 'volumes' : nounOf(group[0])} ${names.join(', ')}`
}

function moveText(view: StoreView, { toNodeId, phase }: VolumeMove): string {
  return `moving to node ${nodeName(view, toNodeId)}, ${PHASES[phase]}`
}

function servicesOf(view: StoreView, group: VolumeGroup): readonly string[] {
  return [...new Set(group.flatMap((volume) => usersOf(view, volume)).map(({ service }) => service.spec.Name ?? ''))]
}

function whoLoses(view: StoreView, group: VolumeGroup): string {
  const services = servicesOf(view, group)
  return services.length === 0 ? 'the cluster loses' : `${services.join(' and ')} would lose`
}

/** The loss if the removal of the volumes' node would start a copy although newer data exists; otherwise undefined. */
function takeoverLoss(view: StoreView, group: VolumeGroup, nowMs: number): string | undefined {
  const takeover = takeoverOf(view, group, { nowMs }, true)
  if (takeover.kind === 'never') return undefined
  const { copy } = takeover
  const newer = newerWay(waysBack(view, group), copy)
  if (!newer) return undefined
  const loss = `${whoLoses(view, group)} the writes after ${toSecond(copy.takenAt)}, because a removal with --force starts the copy of that time on node ${nodeName(view, copy.nodeId)} at once`
  // While the node is up, it has the newest data itself.
  if (!isLost(view, group[0])) return loss
  return `${loss}. First ${newer.kind === 'backup' ? 'restore the newer backup' : 'choose the newer data'} of ${toSecond(newer.at)}`
}

function lossOf(view: StoreView, group: VolumeGroup, nodeId: string): string {
  const loses = whoLoses(view, group)
  const rest = waysBack(view, group).find(
    (way) => way.kind === 'backup' || (way.kind === 'copy' && way.nodeId !== nodeId && !way.isAlone),
  )
  if (!rest) return `${loses} all of this data`
  const place = rest.kind === 'copy' ? `the copy on node ${nodeName(view, rest.nodeId)}` : 'the backup'
  const bare = rest.kind === 'backup' ? group.filter((volume) => !backupWay(view, volume)) : []
  const others = bare.length > 0 ? `, which lacks ${bare.map(({ spec }) => spec.Name).join(', ')}` : ''
  return `${loses} the writes after ${toSecond(rest.at)}, the time of ${place}${others}`
}

function waysAdvice(view: StoreView, group: VolumeGroup, nowMs: number): readonly string[] {
  return waysBackTexts(view, group, nowMs).map(asSentence)
}

function asSentence(clause: string): string {
  return clause.charAt(0).toUpperCase() + clause.slice(1)
}
