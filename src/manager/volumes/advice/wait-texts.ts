// Why a task waits for a volume, and the commands that end the wait.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { HomeRefusal } from '../../scheduler/volume-placement.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown, isReadyAndActive } from '../../tasks/slots.ts'
import { hasTarget, moveObstacle } from '../moves/targets.ts'
import { emptyHolder } from '../records/found-empty.ts'
import { isUnheard, nodesInDoubt } from '../records/history.ts'
import { rivalsOf } from '../records/lines.ts'
import {
  ago,
  distinctNodeName,
  lastUsedAt,
  nodeName,
  nodeReference,
  nounOf,
  volumeReference,
  withoutNodeText,
} from '../records/volume-texts.ts'
import { groupOf, isLost, tasksMounting, usersOf } from '../records/volume-users.ts'
import { isUnplaced, placeRestore } from '../restores/restore-places.ts'
import { originText, restoreText } from '../restores/restore-step.ts'
import { isRestoring, type Restoring } from '../restores/restores.ts'
import { choiceText, divergenceText } from './choice-texts.ts'
import { activationCommand } from './closed-home.ts'
import { constraintAdvice } from './constraint-advice.ts'
import { folderWays } from './folder-ways.ts'
import { lostPartners } from './lost-partners.ts'
import { otherPlacesText } from './other-places.ts'
import { waysBackTexts } from './way-texts.ts'
import { emptyWay } from './ways-back.ts'

const WITHOUT_VOLUME = "the service's label io.swarmctl.volumes=anywhere starts without the data"

export function waitText(view: StoreView, volume: Volume, refusal: HomeRefusal, nowMs: number): string {
  return waitClauses(view, volume, refusal, nowMs).join('; ')
}

/** The cause of the wait, then its remedies. */
export function waitClauses(
  view: StoreView,
  volume: Volume,
  { obstacle, writer }: HomeRefusal,
  nowMs: number,
): readonly string[] {
  const { nodeId, spec, move, presence, awaits, isReplaced } = volume
  const node = distinctNodeName(view, nodeId)
  const what = `the ${nounOf(volume)} ${spec.Name}`
  if (isRestoring(volume) && (move || isLost(view, volume))) return [restoreWaitText(view, volume)]
  if (move) return [`waiting for ${what} to move to node ${nodeName(view, move.toNodeId)}`]
  if (rivalsOf(view, volume).length > 0) return [`waiting for a choice: ${divergenceText(view, volume)}`]
  const [silent] = nodesInDoubt(view, volume).filter((id) => id !== nodeId)
  if (silent && !isUnheard(view, nodeId)) {
    const own = `\`swarmctl volume use ${shellText([volumeReference(view, volume)])}\` starts on this node's data`
    const without = isLost(view, volume) ? remediesFor(view, volume, nowMs) : isFolder(spec.Name) ? [] : [own]
    return [unheardText(view, silent, spec.Name), ...without]
  }
  // The data is sound and within reach, so every remedy below would do harm.
  if (writer && presence !== 'missing') return [writer]
  const usedAt = lastUsedAt(view, volume, tasksMounting(view, nodeId, [spec.Name]).length > 0, nowMs)
  const used = usedAt && ` (last used ${ago(usedAt, nowMs)})`
  const cause =
    awaits === 'copies'
      ? `waiting for ${what}, which ${withoutNodeText(volume)}`
      : presence === 'missing'
        ? `waiting for ${what}, which ${isReplaced ? `has a damaged file swarmd-lineage on node ${node}, or was replaced by other or older data` : `was removed from node ${node}`}`
        : emptyHolder(view, volume)
          ? `waiting for ${what}, which was on node ${node}${used}`
          : `waiting for node ${node}, which has ${what}${used}${obstacle && `: ${obstacle}`}`
  return [cause, ...remediesFor(view, volume, nowMs)]
}

export function restoreWaitText(view: StoreView, volume: Restoring): string {
  const { spec, restore, problem } = volume
  const failure = problem?.action === 'restore' ? `; the last attempt has failed: ${problem.message}` : ''
  return `waiting for the volume ${spec.Name} to be restored from ${originText(restore)}: ${restoreText(view, volume)}${failure}${unplacedRemedy(view, volume)}`
}

