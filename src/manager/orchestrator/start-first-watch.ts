// Detects start-first updates that are blocked. With start-first, the old tasks stop only after the new task runs. But
// the new task finds no node if, on every suitable node, an old task uses its host-mode port or the old tasks are
// already the maximum number of replicas per node. The service then shows a problem, which disappears when the update
// can continue. The controller's keys are service ids.

import { ADDRESS_NOT_HERE } from '../../api/networks/data-plane.ts'
import type { Service, Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { type Controller, type Decision, NOTHING, type Problem, type ReconcileContext } from '../loop/controller.ts'
import { serviceProblem } from '../loop/service-problem.ts'
import { hostPortsOf } from '../placement/node-info.ts'
import { objectsOf, type StoreEvent, type StoreView } from '../store/types.ts'
import { nodeMeets, taskConstraints } from '../tasks/constraint.ts'
import { isJob } from '../tasks/service-settings.ts'
import { hasNoNode, isLive, isReadyAndActive, isRunning, isStarting, slotsOf } from '../tasks/slots.ts'
import { startsFirst } from '../tasks/update-run.ts'

export class StartFirstWatch implements Controller {
  readonly name = 'start-first watch'
  /** Ids of services with a blocked update. They are checked again after each event about the service, its tasks or any node. */
  readonly #blocked = new Set<string>();

  *start(view: StoreView): Iterable<string | undefined> {
    this.#blocked.clear()
    for (const { id } of view.list('service')) yield id
  }

  *affected(event: StoreEvent): Iterable<string> {
    const { old, next: task = old } = objectsOf(event, 'task')
    if (event.objectKind === 'node') yield* this.#blocked
    if (event.objectKind === 'service') yield event.id
    if (task && (isRefused(task) || this.#blocked.has(task.serviceId))) yield task.serviceId
  }

  reconcile(view: StoreView, serviceId: string, { nowMs }: ReconcileContext): Decision {
    const service = view.get('service', serviceId)
    this.#blocked.delete(serviceId)
    if (!service) return NOTHING
    const problem = problemOf(view, service)
    if (problem) this.#blocked.add(serviceId)
    // A service shows only one problem. This problem is more important than problems with published ports, but less
    // important than all others, which prevent tasks from being created or getting addresses.
    const { source = this.name, code = '' } = service.problem ?? {}
    const other = source !== this.name && code !== 'PORT_IN_USE' && code !== ADDRESS_NOT_HERE
    const transaction = other ? undefined : serviceProblem(service, this.name, problem, nowMs)
    return { transactions: transaction ? [transaction] : [] }
  }
}

/** Whether the scheduler found no node for the task. */
function isRefused(task: Task): boolean {
  return hasNoNode(task) && isLive(task)
}

function problemOf(view: StoreView, service: Service): Problem | undefined {
  if (isJob(service.spec) || !startsFirst(view, service)) return undefined
  const tasks = view.tasksOfService(service.id)
  const refused = tasks.find(isRefused)
  if (!refused || mayGoOn(tasks, refused)) return undefined
  const ports = hostPortsOf(refused)
  const limit = refused.spec.Placement?.MaxReplicas ?? 0
  const nodes = view.list('node').filter(({ id }) => refused.nodeId === '' || id === refused.nodeId)
  const constraints = taskConstraints(refused)
  const candidates = nodes.filter((node) => isReadyAndActive(node) && nodeMeets(node, constraints))
  if (candidates.length === 0) return undefined
  const running = groupBy(tasks.filter(isRunning), (task) => task.nodeId)
  const there = candidates.map(({ id }) => running.get(id) ?? [])
  const heldPorts = there.filter((old) => old.some((task) => hostPortsOf(task).some((port) => ports.includes(port))))
  const full = there.filter((old) => limit > 0 && old.length >= limit && !heldPorts.includes(old))
  if (there.some((old) => !heldPorts.includes(old) && !full.includes(old))) return undefined
  const reasons = [
    ...(heldPorts.length > 0 ? [`${heldPorts.length} have an old task on host-mode port ${ports.join(', ')}`] : []),
    ...(full.length > 0 ? [`${full.length} have the maximum number of tasks (${limit})`] : []),
  ]
  const what = `${refused.serviceName}.${refused.slot > 0 ? refused.slot : refused.nodeId}`
  return {
    code: 'START_FIRST_BLOCKED',
    message:
      `the update cannot continue: start-first keeps the old tasks until the new one of ${what} runs, and of the ` +
      `${candidates.length} nodes that it may run on, ${reasons.join(' and ')}; use the update order stop-first, or add a node`,
  }
}

/**
 * Whether the refused task may still get a node without help from the user: no old task is running, another task is about to start or stop,
 * or a slot has two running tasks, of which one will be stopped.
 */
function mayGoOn(tasks: readonly Task[], refused: Task): boolean {
  if (!tasks.some((task) => isRunning(task) && task.specVersion !== refused.specVersion)) return true
  const starts = (task: Task) => isStarting(task) && compareTaskStates(task.status.state, 'pending') > 0
  const stops = (task: Task) => !isLive(task) && compareTaskStates(task.status.state, 'complete') < 0
  if (tasks.some((task) => task.nodeId !== '' && (starts(task) || stops(task)))) return true
  return slotsOf(tasks, refused.slot === 0).some((slot) => slot.live.filter(isRunning).length > 1)
}
