// Decides the next step of restores from the store alone, so that a new leader continues where the last one has stopped. The volumes of a
// restore may be on several nodes, and advance together: no task stops before all are downloaded, and no data is replaced before all tasks
// have stopped.

import type { Task } from '../../../api/objects.ts'
import type { VolumeRestore } from '../../../api/volumes/restore.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { endOfWait } from '../../loop/waits.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { isRunningMigration } from '../../tasks/migrations.ts'
import { isJob } from '../../tasks/service-settings.ts'
import { isDown, isLive } from '../../tasks/slots.ts'
import { removed, updated } from '../claims/binding.ts'
import { nodeName, toSecond } from '../records/volume-texts.ts'
import { isLost, tasksUsing } from '../records/volume-users.ts'
import { notingSwitch } from './copy-fills.ts'
import { hasPlacedNamesake, isDispensable } from './found-files.ts'
import { byUrgency, isMisplaced, isUnplaced, placeRestore } from './restore-places.ts'
import {
  awaitedNodes,
  cancelRestore,
  failFill,
  isInstalling,
  isRestoring,
  type Restoring,
  resumed,
  unplaced,
} from './restores.ts'

/** Enough for a reboot. A pipeline must not wait for ever for a node that is lost. */
const FILL_AWAITS_NODE_MS = 300_000

/** The transactions that advance all restores. Each changes other volumes. */
export function advanceRestores(view: StoreView, context: ReconcileContext): readonly Transaction[] {
  const all = view.list('volume').filter(isRestoring)
  // A node that is down may have installed the snapshot, so the restore waits for it until it is removed.
  const stranded = all.filter((volume) => isInstalling(volume) && !view.get('node', volume.restore.toNodeId))
  const open = all.filter((volume) => !isInstalling(volume))
  const steps = [
    ...stranded.map((volume) =>
      volume.restore.forCopy
        ? failFill(view, [volume], `the node of ${volume.spec.Name} was removed`, context.nowMs)
        : [updated(unplaced(volume), {})],
    ),
    ...[...groupBy(open, ({ restore }) => restore.id).values()].map((members) => advance(view, members, context)),
  ].filter((transaction) => transaction.length > 0)
  if (steps.length > 0) return steps
  // One group at a time, because each choice takes room on its node.
  for (const volume of open.filter(isUnplaced).sort(byUrgency(view))) {
    const place = placeRestore(view, volume)
    if (place.kind === 'node')
      return [place.volumes.map((one) => updated(one, { restore: { ...one.restore, toNodeId: place.nodeId } }))]
    if (isDispensable(view, volume) && hasPlacedNamesake(view, volume)) return [[removed(volume)]]
  }
  return []
}

function advance(view: StoreView, members: readonly Restoring[], { nowMs, random }: ReconcileContext): Transaction {
  const found = members.filter((volume) => volume.restore.isForLoss && !isLost(view, volume))
  if (found.length > 0) return found.map((volume) => cancelRestore(volume, undefined, nowMs))
  const misplaced = members.filter((volume) => volume.restore.toNodeId !== '' && isMisplaced(view, volume))
  const failure = fillFailure(view, members, nowMs)
  if (failure) return failFill(view, members, failure, nowMs)
  const isDownloaded = misplaced.length === 0 && members.every(({ restore }) => restore.reached)
  if (!isDownloaded)
    return members.flatMap((volume) =>
      misplaced.includes(volume) && !volume.restore.forCopy
        ? updated(unplaced(volume), {})
        : volume.move
          ? updated(resumed(volume), {})
          : [],
    )
  if (members.every(({ move, restore }) => move && restore.reached === 'stopped'))
    return [
      ...members.map((volume) => updated(volume, { move: { ...volume.move!, phase: 'installing' } })),
      ...notingSwitch(view, members[0]!.restore),
    ]
  if (members.some((volume) => jobUsing(view, volume))) return []
  const starting = members.filter(({ move }) => !move)
  return [...groupBy(starting, ({ nodeId, restore }) => `${nodeId}/${restore.toNodeId}`).values()].flatMap((group) => {
    const id = random.id()
    return group.map((volume) =>
      updated(volume, {
        move: { id, toNodeId: volume.restore.toNodeId, cause: 'restore', phase: 'stopping' },
        problem: undefined,
      }),
    )
  })
}

/**
 * Why the fill of a copy ends; empty if it goes on, and for any other restore. It cannot change to another node, because only its request
 * knows where the copy's services can run.
 */
function fillFailure(view: StoreView, members: readonly Restoring[], nowMs: number): string {
  if (!members[0]?.restore.forCopy) return ''
  for (const volume of members) {
    const { spec, restore } = volume
    const away = awaitedNodes(view, volume).find((id) => {
      const { downSince } = view.get('node', id) ?? {}
      return !downSince || endOfWait(parseTime(downSince), FILL_AWAITS_NODE_MS, nowMs) <= nowMs
    })
    if (away) return `node ${nodeName(view, away)} is down`
    if (!isDown(view.get('node', restore.toNodeId)) && isMisplaced(view, volume))
      return `node ${nodeName(view, restore.toNodeId)} can no longer take ${spec.Name}`
  }
  return ''
}

/** The tasks that must end before the volume's data is replaced. Those of a node that is down cannot report their end. */
export function tasksToStop(view: StoreView, { nodeId, restore, spec }: Restoring): readonly Task[] {
  return [...new Set([nodeId, restore.toNodeId])].flatMap((id) =>
    isDown(view.get('node', id)) ? [] : tasksUsing(view, id, spec.Name),
  )
}

/** A job, migration or one-off command that uses the volume. The restore waits for it, because it must not stop halfway or run twice. */
export function jobUsing(view: StoreView, volume: Restoring): Task | undefined {
  return tasksToStop(view, volume).find((task) => {
    const service = view.get('service', task.serviceId)
    if (!service || !isLive(task)) return false
    return isJob(service.spec) || service.schedule || task.standsFor || isRunningMigration(view, task)
  })
}

/** What the restore does now or waits for, such as "node n2 downloads it". */
export function restoreText(view: StoreView, volume: Restoring): string {
  const { restore, move } = volume
  const node = `node ${nodeName(view, restore.toNodeId)}`
  if (restore.toNodeId === '') {
    const place = placeRestore(view, volume)
    return place.kind === 'node' ? 'a node is being chosen' : `no node can take it yet (${place.reason})`
  }
  const [away] = awaitedNodes(view, volume)
  if (away) return `node ${nodeName(view, away)} is down`
  if (!restore.reached)
    return `${node} ${restore.from ? `copies it from node ${nodeName(view, restore.from.nodeId)}` : 'downloads it'}`
  if (isInstalling(volume))
    return `${node} ${restore.isInPlace ? 'downloads it in place of the data' : 'switches to it'}`
  const job = jobUsing(view, volume)
  if (job) return `${job.serviceName} must finish first`
  if (!move) return 'other volumes are not ready yet'
  if (tasksToStop(view, volume).length > 0) return 'its tasks are stopping'
  return `${node} ${restore.isInPlace ? 'has no room for both, and backs up the present data' : 'is about to switch to it'}`
}

/** Where the data comes from, such as "the backup of 2026-03-01T12:00:00Z". */
export function originText({ from, takenAt }: VolumeRestore): string {
  return from ? from.name : `the backup of ${toSecond(takenAt)}`
}
