// Puts the ways back to a lost volume's data into words.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { VolumeCopy } from '../../../api/volumes/record.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { isRefused } from '../../tasks/refused-node.ts'
import { takeoverOf } from '../moves/recovery.ts'
import { emptyHolder } from '../records/found-empty.ts'
import { isUnheard, unheardNodes } from '../records/history.ts'
import { isContested } from '../records/lines.ts'
import {
  ago,
  distinctNodeName,
  nodeReference,
  toSecond,
  volumeReference,
  writtenText,
} from '../records/volume-texts.ts'
import { groupOf, isKept, isLost, type VolumeGroup } from '../records/volume-users.ts'
import { stoppedRestoreAdvice } from '../restores/stopped-restore.ts'
import { RESTORE_ADVICE } from './choice-texts.ts'
import { activationCommand } from './closed-home.ts'
import { constraintAdvice } from './constraint-advice.ts'
import { emptiedAdvice } from './emptied-advice.ts'
import { hasOnlyExternalUsers } from './external-users.ts'
import { copyWay } from './folder-ways.ts'
import { lostPartners } from './lost-partners.ts'
import { type CopyWay, emptyWay, type WayBack, waysBack } from './ways-back.ts'

const ONCE_HEARD = ' once every node has reported or was removed'

/**
 * A clause for each way back, in the order of `waysBack`. One about a copy that takes over by itself comes before the commands.
 * @param nowMs undefined for a text that is stored and read later, which leaves out what depends on the present time
 */
export function waysBackTexts(view: StoreView, volumes: VolumeGroup, nowMs?: number): readonly string[] {
  const ways = waysBack(view, volumes)
  const has = (kind: WayBack['kind']): boolean => ways.some((way) => way.kind === kind)
  // Without the constraint, a copy may take over at once. So a newer backup comes before that advice.
  const blockedAt = ways.findIndex(({ kind }) => kind === 'copy' || kind === 'empty')
  const emptied = volumes.flatMap((volume) => emptiedAdvice(view, volume))
  const all = [...new Set([...volumes, ...lostPartners(view, volumes[0])])]
  const byHand = all.filter(({ spec }) => isFolder(spec.Name)).map(copyWay)
  const constraints =
    has('copy') || has('backup') || emptied.length + byHand.length > 0 ? constraintAdvice(view, volumes[0]) : []
  const texts = ways
    .map((way) => wayText(view, way, volumes, nowMs))
    .toSpliced(-1, 0, ...emptied, ...byHand)
    .toSpliced(blockedAt, 0, ...constraints)
  const notes = has('copy') && nowMs !== undefined ? takeoverTexts(view, volumes, ways, nowMs) : []
  if (has('node')) return texts.toSpliced(1, 0, ...notes)
  if (has('backup')) return ['choose from what is left of the data', ...notes, ...texts]
  // The user may have a backup that the cluster does not know.
  const own = `${RESTORE_ADVICE}${has('copy') ? ' that is newer than the copy' : ''}`
  return has('copy') || !volumes[0].isReplaced ? [own, ...notes, ...texts] : texts.toSpliced(-1, 0, own)
}

/** The newest way that has writes which the copy lacks, and that the user can choose instead. */
export function newerWay(ways: readonly WayBack[], { takenAt }: VolumeCopy): WayBack | undefined {
  const isOpen = (way: WayBack): boolean => way.command !== '' && !(way.kind === 'copy' && way.obstacle)
  return ways.find((way) => isOpen(way) && parseTime(way.at) > parseTime(takenAt))
}

function wayText(view: StoreView, way: WayBack, volumes: VolumeGroup, nowMs?: number): string {
  const isIdle = hasOnlyExternalUsers(view, volumes)
  const starts = isIdle ? 'recovers the data' : 'starts'
  switch (way.kind) {
    case 'node':
      return foundEmptyText(view, volumes) ?? returnText(view, volumes[0], isIdle)
    case 'copy':
      return copyText(way, starts, nowMs)
    case 'backup': {
      if (way.isOfStoppedRestore) return stoppedRestoreAdvice(view, way.volume).join()
      const what = volumes.includes(way.volume) ? starts : "restores the task's other volume"
      return `\`${way.command}\` ${what} from the backup of ${timeText(way.at, nowMs)}${restoreCaveat(view, way.volume)}`
    }
    case 'volume':
      if (way.isAway)
        return `${volumeReference(view, way.volume)} has data of ${way.wanted.spec.Name}${writtenText(way.volume)}, but node ${distinctNodeName(view, way.volume.nodeId)} is down: start it to choose that data`
      return way.command
        ? `${way.before && `after \`${way.before}\`, `}\`${way.command}\` ${isIdle ? 'chooses' : 'starts on'} ${isKept(way.volume) ? 'the data that is kept' : 'the data'} there${writtenText(way.volume)}`
        : `data of it is kept as ${volumeReference(view, way.volume)}${writtenText(way.volume)}, where another replica has its volume`
    case 'empty': {
      const when = unheardNodes(view).length > 0 ? ONCE_HEARD : ''
      // The task starts only when it lacks none of its volumes.
      const partners = lostPartners(view, volumes[0]).filter((other) => !other.restore && !volumes.includes(other))
      const all: VolumeGroup = [...volumes, ...partners]
      const copies = all.some((volume) => volume.copies.length > 0) ? ', and deletes its copies' : ''
      const { command } = emptyWay(view, all)
      if (!isIdle && all.every((volume) => emptyHolder(view, volume)))
        return `${startEmptyText(view, volumes[0], command)}${copies}`
      return `\`${command}\` ${isIdle ? 'gives up' : 'starts without'} ${volumes[0].isReplaced ? 'the missing' : 'the'} data${when}${copies}`
    }
  }
}

