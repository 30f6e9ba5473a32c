// Decides what a new spec keeps of an update that has not succeeded. In Docker, every change, even a scale, resumes a paused update and makes
// the spec before it the target of a rollback. During an incident, either effect would replace the tasks that still work with broken ones.

import { serves } from '../../api/convergence/slot-task.ts'
import { hasFeature } from '../../api/feature-levels.ts'
import type { Service, Task } from '../../api/objects.ts'
import { RECOVERED_AFTER_MS } from '../../api/restart-settings.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { isSameVersion } from '../rbac/update-of.ts'
import type { StoreView } from '../store/types.ts'
import { replicas } from '../tasks/service-settings.ts'
import { waitsForPort } from '../tasks/update-run.ts'
import { isUpToDate } from './up-to-date.ts'

/**
 * Keeps the rollback target of an update that has not succeeded. If the user only scales the service, a paused update also stays paused.
 * @param next the service as the user's request would store it
 */
export function keepingOpenUpdate(view: StoreView, current: Service, next: Service, wallMs: number): Service {
  const kept = isReadByRelease(view, current, next) ? next : keepingWayBack(view, current, next, wallMs)
  if (!isScale(current, next) || !hasOldServing(view, current) || !hasFeature(view.cluster(), 'safeUpdates'))
    return kept
  const { updateStatus } = current
  if (updateStatus?.State === 'paused') return { ...kept, updateStatus }
  // Scaling down removes the task that the update waits for. Pause the update, or it would next replace a serving task.
  if (updateStatus?.State !== 'updating' || !waitsForPort(current) || replicas(next.spec) > replicas(current.spec))
    return kept
  const Message = 'update paused as the service was scaled down while a new task did not listen on its port'
  return { ...kept, updateStatus: { ...updateStatus, State: 'paused', Message } }
}

/** During a paused update, only the running tasks still have the working version. */
export function lastOldTasksWarning(view: StoreView, current: Service, { spec }: Service): readonly string[] {
  const isStopped = spec.Mode?.Replicated?.Replicas === 0 && specsEqual(spec.TaskTemplate, current.spec.TaskTemplate)
  if (!isStopped || current.updateStatus?.State !== 'paused' || !hasOldServing(view, current)) return []
  return [
    `the update of ${spec.Name} was paused, so the next scale starts the version that has failed. To start the former version, run this instead: swarmctl service rollback ${spec.Name}`,
  ]
}

/** Returns `next` with the previous spec of `current` and its login, if the update from that spec to the current one has not succeeded. */
export function keepingWayBack(view: StoreView, current: Service, next: Service, wallMs: number): Service {
  const { previousSpec, previousSpecVersion, previousRegistryAuth } = current
  if (!previousSpec || !next.previousSpec || !hasFeature(view.cluster(), 'safeUpdates')) return next
  if (!isUnproven(view, current, next, wallMs)) return next
  // A rollback must not undo the scale.
  const { Mode = {} } = next.spec
  const kept = isScale(current, next) ? { ...previousSpec, Mode } : previousSpec
  return { ...next, previousSpec: kept, previousSpecVersion, previousRegistryAuth }
}

/** Whether the current spec is a worse target for a rollback than the previous one. */
function isUnproven(view: StoreView, current: Service, next: Service, wallMs: number): boolean {
  if (current.jobStatus) return false
  const state = current.updateStatus?.State
  // The updater may not have begun yet.
  if (state === undefined) return hasOldServing(view, current)
  // In a rollback, the previous spec is the one that was given up.
  if (state !== 'updating' && state !== 'paused') return false
  const steady = view.tasksOfService(current.id).filter((task) => servesSteadily(task, wallMs))
  if (steady.length > 0) return steady.some((task) => !isUpToDate(view, task))
  // If no old task is left, only another task template starts an update, and clients would wait for one as long as the templates of the
  // spec and the previous spec differ.
  return hasOldServing(view, current) || !specsEqual(current.spec.TaskTemplate, next.spec.TaskTemplate)
}

function hasOldServing(view: StoreView, { id }: Service): boolean {
  return view.tasksOfService(id).some((task) => serves(task) && !isUpToDate(view, task))
}

/** A task in a crash loop serves for moments too. */
function servesSteadily(task: Task, wallMs: number): boolean {
  return serves(task) && (!task.failures || wallMs - parseTime(task.meta.createdAt) >= RECOVERED_AFTER_MS)
}

/**
 * Whether a release needs the spec before this change in `previousSpec`. A release that has yet to write the service compares the two specs
 * to tell a scale from an update (`changeSince` in releases/history.ts). An older spec gives the same answer only if all three differ.
 */
function isReadByRelease(view: StoreView, current: Service, next: Service): boolean {
  const release = view.releasesOf(current.spec.Labels?.[STACK_LABEL] ?? '').at(-1)
  if (!release?.asker || release.id === current.releaseId) return false
  if (release.state !== 'running' && release.state !== 'failed') return false
  if (!release.steps.some(({ service, action }) => service === current.spec.Name && action !== 'keep')) return false
  return [current.spec, current.previousSpec].some((spec) => spec && isSameVersion(spec, next.spec))
}

/** Whether only the number of replicas changes. Scaling to 0 does not count, because it leaves no working task to protect. */
function isScale({ spec: before }: Service, { spec }: Service): boolean {
  const count = spec.Mode?.Replicated?.Replicas ?? 0
  const hasChanged = count > 0 && count !== before.Mode?.Replicated?.Replicas
  return hasChanged && specsEqual({ ...before, Mode: {} }, { ...spec, Mode: {} })
}
