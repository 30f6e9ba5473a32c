// Judges a service by the symptom: clients reach none of its replicas. The cause plays no part here.

import { isEndedByNode, wasDown } from '../../api/convergence/failure-series.ts'
import { wasNeverHealthy } from '../../api/convergence/message-facts.ts'
import { isDone, isPeriodic } from '../../api/convergence/slot-state.ts'
import { hasExited, oldestFirst, startMs } from '../../api/convergence/slot-task.ts'
import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import type { Service, Task } from '../../api/objects.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { checkIntervalMs } from '../../api/tasks/early-health.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { stopGraceMs } from '../tasks/service-settings.ts'
import { getsTraffic } from '../tasks/serving.ts'
import { hasEnded, isDown } from '../tasks/slots.ts'
import { graceMs } from '../tasks/stop-time.ts'
import type { ReplicaCount } from './replica-count.ts'
import type { EvaluatedSlot } from './slot-conditions.ts'

const OUTAGE_MS = 60_000

/** Whether the service wants replicas, and clients reach none. */
export function isServiceDown(
  view: StoreView,
  { service, running, desired, lacking }: ReplicaCount,
  nowMs: number,
): boolean {
  if (running > 0 || desired === 0) return false
  if (lacking.length > 0 && lacking.every((slot) => hasDoneWork(service, slot, nowMs))) return false
  return !view.tasksOfService(service.id).some((task) => getsTraffic(task) && !isDown(view.get('node', task.nodeId)))
}

/** When the service stopped serving (RFC 3339), if that is too long ago. undefined for a first start and for a planned interruption. */
export function longOutageSince(view: StoreView, count: ReplicaCount, nowMs: number): string | undefined {
  if (!isServiceDown(view, count, nowMs)) return undefined
  const { service, lacking } = count
  const [last] = lacking.flatMap((slot) => interruptionOf(view, slot) ?? []).sort((a, b) => b.sinceMs - a.sinceMs)
  if (!last || last.isPlanned) return undefined
  if (view.volumesOfService(service.spec.Name ?? '').some(({ move, restore }) => move ?? restore)) return undefined
  const allowedMs = lacking.reduce((most, slot) => Math.max(most, ownDelaysMs(slot)), 0)
  return nowMs - last.sinceMs >= OUTAGE_MS + allowedMs + last.stopMs ? formatTime(last.sinceMs) : undefined
}

/** A server exits with 0 too when somebody stops it, but it has a port. Periodic work may have one too, and rests until a run is overdue. */
function hasDoneWork({ spec }: Service, slot: EvaluatedSlot, nowMs: number): boolean {
  if (!isDone(spec, slot)) return false
  if (isPeriodic(spec) && slot.kind !== 'complete' && nowMs < startMs(slot.task) + OUTAGE_MS) return true
  return !spec.EndpointSpec?.Ports?.length && !slot.ended?.status.listeningPorts?.length
}

interface Interruption {
  readonly sinceMs: number
  /** how long the last task that served may take to stop, if the user allows more than the default */
  readonly stopMs: number
  /** a reboot, a move or a restore, for which only the limits of late-slot.ts apply */
  readonly isPlanned: boolean
}

/** undefined if the slot has not served since a scale or the service's creation has added it. */
function interruptionOf(view: StoreView, slot: EvaluatedSlot): Interruption | undefined {
  const sorted = slot.tasks.toSorted(oldestFirst)
  const addedAt = sorted.findLastIndex(({ origin }) => !origin?.predecessorId)
  const knownAt = sorted.findLastIndex(hasServed)
  if (knownAt < addedAt) return undefined
  // If the task history shows neither, count from the last task that may have served, or else from the oldest.
  const servedAt = knownAt >= 0 ? knownAt : sorted.findLastIndex((task) => hasEnded(task) && !wasDown(task))
  const served = sorted[servedAt]
  const later = sorted.slice(servedAt + 1)
  const next = later.find(({ turnAt, origin }) => turnAt ?? origin?.kind === 'restart')
  const since = next?.turnAt ?? next?.meta.createdAt ?? served?.meta.updatedAt ?? sorted[0]!.meta.createdAt
  const isRebooting = served && (isEndedByNode(served) || view.get('node', served.nodeId)?.awayUntil !== undefined)
  return {
    sinceMs: Math.min(parseTime(since), parseTime(served?.meta.updatedAt ?? since)),
    stopMs: served && !hasExited(served) ? Math.max(0, graceMs(served) - stopGraceMs({})) : 0,
    isPlanned:
      isRebooting ||
      served?.leaving !== undefined ||
      later.some(({ origin }) => origin?.kind === 'move' || origin?.kind === 'volume'),
  }
}

/** A worker reports the ports of a task once it runs, even if there are none, and they stay in the status after its end. */
function hasServed(task: Task): boolean {
  const { status } = task
  if (task.mayServeEarly || status.state === 'running' || status.state === 'complete') return true
  return hasEnded(task) && status.listeningPorts !== undefined && !wasNeverHealthy(status)
}

/** The time that the user's own settings add to a restart. */
function ownDelaysMs({ task, tasks }: EvaluatedSlot): number {
  const { spec, serviceLabels, status } = task
  const check = spec.ContainerSpec?.Healthcheck
  // Only a container tells the image's interval, so an earlier one stands in until the task has its own.
  const imageIntervalMs =
    status.imageIntervalMs ??
    tasks.find((one) => one.status.imageIntervalMs && specsEqual(one.spec, spec))?.status.imageIntervalMs
  const checkMs =
    check && check.Test?.[0] !== 'NONE'
      ? (check.StartPeriod ?? 0) / 1e6 + (imageIntervalMs ?? checkIntervalMs(check))
      : (imageIntervalMs ?? status.checkWaitMs ?? 0)
  return checkMs + (status.imageStartPeriodMs ?? 0) + hookTimeMs(serviceLabels) + restartSettings(spec).delayMs
}
