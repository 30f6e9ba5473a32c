// The transactions of a move. The source node keeps the valid volume until the last transaction, so after an abort the tasks run there
// again.

import type { Task, Volume } from '../../api/objects.ts'
import { keptName } from '../../api/volumes/commands.ts'
import type { Lineage } from '../../api/volumes/lineage.ts'
import type { VolumeMove, VolumeProblem } from '../../api/volumes/record.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { routePorts } from '../http/service-routes.ts'
import type { ReconcileContext } from '../loop/controller.ts'
import { ServicePlan } from '../orchestrator/service-plan.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { asJob } from '../tasks/job-runs.ts'
import { isOfGlobalService } from '../tasks/service-settings.ts'
import { isLive } from '../tasks/slots.ts'
import { removed, updated } from './binding.ts'
import { NOT_REPLACED, uncovered } from './found-data.ts'
import { isSilent } from './history.ts'
import { nodeName } from './volume-texts.ts'
import { VOLUME_TIES } from './volume-ties.ts'
import type { VolumeGroup } from './volume-users.ts'

export function isFromCopy({ cause }: VolumeMove): boolean {
  return cause === 'failover' || cause === 'recovery'
}

/** Begins a move, or changes its phase. The error of an earlier failed move stays on the volumes, because this attempt may fail too. */
export function withMove(group: VolumeGroup, move: VolumeMove): Transaction {
  return group.map((volume) =>
    updated(volume, { move, problem: isRetry({ ...volume, move }) ? volume.problem : undefined }),
  )
}

/** Whether the volume's current move is a retry, that is, the volume's `problem` is the failure of an earlier move. */
export function isRetry({ move, problem }: Volume): boolean {
  return move !== undefined && !isFromCopy(move) && problem?.action === 'move' && problem.nodeId !== ''
}

/** Replaces a task that must follow its volume. The successor waits for the volume. Nothing has failed, so no restart policy applies. */
export function replaceTask(view: StoreView, group: VolumeGroup, task: Task, context: ReconcileContext): Transaction {
  const service = asJob(view.get('service', task.serviceId)!)
  const plan = new ServicePlan(view, service, context, { volumes: VOLUME_TIES, routePorts })
  const nodeId = isOfGlobalService(view, task) ? task.nodeId : ''
  const hasSuccessor = view
    .tasksOfSlot(task.serviceId, task.slot)
    .some((other) => other.id !== task.id && isLive(other) && (nodeId === '' || other.nodeId === nodeId))
  const [{ spec, move }] = group
  const origin = {
    kind: 'volume',
    predecessorId: task.id,
    detail: `the volume ${spec.Name} ${move?.cause === 'restore' ? 'is restored' : move ? 'moves' : 'is on another node'}`,
  } as const
  const successor = plan.create({
    slot: task.slot,
    nodeId,
    desiredState: isSilent(view, task.nodeId) ? 'running' : 'ready',
    failures: task.failures ?? 0,
    origin,
  })
  return [unchanged(group[0]), ...(hasSuccessor ? [] : [successor]), ...plan.stop(task, 'shutdown')]
}

/**
 * Records that the valid volumes are now on the target.
 * @param lineages the lineages of the installed volumes, by volume id
 */
export function completeMove(
  view: StoreView,
  group: VolumeGroup,
  move: VolumeMove,
  lineages: ReadonlyMap<string, Lineage | undefined>,
  { nowMs, random }: ReconcileContext,
): Transaction {
  const at = formatTime(nowMs)
  return group.flatMap((volume) => {
    const { nodeId, stamp, spec } = volume
    const replaced = view.volumeAt(move.toNodeId, spec.Name)
    const keepAs = keptName(spec.Name, isFromCopy(move) ? 'lost' : 'moved', at)
    const lostAt = view.get('node', nodeId)?.downSince || at
    const recovery = { fromHostname: nodeName(view, nodeId), takenAt: move.copy?.takenAt ?? at, lostAt, at }
    const change = updated(volume, {
      nodeId: move.toNodeId,
      stamp: move.id,
      presence: 'present',
      lineage: lineages.get(volume.id),
      awaits: undefined,
      ...NOT_REPLACED,
      copies: volume.copies.filter((copy) => copy.nodeId !== move.toNodeId),
      copyRequests: [],
      leftBehind: [...volume.leftBehind, { nodeId, stamp, keepAs }, ...(replaced?.leftBehind ?? [])],
      move: undefined,
      problem: undefined,
      ...(isFromCopy(move) && { recovery }),
    })
    return [...(replaced ? [removed(replaced)] : []), change, ...uncovered(view, volume, random)]
  })
}

/**
 * Aborts a move.
 * @param reason why the move has failed; undefined if the abort is not a failure
 */
export function abandonMove(
  view: StoreView,
  group: VolumeGroup,
  move: VolumeMove,
  reason: string | undefined,
  nowMs: number,
): Transaction {
  const { id: stamp, toNodeId: nodeId, phase } = move
  const at = formatTime(nowMs)
  const message = `the move to node ${nodeName(view, nodeId)} has failed: ${reason}`
  const problem: VolumeProblem | undefined = reason === undefined ? undefined : { action: 'move', nodeId, at, message }
  return group.map((volume) => {
    if (phase !== 'installing') return updated(volume, { move: undefined, problem })
    // The target may have turned the copy into a volume already.
    const leftBehind = [...volume.leftBehind, { nodeId, stamp, keepAs: keptName(volume.spec.Name, 'unused', at) }]
    const copies = volume.copies.filter(({ generation }) => generation !== move.copy?.generation)
    return updated(volume, { move: undefined, problem, leftBehind, copies })
  })
}
