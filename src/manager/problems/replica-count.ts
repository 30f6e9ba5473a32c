// Sorts the slots of a service into those that run, those that lack a running task, and those that need none.

import { cronjobOf } from '../../api/cron/swarm-cronjob.ts'
import { dependenciesOf } from '../../api/depends-on.ts'
import type { Service, Task } from '../../api/objects.ts'
import { shouldRestart } from '../orchestrator/restart-policy.ts'
import { isGlobal, replicas, restartSettings } from '../orchestrator/service-settings.ts'
import { hasEnded, isDown, isInvalidNode, isLive, isRunning, newest, slotsOf } from '../orchestrator/slots.ts'
import { constraintsOf, nodeMeets } from '../scheduler/constraint.ts'
import type { StoreView } from '../store/types.ts'
import { type CrashLoop, crashLoopOf, isShortLived } from './crash-loop.ts'

export interface ReplicaCount {
  readonly service: Service
  readonly running: number
  readonly desired: number
  /** slots that run and are in no crash loop */
  readonly steady: number
  /** the newest task of each slot in which none runs */
  readonly lacking: readonly Task[]
  readonly loops: readonly CrashLoop[]
}

export function replicaCount(view: StoreView, service: Service, nowMs: number): ReplicaCount {
  const tasks = view.tasksOfService(service.id)
  const byNode = isGlobal(service.spec)
  const placeOf = (task: Task): string | number => (byNode ? task.nodeId : task.slot)
  const running = new Set<string | number>()
  const loops = new Map<string | number, CrashLoop>()
  for (const task of tasks) {
    if (!isLive(task)) continue
    if (isRunning(task) && !isDown(view.get('node', task.nodeId))) running.add(placeOf(task))
    const loop = crashLoopOf(view, task, nowMs)
    if (loop) loops.set(placeOf(task), loop)
  }
  const lacking: Task[] = []
  let finished = 0
  const others = tasks.filter((task) => task.desiredState !== 'remove' && !running.has(placeOf(task)))
  for (const slot of slotsOf(others, byNode)) {
    const last = newest(slot.live) ?? newest(slot.tasks)!
    if (byNode && !isWantedOnNode(view, service, last)) continue
    if (hasFinished(view, service, last, slot.tasks)) finished++
    else if (isLive(last) || !shouldRestart(service, last, slot.tasks)) lacking.push(last)
  }
  const desired = byNode ? running.size + lacking.length : Math.max(replicas(service.spec) - finished, 0)
  return {
    service,
    running: Math.min(running.size, desired),
    desired,
    steady: running.size - [...loops.keys()].filter((place) => running.has(place)).length,
    lacking: running.size < desired ? lacking : [],
    loops: desired > 0 ? [...loops.values()] : [],
  }
}

/** Servers exit with 0 too, for example on SIGTERM. So that code means done work only where a spec says that the task is meant to end. */
function hasFinished(view: StoreView, service: Service, last: Task, slotTasks: readonly Task[]): boolean {
  if (last.status.state !== 'complete' || shouldRestart(service, last, slotTasks)) return false
  if (cronjobOf(service.spec) || (restartSettings(last.spec).condition === 'none' && isShortLived(last))) return true
  return awaitedToComplete(view.list('service')).has(service.spec.Name ?? '')
}

/** The store gives the same list of services until one changes. */
const AWAITED = new WeakMap<readonly Service[], ReadonlySet<string>>()

/** The names of the services whose completion others wait for. */
function awaitedToComplete(services: readonly Service[]): ReadonlySet<string> {
  const known = AWAITED.get(services)
  if (known) return known
  const awaited = services.flatMap(({ spec }) => dependenciesOf(spec.Labels))
  const names = new Set(awaited.flatMap(({ service, condition }) => (condition === 'completed' ? service : [])))
  AWAITED.set(services, names)
  return names
}

/** A global service makes a task for a node of any platform, but needs none where its image cannot run. */
function isWantedOnNode(view: StoreView, { spec }: Service, last: Task): boolean {
  const node = view.get('node', last.nodeId)
  if (!node || isInvalidNode(node) || node.spec.Availability === 'pause') return false
  if (!hasEnded(last) && last.status.error.includes('unsupported platform')) return false
  return nodeMeets(node, constraintsOf(spec.TaskTemplate?.Placement?.Constraints))
}
