// Sorts the slots of a service into those that run, those that lack a running task, and those that need none.

import { serves } from '../../api/convergence/slot-task.ts'
import { cronjobOf } from '../../api/cron/swarm-cronjob.ts'
import type { Service, Task } from '../../api/objects.ts'
import { dependenciesOf } from '../../api/stacks/depends-on.ts'
import { targetPorts } from '../../api/tasks/listening.ts'
import { nodeInfoOf } from '../placement/cluster-map.ts'
import { platform } from '../placement/filters.ts'
import type { StoreView } from '../store/types.ts'
import { nodeMeets, serviceConstraints } from '../tasks/constraint.ts'
import { looksLikeOneShot, shouldRestart } from '../tasks/restart-policy.ts'
import { isGlobal, replicas } from '../tasks/service-settings.ts'
import { hasEnded, isInvalidNode, isLive } from '../tasks/slots.ts'
import { type CrashLoop, type EvaluatedSlot, isLoop, slotConditions } from './slot-conditions.ts'

export interface ReplicaCount {
  readonly service: Service
  readonly running: number
  readonly desired: number
  /** slots that run and are in no crash loop */
  readonly steady: number
  /** slots in which no task serves */
  readonly lacking: readonly EvaluatedSlot[]
  readonly loops: readonly CrashLoop[]
  readonly closedPort: ClosedPort | undefined
}

/** A published port on which a task that counts as running does not listen, so that clients are refused. */
export interface ClosedPort {
  readonly task: Task
  /** whether no other task listens on it either */
  readonly isEverywhere: boolean
}

export function replicaCount(view: StoreView, service: Service, nowMs: number): ReplicaCount {
  if (service.stopped)
    return { service, running: 0, desired: 0, steady: 0, lacking: [], loops: [], closedPort: undefined }
  const byNode = isGlobal(service.spec)
  const loops: CrashLoop[] = []
  const lacking: EvaluatedSlot[] = []
  let [running, steady, finished] = [0, 0, 0]
  for (const slot of slotConditions(view, service, nowMs)) {
    const { task, tasks, serving } = slot
    if (serving) {
      running++
      if (!isLoop(slot)) steady++
    } else if (byNode && !isWantedOnNode(view, service, task)) continue
    else if (hasFinished(view, service, task, tasks)) finished++
    else if (isLive(task) || !shouldRestart(service, task, tasks)) lacking.push(slot)
    if (isLoop(slot)) loops.push(slot)
  }
  const desired = byNode ? running + lacking.length : Math.max(replicas(service.spec) - finished, 0)
  return {
    service,
    running: Math.min(running, desired),
    desired,
    steady,
    lacking: running < desired ? lacking : [],
    loops: desired > 0 ? loops : [],
    closedPort: closedPortOf(view, service),
  }
}

function closedPortOf(view: StoreView, { id, spec }: Service): ClosedPort | undefined {
  const published = targetPorts(spec.EndpointSpec)
  const serving = published.length > 0 ? view.tasksOfService(id).filter(serves) : []
  const closed = published.flatMap((port): readonly ClosedPort[] => {
    const task = serving.find(({ status }) => status.missedPorts?.includes(port))
    // Ask where the tasks listen, because those that follow the first no longer wait for the port. A stored status may not tell.
    const lacksPort = ({ status }: Task): boolean => status.listeningPorts?.includes(port) === false
    return task ? [{ task, isEverywhere: serving.every(lacksPort) }] : []
  })
  return closed.find(({ isEverywhere }) => isEverywhere) ?? closed[0]
}

/**
 * Whether the slot's work is done. Servers also exit with 0, for example on SIGTERM, so that exit code counts only if the task looks like
 * one-shot work, or if a spec says that it is meant to end.
 */
function hasFinished(view: StoreView, service: Service, last: Task, slotTasks: readonly Task[]): boolean {
  if (last.status.state !== 'complete' || last.status.cause?.EndedByNode || shouldRestart(service, last, slotTasks))
    return false
  if (looksLikeOneShot(service, last) || cronjobOf(service.spec)) return true
  return awaitedToComplete(view.list('service')).has(service.spec.Name ?? '')
}

/**
 * The cache of `awaitedToComplete`. The list of services can be its key, because the store returns the same array until a service changes.
 */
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

/**
 * Whether a global service should have a running task on the node of `last`. The orchestrator also creates tasks for nodes of a platform
 * that the image does not support, but these do not count as missing.
 */
function isWantedOnNode(view: StoreView, { spec }: Service, last: Task): boolean {
  const node = view.get('node', last.nodeId)
  if (!node || isInvalidNode(node) || node.spec.Availability === 'pause') return false
  if (!hasEnded(last) && platform(last)?.check(nodeInfoOf(node, view)) === false) return false
  return nodeMeets(node, serviceConstraints(spec))
}
