// Texts that tell a user how to choose between several volumes of one name, with the command for each choice.

import type { Volume } from '../../../api/objects.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { StoreView } from '../../store/types.ts'
import { newestUsableCopy } from '../moves/recovery.ts'
import { targetObstacle } from '../moves/targets.ts'
import { unheardNodes } from '../records/history.ts'
import { rivalsOf } from '../records/lines.ts'
import { nodeName, nodeReference, toSecond, volumeReference, writtenText } from '../records/volume-texts.ts'
import { isLost, lineageOf, recoveryGroup, tasksMounting, usersOf, wholeCopies } from '../records/volume-users.ts'

const MAX_CHOICES = 5

export const RESTORE_ADVICE = 'restore a backup if you have one'

/** A text that names the volume and the volumes that have diverged from it, with the command that chooses each of them. */
export function divergenceText(view: StoreView, volume: Volume): string {
  const all = [volume, ...rivalsOf(view, volume)]
  const references = all.map((one) => volumeReference(view, one)).sort()
  const silent = unheardNodes(view).find(({ id }) => !all.some(({ nodeId }) => nodeId === id))
  const doubt = silent
    ? `node ${nodeName(view, silent.id)} has not reported since the restore, and may have newer data than both; `
    : ''
  return `${references.join(' and ')} have diverged, and each may have writes that the other lacks; ${doubt}${choiceText(view, all)}`
}

export function choiceText(view: StoreView, volumes: readonly Volume[]): string {
  const choices = choicesAmong(view, volumes).map(({ command, volume, isFromCopy, caveat }) => {
    const isInUse =
      !isLost(view, volume) && tasksMounting(view, volume.nodeId, [volume.spec.Name], 'writing').length > 0
    return `\`${command}\` goes on with that data${isInUse ? ' (in use now)' : writtenText(volume, !isFromCopy)}${nonWritersWarning(view, volume, volumes)}${caveat}`
  })
  const sides = volumes.slice(0, MAX_CHOICES)
  const removal = (volume: Volume): string =>
    `\`swarmctl volume rm --force ${shellText([volumeReference(view, volume)])}\``
  if (choices.length === 0)
    return `all sides are gone from their nodes: ${RESTORE_ADVICE}; ${sides.map(removal).join(' and ')} give them up`
  const ofRemovedNodes = sides
    .filter((volume) => isOfRemovedNode(view, volume) && !choiceOf(view, volume))
    .map(
      (volume) =>
        `${volumeReference(view, volume)} can be chosen only after its machine has joined again, and ${removal(volume)} gives it up`,
    )
  const isAway = (volume: Volume): boolean => isLost(view, volume) && volume.presence !== 'missing'
  const wait = sides.some(isAway) ? ['bring the lost nodes back to choose among all data'] : []
  return [...wait, ...choices.sort(), 'the other data is then kept', ...ofRemovedNodes].join('; ')
}

function isOfRemovedNode(view: StoreView, { nodeId, awaits }: Volume): boolean {
  return awaits !== 'copies' && !view.get('node', nodeId)
}

/** A warning about the replicas that use another of the volumes now, and would get the `chosen` one although they never wrote to it. */
function nonWritersWarning(view: StoreView, chosen: Volume, sides: readonly Volume[]): string {
  const writers = lineageOf(chosen)?.writers ?? []
  const strangers = sides
    .flatMap((side) =>
      side === chosen || lineageOf(side)?.line === lineageOf(chosen)?.line ? [] : usersOf(view, side),
    )
    .filter(({ slot }) => writers.length > 0 && !writers.some((writer) => writer.slot === slot))
    .map(({ service, slot }) => `${service.spec.Name}.${slot}`)
  return strangers.length > 0
    ? `, and gives it to ${strangers.slice(0, MAX_CHOICES).join(' and ')} too, whose data it is not`
    : ''
}

export interface VolumeChoice {
  readonly command: string
  readonly volume: Volume
  readonly isFromCopy: boolean
  /** A warning to append to the choice's text if the newest copy cannot become the volume now; otherwise empty. */
  readonly caveat: string
}

/** The ways in which a user can choose one of the volumes. If several volumes lead to the same command, it is listed once. */
export function choicesAmong(view: StoreView, volumes: readonly Volume[]): readonly VolumeChoice[] {
  const choices = volumes.slice(0, MAX_CHOICES).flatMap((volume) => choiceOf(view, volume) ?? [])
  return [...new Map(choices.map((choice) => [choice.command, choice])).values()]
}

function choiceOf(view: StoreView, volume: Volume): VolumeChoice | undefined {
  const [newest] = isLost(view, volume) ? wholeCopies([volume]) : []
  if (newest) {
    const group = recoveryGroup(view, volume)
    const copy = newestUsableCopy(view, group) ?? newest
    const command = `swarmctl volume move --from-copy ${shellText([volumeReference(view, volume)])} ${nodeReference(view, copy.nodeId)}`
    const obstacle = targetObstacle(view, group, newest.nodeId, true)
    if (copy.generation === newest.generation) {
      const caveat = copy.nodeId === newest.nodeId && obstacle ? `, but that node cannot take it yet: ${obstacle}` : ''
      return { command, volume, isFromCopy: true, caveat }
    }
    const caveat = `, but only as it was at ${toSecond(copy.takenAt)}, because the newest copy is blocked (node ${nodeName(view, newest.nodeId)}: ${obstacle})`
    return { command, volume, isFromCopy: true, caveat }
  }
  if (isOfRemovedNode(view, volume)) return undefined
  // If the volume is gone from its node, the user can only choose data of that name that the node has set aside under another name.
  const isGone = volume.presence === 'missing' && !volume.isReplaced
  const data = isGone
    ? view.volumesKeptFrom(volume.spec.Name).findLast(({ nodeId }) => nodeId === volume.nodeId)
    : volume
  return (
    data && {
      command: `swarmctl volume use ${shellText([volumeReference(view, data)])}`,
      volume,
      isFromCopy: false,
      caveat: '',
    }
  )
}
