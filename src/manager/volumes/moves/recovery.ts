// Decides whether and when a copy automatically replaces a volume whose node is down.

import { hasRebootTurn, REBOOT_MS } from '../../../api/cluster/rollout.ts'
import type { Volume } from '../../../api/objects.ts'
import { TIMES } from '../../../api/times.ts'
import { COPY_MAX_AGE_LABEL } from '../../../api/volumes/labels.ts'
import type { VolumeCopy } from '../../../api/volumes/record.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { ageMs, endOfWatch, isFromTheFuture } from '../../loop/waits.ts'
import type { StoreView } from '../../store/types.ts'
import { isRefused } from '../../tasks/refused-node.ts'
import { replicas } from '../../tasks/service-settings.ts'
import { fencedWithinMs } from '../claims/fence.ts'
import { slotsWithData } from '../claims/seniority.ts'
import { awaitedNodes, nodesInDoubt } from '../records/history.ts'
import { isContested } from '../records/lines.ts'
import { nodeName, volumeReference } from '../records/volume-texts.ts'
import {
  isFilled,
  isLost,
  lineageOf,
  namesOf,
  settingsOf,
  tasksMounting,
  usersOf,
  type VolumeGroup,
  wholeCopies,
} from '../records/volume-users.ts'
import { foldersOf } from './moving-folders.ts'
import { targetObstacle } from './targets.ts'

export interface KeeperContext extends ReconcileContext {
  /**
   * When this manager became the leader (wall time). Nodes need time to connect after that, so the wait for a lost node counts from this
   * time at the earliest.
   */
  readonly leadsSinceMs?: number
}

export type Takeover =
  | { readonly kind: 'due'; readonly atMs: number; readonly copy: VolumeCopy }
  /**
   * No copy takes over automatically. `reason` says why; it is empty if no takeover is wanted, for example because no label asks for one.
   */
  | { readonly kind: 'never'; readonly reason: string }

/** @param isRemoved whether to decide as if the volume's node had just been removed */
export function takeoverOf(
  view: StoreView,
  group: VolumeGroup,
  context: Pick<KeeperContext, 'nowMs' | 'stalls' | 'steadySinceMs' | 'leadsSinceMs'>,
  isRemoved = false,
): Takeover {
  const [{ nodeId, awaits }] = group
  const { copies, waitMs, maxAgeMs } = settingsOf(view, group)
  if (copies === 0 || waitMs === Infinity || awaits || !group.some((volume) => isWanted(view, volume))) return never('')
  const [folder] = foldersOf(group)
  if (folder) return never(`its replica also needs the directory ${folder.spec.Name}, which has no copies`)
  if (!isRemoved && isRefused(view.get('node', nodeId))) return never('its refused node may still write to it')
  if (group.some((volume) => isContested(view, volume))) return never('other data may be newer')
  const inDoubt = [...awaitedNodes(view).map(({ id }) => id), ...group.flatMap((volume) => nodesInDoubt(view, volume))]
  const silent = inDoubt.find((id) => id !== nodeId)
  if (silent) return never(`node ${nodeName(view, silent)} has not reported since the restore, and may have newer data`)
  const copy = newestUsableCopy(view, group)
  const target = copy && view.get('node', copy.nodeId)
  if (!copy || target?.status.state !== 'ready') return never('no node with a copy can run the service')
  const kept = group.flatMap((volume) => keptAfter(view, volume, copy))[0]
  if (kept)
    return never(
      `\`swarmctl volume use ${shellText([volumeReference(view, kept)])}\` starts on newer data than the copy has`,
    )
  const holder = isRemoved ? undefined : view.get('node', nodeId)
  const lostMs = holder ? parseTime(holder.downSince || holder.meta.updatedAt) : context.nowMs
  if (ageAtLossMs(copy, lostMs, context.nowMs) > maxAgeMs)
    return never(`the copy is older than ${COPY_MAX_AGE_LABEL} allows`)
  if (!holder) return { kind: 'due', atMs: context.nowMs, copy }
  // Count the wait from the return of the copy's node, if that is later than the loss. Whatever kept the copy's node away, such as a power
  // cut, may keep the volume's node away just as long.
  const returns = [parseTime(target.readySince ?? ''), context.leadsSinceMs ?? 0]
  const sinceMs = Math.max(lostMs, ...returns.filter((atMs) => atMs > 0 && !isFromTheFuture(atMs, context.nowMs)))
  const fencedMs = tasksMounting(view, nodeId, namesOf(group), 'writing').map(fencedWithinMs)
  // Wait longer for a node that has shut down cleanly: it is probably rebooting, and has all the data.
  const awayMs = Math.min(TIMES.plannedStopMs, Math.max(0, parseTime(holder.awayUntil ?? '') - sinceMs || 0))
  const rebootMs = holder.awayUntil && hasRebootTurn(view.cluster()?.spec, nodeId) ? REBOOT_MS : awayMs
  return { kind: 'due', atMs: endOfWatch(sinceMs, rebootMs + Math.max(waitMs, ...fencedMs), context), copy }
}

export function newestUsableCopy(view: StoreView, group: VolumeGroup): VolumeCopy | undefined {
  return wholeCopies(group).find(({ nodeId }) => !targetObstacle(view, group, nodeId, true))
}

/**
 * How old the copy was when the volume's node was lost. If only one of the two times is in the future, they come from different clocks and
 * cannot be compared. The copy's current age is then returned as an upper bound.
 */
function ageAtLossMs({ takenAt }: VolumeCopy, lostMs: number, nowMs: number): number {
  const takenMs = parseTime(takenAt)
  return isFromTheFuture(takenMs, nowMs) === isFromTheFuture(lostMs, nowMs) ? lostMs - takenMs : ageMs(takenMs, nowMs)
}

/**
 * Finds data of the volume's branch that a node has set aside under another name, and that is newer than the copy. Such data exists if the
 * volume was set aside between the backup and the restore.
 */
function keptAfter(view: StoreView, volume: Volume, { takenAt }: VolumeCopy): readonly Volume[] {
  const branch = lineageOf(volume)?.branch
  return view
    .volumesKeptFrom(volume.spec.Name)
    .filter((kept) => !isLost(view, kept))
    .filter(({ lineage }) => lineage && lineage.branch === branch && lineage.writtenAt > takenAt)
}

/** Whether a replica needs the data now. If none does, it is better to wait for the volume's node, because a copy may lack writes. */
function isWanted(view: StoreView, volume: Volume): boolean {
  return usersOf(view, volume).some(
    ({ service, slot }) =>
      isFilled(view, service.id, slot) ||
      (!service.stopped && slotsWithData(view, service).indexOf(slot) < replicas(service.spec)),
  )
}

function never(reason: string): Takeover {
  return { kind: 'never', reason }
}
