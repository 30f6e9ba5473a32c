// Says what the removal of a node has set in motion for the services whose data it had. Pure.

import type { Volume } from '../../../api/objects.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import type { VolumeCopy } from '../../../api/volumes/record.ts'
import { countText } from '../../../lib/text/count-text.ts'
import type { StoreView } from '../../store/types.ts'
import { isFromCopy } from '../moves/moves.ts'
import { takeoverOf } from '../moves/recovery.ts'
import { nodeName, nounOf, toSecond } from '../records/volume-texts.ts'
import { groupOf, namesOf, usersOf, type VolumeGroup } from '../records/volume-users.ts'
import { isRestoring } from '../restores/restores.ts'
import { unneededText } from './external-users.ts'
import { type NewerWay, newerWays, newerWayWords } from './newer-way.ts'
import { restoreWaitText } from './wait-texts.ts'
import { waysBackTexts } from './way-texts.ts'

const MAX_NOTES = 10

/**
 * One note, which may have several lines, for each group of volumes that a service still needs.
 * @param view the store just after the removal
 */
export function removalNotes(view: StoreView, nodeId: string, nowMs: number): readonly string[] {
  const seen = new Set<Volume>()
  const groups: VolumeGroup[] = []
  for (const volume of view.volumesOfNode(nodeId)) {
    if (seen.has(volume)) continue
    const group = groupOf(view, volume)
    for (const member of group) seen.add(member)
    if (servicesOf(view, group).length > 0) groups.push(group)
  }
  const more = groups.slice(MAX_NOTES).flat().length
  return [
    ...groups.slice(0, MAX_NOTES).map((group) => noteOf(view, group, nowMs)),
    ...(more > 0 ? [`The node had ${countText(more, 'more volume')} in use: see \`swarmctl status\`.`] : []),
  ]
}

function noteOf(view: StoreView, group: VolumeGroup, nowMs: number): string {
  const [{ move }] = group
  const ways = (): readonly string[] => waysBackTexts(view, group, nowMs).map((text) => `  ${text}`)
  const unneeded = unneededText(view, group)
  if (unneeded) {
    const note = `The node had ${volumesText(group)}. ${unneeded}`
    return move || group.some(isRestoring) ? `${note}.` : [`${note}:`, ...ways()].join('\n')
  }
  const services = servicesOf(view, group).filter((name) => !externalHost(view.byName('service', name)?.spec))
  const subject = (one: string, several: string): string =>
    `${services.join(' and ')} ${services.length > 1 ? several : one}`
  const restoring = group.find(isRestoring)
  if (restoring) return `${subject('is', 'are')} ${restoreWaitText(view, restoring)}.`
  const starts = subject('starts', 'start')
  // From this phase on, a move does not need its source.
  if (move?.phase === 'installing' && !isFromCopy(move))
    return `${starts} on node ${nodeName(view, move.toNodeId)}, which has all data of ${volumesText(group)}.`
  const takeover = takeoverOf(view, group, { nowMs })
  const copy = move && isFromCopy(move) ? move.copy : takeover.kind === 'due' ? takeover.copy : undefined
  if (copy) return [`${starts} ${copyText(view, group, copy)}`, ...newerLines(view, group, copy)].join('\n')
  return [`${subject('waits', 'wait')} for ${volumesText(group)}:`, ...ways()].join('\n')
}

function copyText(view: StoreView, group: VolumeGroup, { nodeId, takenAt }: VolumeCopy): string {
  return `on node ${nodeName(view, nodeId)} from the copy of ${volumesText(group)}, without the writes after ${toSecond(takenAt)}.`
}

/** A restore is refused until the copy has taken over, so the commands name the volumes on the copy's node. */
function newerLines(view: StoreView, group: VolumeGroup, { nodeId, takenAt }: VolumeCopy): readonly string[] {
  const ways = group.flatMap((volume) => newerWays(view, { ...volume, nodeId }, takenAt).slice(0, 1))
  // One restore takes all snapshots of a moment, and one choice takes all of the task's volumes on a node.
  const timeOrNode = (way: NewerWay): string => (way.kind === 'backup' ? way.at : way.volume.nodeId)
  return ways
    .filter((way) => way === ways.find((other) => timeOrNode(other) === timeOrNode(way)))
    .map((way) => {
      const { data, verb, condition } = newerWayWords(view, way, nodeId)
      return `  The ${data} is newer. Once the copy has taken over, \`${way.command}\` ${verb}s it${condition}, and sets aside what was written to the copy.`
    })
}

function servicesOf(view: StoreView, group: VolumeGroup): readonly string[] {
  const names = group.flatMap((volume) => usersOf(view, volume).map(({ service }) => service.spec.Name ?? ''))
  return [...new Set(names)].sort()
}

function volumesText(group: VolumeGroup): string {
  const names = namesOf(group).toSorted()
  return `the ${names.length > 1 ? 'volumes' : nounOf(group[0])} ${names.join(', ')}`
}
