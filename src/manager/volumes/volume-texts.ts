// Texts about volumes for `service ps` and `swarmctl why`.

import type { Volume } from '../../api/objects.ts'
import type { VolumeRecovery } from '../../api/volumes/record.ts'
import { formatTime, parseTime } from '../../lib/clock.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import type { StoreView } from '../store/types.ts'
import { groupOf, settingsOf, tasksMounting } from './volume-users.ts'

export function nodeName(view: StoreView, nodeId: string): string {
  return view.get('node', nodeId)?.description.Hostname || nodeId
}

/** `n3/shop_data`, as commands take it. */
export function volumeReference(view: StoreView, { nodeId, spec }: Volume): string {
  return `${nodeName(view, nodeId)}/${spec.Name}`
}

/** RFC 3339; empty if unknown. @param isMounted whether a task that has not ended mounts the volume */
export function lastUsedAt(view: StoreView, volume: Volume, isMounted: boolean, nowMs: number): string {
  return isMounted ? view.get('node', volume.nodeId)?.downSince || formatTime(nowMs) : volume.usedAt
}

/** Whole minutes at least, because a task's status is written again whenever its text changes. */
function ago(time: string, nowMs: number): string {
  const ageMs = nowMs - parseTime(time)
  return ageMs >= 60_000 ? `${humanDuration(ageMs).toLowerCase()} ago` : 'less than a minute ago'
}

/** @param obstacle why the volume's node does not take the task; empty if the node is not the cause */
export function waitText(view: StoreView, volume: Volume, obstacle: string, nowMs: number): string {
  const { nodeId, spec, move, presence } = volume
  const node = nodeName(view, nodeId)
  const what = `the ${spec.Name.startsWith('/') ? 'directory' : 'volume'} ${spec.Name}`
  if (move) return `waiting for ${what} to move to node ${nodeName(view, move.toNodeId)}`
  const usedAt = lastUsedAt(view, volume, tasksMounting(view, nodeId, [spec.Name]).length > 0, nowMs)
  const cause =
    presence === 'missing'
      ? `waiting for ${what}, which was removed from node ${node}`
      : `waiting for node ${node}, which has ${what} (last used ${ago(usedAt, nowMs)})${obstacle && `: ${obstacle}`}`
  return [cause, ...waysOut(view, volume, nowMs)].join('; ')
}

function waysOut(view: StoreView, volume: Volume, nowMs: number): readonly string[] {
  const reference = volumeReference(view, volume)
  const node = view.get('node', volume.nodeId)
  if (node?.status.state === 'unknown') return []
  if (node?.status.state === 'ready' && volume.presence !== 'missing') {
    const label = volume.spec.Name.startsWith('/') ? 'binds' : 'volumes'
    return volume.storage === 'plain'
      ? [`\`swarmctl volume move ${reference} NODE\` moves the volume`]
      : [`the service's label io.swarmctl.${label}=anywhere starts without the data`]
  }
  const giveUp = `\`swarmctl volume rm --force ${reference}\` starts without the data`
  const [copy] = volume.copies.toSorted((a, b) => b.generation - a.generation)
  if (!copy) return [giveUp]
  const { copies, waitMs } = settingsOf(view, groupOf(view, volume))
  const dueMs = parseTime(node?.downSince ?? '') + waitMs
  return [
    ...(copies > 0 && dueMs > nowMs && dueMs < nowMs + 1e12
      ? [`a copy takes over at ${formatTime(dueMs).slice(0, 19)}Z`]
      : []),
    `\`swarmctl volume move --from-copy ${reference} ${nodeName(view, copy.nodeId)}\` starts from the copy of ${ago(copy.takenAt, nowMs)}`,
    giveUp,
  ]
}

/** The time whose writes the copy lacks, at most. */
export function lostSeconds({ takenAt, lostAt }: VolumeRecovery): number {
  return Math.max(0, Math.ceil((parseTime(lostAt) - parseTime(takenAt)) / 1000))
}

/** The age comes first, because `service ps` shows only 30 characters. */
export function recoveryText(name: string, recovery: VolumeRecovery): string {
  const { fromHostname, takenAt } = recovery
  return `runs on a copy ${lostSeconds(recovery)}s old: the volume ${name} on node ${fromHostname} was lost, with all writes after ${takenAt.slice(0, 19)}Z`
}

/** What `swarmctl why` says about a volume. */
export function volumeLines(view: StoreView, volume: Volume, nowMs: number): readonly string[] {
  const { spec, nodeId, copies, move, recovery, problem, storage } = volume
  if (storage === 'shared') return []
  const facts = [
    `the volume ${spec.Name} is on node ${nodeName(view, nodeId)}`,
    ...copies.map((copy) => `node ${nodeName(view, copy.nodeId)} has a copy of ${ago(copy.takenAt, nowMs)}`),
    ...(move ? [`it moves to node ${nodeName(view, move.toNodeId)} (${move.cause}, ${move.phase})`] : []),
  ]
  return [
    ...(problem ? [`volume ${spec.Name}: ${problem.message}`] : []),
    ...(recovery ? [`since ${recovery.at.slice(0, 19)}Z it ${recoveryText(spec.Name, recovery)}`] : []),
    facts.join('; '),
  ]
}
