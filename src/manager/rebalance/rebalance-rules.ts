// Rules for rebalancing a service: whether its tasks can be moved at all, and whether they can be moved now.

import { taskSpecOf } from '../../api/mounts/database-volumes.ts'
import type { Service, Task } from '../../api/objects.ts'
import { formerNodeName } from '../../api/services/service-labels.ts'
import type { MountSpec } from '../../api/spec.ts'
import { someOf } from '../../lib/text/some-of.ts'
import { sharedPaths } from '../placement/shared-binds.ts'
import type { StoreView } from '../store/types.ts'
import { folderClaims } from '../tasks/folder-ties.ts'
import { isMigration } from '../tasks/migrations.ts'
import { podOf } from '../tasks/pods.ts'
import { isGlobal, isJob, replicas } from '../tasks/service-settings.ts'
import { isLive, isRunning } from '../tasks/slots.ts'
import { DirtyTasks } from '../tasks/task-dirty.ts'
import { isPaused, isUnderWay } from '../tasks/update-run.ts'
import { isHeldByData } from './rebalance-volumes.ts'

/** Why a service cannot be rebalanced. With `never`, waiting does not help; with `not-now`, the service can be rebalanced later. */
export interface Obstacle {
  readonly kind: 'never' | 'not-now'
  readonly reason: string
}

/**
 * Returns why the service cannot be rebalanced now; undefined if it can.
 * @param volumes true: tasks with local data may be moved
 * @param moving slots with a move in progress; they count as running
 */
export function obstacleOf(
  view: StoreView,
  service: Service,
  volumes: boolean,
  moving: readonly number[] = [],
): Obstacle | undefined {
  const { spec, updateStatus } = service
  if (isJob(spec) || service.schedule) return { kind: 'never', reason: 'it is a job' }
  if (isMigration(view, service)) return { kind: 'never', reason: 'others wait for its completion' }
  if (isGlobal(spec)) return { kind: 'never', reason: 'it is global: it has a task on every node' }
  if (podOf(view, service).length > 1) return { kind: 'never', reason: 'it shares its network with another service' }
  if (formerNodeName(spec.Labels)) return { kind: 'never', reason: 'it relies on the node where Compose ran it' }
  const data = localData(service)
  if (data && !volumes) {
    return {
      kind: 'never',
      reason: `its tasks have local data (${data}), which would stay behind: see --volumes`,
    }
  }
  const state = updateStatus?.State
  if (isUnderWay(state)) return { kind: 'never', reason: 'it is being updated' }
  const tasks = view.tasksOfService(service.id).filter(isLive)
  const dirty = new DirtyTasks(service)
  if (tasks.some((task) => dirty.has(task, view.get('node', task.nodeId)))) {
    if (isPaused(state)) return { kind: 'never', reason: 'its update is paused' }
    return { kind: 'not-now', reason: 'its update is about to begin' }
  }
  const running = new Set([...tasks.filter(isRunning).map((task) => task.slot), ...moving]).size
  const wanted = replicas(spec)
  return running < wanted ? { kind: 'not-now', reason: `${running} of ${wanted} replicas run` } : undefined
}

/**
 * Returns the tasks that can be moved: each runs and is alone in its slot. The returned tasks have the service's current spec and labels,
 * because a move creates the new task from them.
 */
export function movableTasks(view: StoreView, service: Service): readonly Task[] {
  const serviceLabels = service.spec.Labels ?? {}
  const live = view.tasksOfService(service.id).filter(isLive)
  const slots = new Map<number, number>()
  for (const { slot } of live) slots.set(slot, (slots.get(slot) ?? 0) + 1)
  return live
    .filter((task) => isRunning(task) && !task.leaving && slots.get(task.slot) === 1 && !isHeldByData(view, task))
    .filter((task) => folderClaims(view, task).every(({ folder }) => folder.ties === 'never'))
    .filter((task) => sharedPaths(view, task).length === 0)
    .map((task) => ({ ...task, spec: taskSpecOf(service, task.slot), serviceLabels }))
}

/** Describes the first two mounts of local disks for a message; empty if the service has no such mounts. */
function localData(service: Service): string {
  const local = (taskSpecOf(service).ContainerSpec?.Mounts ?? []).filter(isLocal)
  const names = local.map((mount) => `${mount.Type ?? 'volume'} ${mount.Source || mount.Target || ''}`)
  return someOf(names, 2)
}

function isLocal({ Type, VolumeOptions }: MountSpec): boolean {
  if (Type === 'bind' || Type === 'npipe') return true
  const driver = VolumeOptions?.DriverConfig?.Name
  return Type === 'volume' && (driver === undefined || driver === '' || driver === 'local')
}