function foundEmptyText(view: StoreView, volumes: VolumeGroup): string | undefined {
  const [nodeId] = volumes.flatMap((volume) => emptyHolder(view, volume) ?? [])
  if (!nodeId) return undefined
  const names = volumes.flatMap((volume) => (emptyHolder(view, volume) === nodeId ? [volume.spec.Name] : [])).sort()
  const found = names.length > 1 ? `volumes ${names.join(', ')}, but they are` : `volume ${names.join()}, but it is`
  return `node ${distinctNodeName(view, nodeId)} now has the ${found} empty: if there were files, put them back or mount their disk, and run \`swarmctl volume check\``
}

/** After a restore of the cluster, the task also waits for the machine's old node, which will never report. */
function startEmptyText(view: StoreView, { nodeId }: Volume, command: string): string {
  const removal = isUnheard(view, nodeId) ? ` followed by \`swarmctl node rm ${nodeReference(view, nodeId)}\`` : ''
  const when = unheardNodes(view).some(({ id }) => id !== nodeId) ? ONCE_HEARD : ''
  return `if there were no files, \`${command}\`${removal} starts the service on an empty volume${when}`
}

function returnText(view: StoreView, volume: Volume, isIdle: boolean): string {
  const node = view.get('node', volume.nodeId)
  if (!node) return 'let its machine join again to keep all data'
  if (isRefused(node))
    return `upgrade swarmd on node ${distinctNodeName(view, node.id)} to keep all data; its containers still run, so stop them before you choose another way`
  const back = `if node ${distinctNodeName(view, volume.nodeId)} comes back`
  const activate = isIdle ? '' : activationCommand(view, volume)
  return activate
    ? `${back}, it must be active to run the task: start it and run \`${activate}\` to keep all data`
    : `${back}, nothing else is needed: start it to keep all data`
}

function copyText({ before, command, at, isAlone, obstacle }: CopyWay, verb: string, nowMs?: number): string {
  return [
    `${before && `after \`${before}\`, `}\`${command}\` ${verb} from the copy of ${timeText(at, nowMs)}`,
    ...(isAlone ? ['which does not match the other volumes of the task'] : []),
    ...(obstacle ? [`but that node cannot take it yet: ${obstacle}`] : []),
  ].join(', ')
}

function restoreCaveat(view: StoreView, volume: Volume): string {
  if (isContested(view, volume)) return ', but only after a choice with `swarmctl volume use`'
  // A restore goes to the volume's own node for as long as that node may be alive.
  const isSilent = !isLost(view, volume) && view.get('node', volume.nodeId)?.status.state !== 'ready'
  return isSilent ? `, but only once node ${distinctNodeName(view, volume.nodeId)} is down or removed` : ''
}

function takeoverTexts(
  view: StoreView,
  [volume]: VolumeGroup,
  ways: readonly WayBack[],
  nowMs: number,
): readonly string[] {
  const node = view.get('node', volume.nodeId)
  if (node && node.status.state !== 'down') return []
  const takeover = takeoverOf(view, groupOf(view, volume), { nowMs })
  const copy = `copy of ${volume.spec.Name}`
  if (takeover.kind === 'never') return takeover.reason ? [`no ${copy} takes over by itself: ${takeover.reason}`] : []
  if (takeover.atMs <= nowMs) return []
  const unless = newerWay(ways, takeover.copy) ? ', unless you choose the newer data before then' : ''
  return [`a ${copy} takes over at ${toSecond(formatTime(takeover.atMs))}${unless}`]
}

/** The age alone would not tell two places apart that are both less than a minute old. */
function timeText(time: string, nowMs?: number): string {
  return `${toSecond(time)}${nowMs === undefined ? '' : ` (${ago(time, nowMs)})`}`
}
