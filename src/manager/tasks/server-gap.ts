// Lets a database server and a server step (server-steps.ts) take turns. The node prepares the step, the server stops, the step
// runs, and the server's next task starts. Each decision follows from the stored tasks, so the server returns whatever becomes of the
// release or the leader.

import { isBeforeTurn } from '../../api/convergence/slot-task.ts'
import { databaseRole } from '../../api/database/role.ts'
import { mayBeShared } from '../../api/mounts/data-mounts.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { isRefused } from './refused-node.ts'
import { mountsOnData } from './server-steps.ts'
import { serviceRole } from './service-role.ts'
import { hasEnded, isDown, isLive, isOlder, isStarting, mayRun, newest } from './slots.ts'

/** Create one instance per pass. */
export class ServerGap {
  readonly #view: StoreView
  /** by stack */
  readonly #steps = new Map<string, readonly Task[]>()

  constructor(view: StoreView) {
    this.#view = view
  }

  /** The step for which this task of a server must stop, or must not start. */
  stepFor(server: Task): Task | undefined {
    if (!writesToMount(server) || server.serverStep) return undefined
    return this.#stepsBeside(server).find((step) => this.#claimsData(step) && this.#sharesData(step, server))
  }

  /** The tasks that have not ended, and with which the step takes turns: those of its servers, and the other steps of these. */
  rivalsOf(step: Task): readonly Task[] {
    const view = this.#view
    const stops = step.serverStep?.stops ?? []
    if (stops.length === 0) return []
    const servers = stops
      .flatMap((name) => view.tasksOfService(view.byName('service', name)?.id ?? ''))
      .filter((task) => !hasEnded(task) && this.#sharesData(step, task))
    const steps = this.#stepsBeside(step).filter(
      (other) => other.id !== step.id && other.serverStep?.stops.some((name) => stops.includes(name)),
    )
    return [...servers, ...steps]
  }

  /** The task that must end before the step starts. Of two steps that are both prepared, the older is first. */
  holderOf(step: Task): Task | undefined {
    return this.rivalsOf(step).find((other) => {
      if (other.serverStep) return this.#claimsData(other) && (other.desiredState !== 'ready' || isOlder(other, step))
      if (isLive(other)) return other.desiredState !== 'ready'
      const node = this.#view.get('node', other.nodeId)
      return mayRun(other) && (!isDown(node) || isRefused(node))
    })
  }

  /** The server's last step, if a release is about to follow it with another step or with the server's new version. */
  continuedStep({ serviceName, serviceLabels }: Task): Task | undefined {
    const view = this.#view
    const stack = serviceLabels[STACK_LABEL] ?? ''
    const release = view.releasesOf(stack).at(-1)
    if (release?.state !== 'running') return undefined
    const tasks = view.servicesOfStack(stack).flatMap(({ id }) => view.tasksOfService(id))
    const last = newest(tasks.filter((task) => task.serverStep?.stops.includes(serviceName) && hasEnded(task)))
    if (last?.status.state !== 'complete') return undefined
    const state = release.steps.find(({ service }) => service === (last.standsFor ?? last).serviceName)?.state
    const isReplaced = (view.get('service', last.serviceId)?.specVersion ?? 0) > last.specVersion
    const runsAgain = state === 'applied' && release.cause === 'deploy' && isReplaced
    return state === 'waiting' || runsAgain ? last : undefined
  }

  /** A step that was told to start or to stop may be running, even on a node that is down. */
  #claimsData(step: Task): boolean {
    return isPreparedStep(step) && (step.desiredState !== 'ready' || !isDown(this.#view.get('node', step.nodeId)))
  }

  /** Also reads the tasks of the node, because the step's service may have been removed. */
  #stepsBeside({ serviceLabels, nodeId }: Task): readonly Task[] {
    const view = this.#view
    const isOpen = (task: Task): boolean => stopsServers(task) && !hasEnded(task)
    const stack = serviceLabels[STACK_LABEL]
    if (stack === undefined) return []
    const ofStack =
      this.#steps.get(stack) ?? view.servicesOfStack(stack).flatMap(({ id }) => view.tasksOfService(id).filter(isOpen))
    this.#steps.set(stack, ofStack)
    return [...new Set([...ofStack, ...(nodeId ? view.tasksOfNode(nodeId).filter(isOpen) : [])])]
  }

  /** A server without a node may get that of the step. */
  #sharesData(step: Task, server: Task): boolean {
    const spec =
      step.serverStep?.stops.includes(server.serviceName) && this.#view.get('service', server.serviceId)?.spec
    if (!spec) return false
    const place = databaseRole(server.spec.ContainerSpec, spec.Labels)?.place ?? serviceRole(this.#view, spec)?.place
    const isBeside = server.nodeId === '' || server.nodeId === step.nodeId
    const mounts = place ? mountsOnData(step, server, place) : []
    return mounts.some(({ VolumeOptions }) => isBeside || mayBeShared(VolumeOptions?.DriverConfig))
  }
}

export function stopsServers({ serverStep }: Task): boolean {
  return serverStep !== undefined && serverStep.stops.length > 0
}

/** Whether the step's node has its image, and the step lacks only the data. */
export function isPreparedStep(step: Task): boolean {
  return compareTaskStates(step.status.state, 'ready') >= 0 && !hasEnded(step) && !isBeforeTurn(step)
}

/** Whether the service has stopped for a step, and does not run again yet. */
export function isAwayForStep(view: StoreView, name: string): boolean {
  const service = view.byName('service', name)
  return !!service && view.tasksOfService(service.id).some((task) => task.origin?.followsStep && isStarting(task))
}

/** Whether the service's step has ended or is stopping, and a node is about to bring the service back. */
export function isReturning(view: StoreView, serviceId: string): boolean {
  const returns = (task: Task): boolean =>
    task.origin?.followsStep === true && isStarting(task) && !isDown(view.get('node', task.nodeId))
  if (!view.tasksOfService(serviceId).some(returns)) return false
  const step = awaitedStep(view, serviceId)
  return !step || (!isLive(step) && !isDown(view.get('node', step.nodeId)))
}

/** The step that keeps the service from starting. */
export function awaitedStep(view: StoreView, serviceId: string): Task | undefined {
  const gap = new ServerGap(view)
  const held = view.tasksOfService(serviceId).filter(({ desiredState }) => desiredState === 'ready')
  return held.flatMap((task) => gap.stepFor(task) ?? [])[0]
}
