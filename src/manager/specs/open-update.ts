// Decides what a new spec keeps of an update that has not succeeded. In Docker, every change, even a scale, resumes a paused update and makes
// the spec before it the target of a rollback. During an incident, either effect would replace the tasks that still work with broken ones.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Service, Task } from '../../api/objects.ts'
import { isSameVersion } from '../../api/revisions/update-of.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { RECOVERED_AFTER_MS } from '../../api/services/restart-settings.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { parseTime } from '../../lib/time/clock.ts'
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
  if (!isScale(current, next) || !hasOldServing(view, current)) return kept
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
  // A service that moves out of the cluster has no next scale, and a rollback would undo the move.
  if (externalHost(spec) !== undefined) return []
  const isStopped = spec.Mode?.Replicated?.Replicas === 0 && specsEqual(spec.TaskTemplate, current.spec.TaskTemplate)
  if (!isStopped || current.updateStatus?.State !== 'paused' || !hasOldServing(view, current)) return []
  return [
    `the update of ${spec.Name} was paused, so the next scale starts the version that has failed. To start the former version, run this instead: swarmctl service rollback ${spec.Name}`,
  ]
}

/** Returns `next` with the previous spec of `current` and its login, if the update from that spec to the current one has not succeeded. */
export function keepingWayBack(view: StoreView, current: Service, next: Service, wallMs: number): Service {
  const { previousSpec, previousSpecVersion, previousRegistryAuth } = current
  if (!previousSpec || !next.previousSpec) return next
  const hasFailed = hasFailedEverywhere(view, current, wallMs) && !changesOnlySettings(current, next)
  if (!hasFailed && !isUnproven(view, current, wallMs)) return next
  // A rollback must not undo the scale.
  const { Mode = {} } = next.spec
  const kept = isScale(current, next) ? { ...previousSpec, Mode } : previousSpec
  const note = hasSameTemplate(current, next) && { keptSpecVersion: previousSpecVersion }
  return { ...next, previousSpec: kept, previousSpecVersion, previousRegistryAuth, ...note }
}

/** Whether a scale has cleared the status of an update that had not succeeded. */
function hasKeptWayBack({ updateStatus, keptSpecVersion, previousSpecVersion }: Service): boolean {
  return !updateStatus?.State && keptSpecVersion !== undefined && keptSpecVersion === previousSpecVersion
}

/** Whether the last update has not succeeded, and no task shows that its version works after all. */
function hasFailedEverywhere(view: StoreView, service: Service, wallMs: number): boolean {
  if (service.jobStatus) return false
  const state = service.updateStatus?.State
  const working = view
    .tasksOfService(service.id)
    .filter((task) => servesSteadily(task, wallMs) && isUpToDate(view, task))
  if (state === 'updating' || state === 'paused') return working.length === 0
  // The first task after a scale has no failures yet.
  return hasKeptWayBack(service) && working.every(({ meta }) => wallMs - parseTime(meta.createdAt) < RECOVERED_AFTER_MS)
}

/** Whether the change is neither a new task template nor a scale, as with a label. A rollback then undoes that change. */
function changesOnlySettings(current: Service, next: Service): boolean {
  return hasSameTemplate(current, next) && !specsEqual({ ...current.spec, Mode: {} }, { ...next.spec, Mode: {} })
}

function hasSameTemplate(current: Service, next: Service): boolean {
  return specsEqual(current.spec.TaskTemplate, next.spec.TaskTemplate)
}

/** Whether the last update has not succeeded, and tasks of an older version still serve. */
function isUnproven(view: StoreView, current: Service, wallMs: number): boolean {
  if (current.jobStatus) return false
  const state = current.updateStatus?.State
  // The updater may not have begun yet.
  if (state === undefined) return hasOldServing(view, current)
  // In a rollback, the previous spec is the one that was given up.
  if (state !== 'updating' && state !== 'paused') return false
  const steady = view.tasksOfService(current.id).filter((task) => servesSteadily(task, wallMs))
  if (steady.length > 0) return steady.some((task) => !isUpToDate(view, task))
  return hasOldServing(view, current)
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
