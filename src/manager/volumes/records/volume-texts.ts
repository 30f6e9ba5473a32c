// Says how messages name a node, a volume, a time and a recovery.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { VolumeRecovery } from '../../../api/volumes/record.ts'
import { humanDuration } from '../../../lib/go-text/units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../store/types.ts'
import { lineageOf } from './volume-users.ts'

export function nodeName(view: StoreView, nodeId: string): string {
  return view.get('node', nodeId)?.description.Hostname || nodeId
}

/** The name that selects the node in commands: its id if the host name is ambiguous, as after a machine has rejoined. */
export function nodeReference(view: StoreView, nodeId: string): string {
  const name = nodeName(view, nodeId)
  return view.nodesNamed(name).some(({ id }) => id !== nodeId) ? nodeId : name
}

/** The node's name in a sentence. It has the short id too if another node has the same host name. */
export function distinctNodeName(view: StoreView, nodeId: string): string {
  const name = nodeName(view, nodeId)
  return nodeReference(view, nodeId) === name ? name : `${name} (${nodeId.slice(0, 12)})`
}

export function nounOf({ spec }: Volume): string {
  return isFolder(spec.Name) ? 'directory' : 'volume'
}

/** The name that selects the volume in commands, such as `n3/shop_data`. */
export function volumeReference(view: StoreView, { nodeId, spec }: Volume): string {
  return `${nodeReference(view, nodeId)}/${spec.Name}`
}

/**
 * When a task last used the volume (RFC 3339); empty if unknown.
 * @param isMounted whether a task that has not ended mounts the volume
 */
export function lastUsedAt(view: StoreView, volume: Volume, isMounted: boolean, nowMs: number): string {
  return isMounted ? view.get('node', volume.nodeId)?.downSince || formatTime(nowMs) : volume.usedAt
}

/** A text such as "5 minutes ago". It has no seconds, because a task's status is written again whenever its text changes. */
export function ago(time: string, nowMs: number): string {
  const ageMs = nowMs - parseTime(time)
  return ageMs >= 60_000 ? `${humanDuration(ageMs).toLowerCase()} ago` : 'less than a minute ago'
}

/** Describes a volume whose node is unknown. The text follows "it" or "which". */
export function withoutNodeText({ copies }: Volume): string {
  return copies.length > 0 ? 'exists only as a copy' : 'has left its node since the backup, and no node has reported it'
}

/** An RFC 3339 time without its fraction. */
export function toSecond(time: string): string {
  return `${time.slice(0, 19)}Z`
}

/**
 * A text with the time of the last known write to the volume; empty if that time is unknown.
 * @param isOnDisk if other data has replaced the volume: true for the time of the data on the disk, false for that of the missing data
 */
export function writtenText(volume: Volume, isOnDisk = true): string {
  const writtenAt = (volume.isReplaced && isOnDisk ? volume.replacement : lineageOf(volume))?.writtenAt
  return writtenAt ? ` (last known write ${toSecond(writtenAt)})` : ''
}

/** The seconds between the last copy and the loss of the volume's node. Writes from that period are missing in the copy. */
export function lostSeconds({ takenAt, lostAt }: VolumeRecovery): number {
  return Math.max(0, Math.ceil((parseTime(lostAt) - parseTime(takenAt)) / 1000))
}

/** Tells users that a task runs on a recovered copy. The copy's age comes first, because `service ps` shows only 30 characters. */
export function recoveryText(name: string, recovery: VolumeRecovery): string {
  const { fromHostname, takenAt } = recovery
  return `runs on a copy ${lostSeconds(recovery)}s old: the volume ${name} on node ${fromHostname} was lost, with all writes after ${toSecond(takenAt)}`
}

/** A command of swarmctl within a sentence. A folder's path may have spaces. */
export function inlineCommand(...words: readonly string[]): string {
  return `\`${shellText(['swarmctl', ...words])}\``
}