/** The end of a text about a restore that no node can take; otherwise empty. */
export function unplacedRemedy(view: StoreView, volume: Restoring): string {
  if (!isUnplaced(volume) || placeRestore(view, volume).kind === 'node') return ''
  // A node that is renaming its own data may be able to take the volume in a moment.
  const renamed = view.volumesNamed(volume.spec.Name).flatMap(({ leftBehind }) => leftBehind)
  if (renamed.some(({ nodeId }) => !isDown(view.get('node', nodeId)))) return ''
  const nodes = view.list('node').filter((node) => !isDown(node))
  const paused = nodes.find(({ spec }) => spec.Availability === 'pause')
  if (paused && !nodes.some(isReadyAndActive))
    return `; let a machine join, or run \`swarmctl node update --availability active ${nodeReference(view, paused.id)}\``
  const constraints = constraintAdvice(view, volume).map((advice) => `; ${advice}`)
  const stop = `stop the restore with \`swarmctl backup restore --stop ${shellText([volumeReference(view, volume)])}\``
  const all = [volume, ...lostPartners(view, volume).filter(isUnplaced)] as const
  const [{ command }, places] = [emptyWay(view, all), otherPlacesText(view, all)]
  return `${constraints.join('')}; let a suitable machine join, ${stop}${places && ` (${places})`}, or end the wait without the data: \`${command}\``
}

export function unheardText(view: StoreView, nodeId: string, name: string): string {
  const node = distinctNodeName(view, nodeId)
  const text = `waiting for node ${node}, which has not reported its volumes since the restore and may have newer data of ${name}`
  return view.get('node', nodeId)
    ? `${text}: start it, or let it rejoin; \`swarmctl node rm --force ${nodeReference(view, nodeId)}\` gives the node up`
    : `${text}: it has joined after the backup, so let its machine join again, and go on by hand once every machine is back`
}

export function unsurveyedText(view: StoreView, nodeId: string, name: string): string {
  const pause = `swarmctl node update --availability pause ${nodeReference(view, nodeId)}`
  return `waiting for node ${distinctNodeName(view, nodeId)}, which has just joined and may have brought ${name} along, to report its volumes; \`${pause}\` ends the wait`
}

export function ambiguityText(view: StoreView, volumes: readonly [Volume, ...Volume[]]): string {
  const unknown = volumes.find((volume) => volume.mayBeFilled && !isLost(view, volume))
  if (unknown)
    return `waiting for the writer of ${volumeReference(view, unknown)} to end, to see whether it leaves data`
  return `waiting for a choice: ${volumes.length} nodes have data under the name ${volumes[0].spec.Name}; ${choiceText(view, volumes)}`
}

/** The commands that let a slot continue although its volume is unreachable. */
export function remediesFor(view: StoreView, volume: Volume, nowMs: number): readonly string[] {
  const reference = volumeReference(view, volume)
  const node = view.get('node', volume.nodeId)
  if (node?.status.state === 'unknown' && !isUnheard(view, node.id)) return []
  if (node?.status.state === 'ready' && volume.presence !== 'missing') {
    if (isUnheard(view, node.id)) return []
    const apart = usersOf(view, volume)
      .flatMap(({ service, slot }) => view.volumesOfSlot(service.spec.Name ?? '', slot))
      .filter((other) => other.nodeId !== volume.nodeId && other.storage === 'plain' && usersOf(view, other).length > 0)
    const [toMove] = apart.filter((other) => !isLost(view, other) && !moveObstacle(view, groupOf(view, other), node.id))
    const isStuck = node.spec.Availability === 'drain' && !hasTarget(view, groupOf(view, volume))
    const move = isStuck
      ? 'no other node can take the volume with its tasks'
      : `\`swarmctl volume move ${shellText([reference])} NODE\` moves the volume`
    // The volumes of a replica stay with its folder.
    const folder = [volume, ...groupOf(view, volume)].find(({ spec }) => isFolder(spec.Name))
    const activate = activationCommand(view, volume)
    return [
      ...(activate ? [`\`${activate}\` lets the task start on its data`] : []),
      ...(toMove
        ? [
            `\`swarmctl volume move ${shellText([volumeReference(view, toMove)])} ${nodeReference(view, node.id)}\` brings the slot's volumes together`,
          ]
        : []),
      ...(folder ? folderWays(view, folder) : [...(volume.storage === 'plain' ? [move] : []), WITHOUT_VOLUME]),
    ]
  }
  return waysBackTexts(view, [volume], nowMs)
}
