// Checks every manager's store after each entry: conditions on each state, and on each step to the next.

import { PIN_LABEL } from '../../../src/api/cluster/rollout.ts'
import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import { isNodeLocal } from '../../../src/api/networks/node-local-network.ts'
import { heldVirtualIps } from '../../../src/api/object-facts.ts'
import type { Cluster, Node, Service, Task } from '../../../src/api/objects.ts'
import { compareTaskStates, isTerminal } from '../../../src/api/spec.ts'
import type { Store } from '../../../src/manager/store/store.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import { lossOf } from '../../../src/manager/tasks/lost-objects.ts'
import { isBypassed, isBypassedAsMissing } from '../../../src/manager/tasks/missing-node.ts'
import { checkFirstStart } from '../checks/cluster-first-starts.ts'
import { checkHostname } from '../checks/cluster-hostnames.ts'
import { checkLogVersion } from '../checks/cluster-logs.ts'
import { checkStopTime } from '../checks/cluster-stop-times.ts'
import { checkStopped } from '../checks/cluster-stops.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { checkSlot, DependencyWatch } from './cluster-dependencies.ts'
import { checkLiveSpecs } from './cluster-live-specs.ts'
import { checkLogin } from './cluster-logins.ts'
import { PausedUpdateWatch } from './cluster-paused-updates.ts'
import { versionOf } from './cluster-programs.ts'

export class ClusterCheckers {
  /** hash of the state after each entry, from the first manager that applied it */
  readonly #hashes = new Map<number, string>()
  /** node and highest state of each task, also across snapshots and restarts of managers */
  readonly #tasks = new Map<string, { readonly nodeId: string; readonly state: Task['status']['state'] }>()
  readonly #dependencies = new DependencyWatch()
  readonly #pausedUpdates = new PausedUpdateWatch()
  #highest = 0
  #highestAcknowledged = 0

  get highestIndex(): number {
    return this.#highest
  }

  get highestAcknowledged(): number {
    return this.#highestAcknowledged
  }

  /** A new cluster continues with one manager's state, so later entries of the others never happened. */
  beginAnew(): void {
    this.#hashes.clear()
    this.#tasks.clear()
    this.#pausedUpdates.forget()
    this.#highest = 0
    this.#highestAcknowledged = 0
  }

  /** A manager has applied an entry. `onNew` is called if it is the first one. */
  observe(manager: string, store: Store, events: readonly StoreEvent[], onNew: () => void): void {
    this.#compare(manager, store)
    checkFloor(manager, store)
    for (const event of events) this.#step(event)
    if (store.index <= this.#highest) return
    // An entry without a change has no event, so a snapshot can have a higher index and bring only changes that were seen before.
    const isSeen = events.some(({ new: next }) => next && next.kind !== 'task' && next.meta.version <= this.#highest)
    this.#highest = store.index
    if (!isSeen) onNew()
    for (const event of events) this.#newest(event, store)
  }

  /** A client got the answer that its write is in the entry `index`. */
  acknowledged(index: number, store: Store): void {
    this.#highestAcknowledged = Math.max(this.#highestAcknowledged, index)
    if (store.index < index)
      throw new ClusterViolation('acknowledged writes are kept', `${index} is acknowledged and not applied`)
  }

  /** At the end: a manager that has caught up must have every acknowledged write. */
  finish(store: Store): void {
    if (store.index >= this.#highestAcknowledged && store.index >= this.#highest) return
    throw new ClusterViolation(
      'acknowledged writes are kept',
      `the state is at ${store.index}, ${this.#highestAcknowledged} was acknowledged and ${this.#highest} applied`,
    )
  }

  #compare(manager: string, store: Store): void {
    const hash = store.stateHash()
    const known = this.#hashes.get(store.index)
    if (known === undefined) this.#hashes.set(store.index, hash)
    else if (known !== hash)
      throw new ClusterViolation('managers are equal at an equal index', `${manager} differs at ${store.index}`)
  }

  #step({ old, new: next }: StoreEvent): void {
    if (next?.kind !== 'task') return
    const known = this.#tasks.get(next.id)
    if (old?.kind === 'task') {
      if (compareTaskStates(next.status.state, old.status.state) < 0)
        throw new ClusterViolation('task states only rise', `${next.id}: ${old.status.state} → ${next.status.state}`)
      const isBack =
        old.unknownSince !== undefined && old.desiredState === 'shutdown' && old.status.seenAfter === old.unknownSince
      // A spare that no node has got waits for the end of an original that has returned.
      const isHeld = old.nodeId === '' && old.desiredState === 'running' && next.desiredState === 'ready'
      if (compareTaskStates(next.desiredState, old.desiredState) < 0 && !isBack && !isHeld)
        throw new ClusterViolation(
          'task states only rise',
          `${next.id} wants ${old.desiredState} → ${next.desiredState}`,
        )
    }
    if (known && known.nodeId !== '' && next.nodeId !== '' && next.nodeId !== known.nodeId)
      throw new ClusterViolation('no task moves', `${next.id}: ${known.nodeId} → ${next.nodeId}`)
    if (next.nodeId !== '') this.#tasks.set(next.id, { nodeId: next.nodeId, state: next.status.state })
  }

  #newest(event: StoreEvent, store: Store): void {
    const { old, new: next } = event
    checkStopped(event, store)
    checkStopTime(event, store)
    checkFirstStart(event, store)
    this.#dependencies.observe(event, store)
    this.#pausedUpdates.observe(event, store)
    if (next?.kind === 'task' && old === undefined && next.origin?.kind === 'replica') checkSlot(next, store)
    if (next?.kind === 'cluster' && old?.kind === 'cluster') checkPin(old, next)
    if (next?.kind === 'service') checkService(next, store)
    if (next?.kind === 'service' && old?.kind === 'service') checkLogin(old, next)
    if (next?.kind === 'service' && old?.kind === 'service') checkLiveSpecs(old, next, store)
    if (next?.kind === 'service' && old?.kind === 'service') checkWayBack(old, next, store)
    if (next?.kind === 'service' && old?.kind === 'service' && !isCompleted(old)) {
      const text = leftBehind(next, store)
      if (text) throw new ClusterViolation('what is completed is so', text)
    }
    if (next?.kind === 'service' || next?.kind === 'task') checkAddresses(next, store)
    if (next?.kind === 'task' && old === undefined && next.origin?.kind === 'move') checkMove(next, store)
    if (next?.kind === 'task') checkExitCode(next)
    if (next?.kind === 'task' && old === undefined) checkLogVersion(next, store)
    if (next?.kind === 'node') checkNode(next, store)
    if (next?.kind === 'node' && old?.kind === 'node') checkBypass(old, next)
    if (next?.kind !== 'task' || next.nodeId === '') return
    if (old?.kind === 'task' ? old.nodeId === '' : next.placement) checkAssignment(next, store)
    if (old?.kind === 'task' && old.status.state === 'pending' && next.status.state === 'assigned')
      checkHostname(next, store)
  }
}

function checkFloor(manager: string, store: Store): void {
  const { featureLevel = OLDEST_LEVEL } = store.cluster() ?? {}
  if (featureLevel >= OLDEST_LEVEL) return
  throw new ClusterViolation('the level is never below the floor', `${manager} has ${featureLevel} at ${store.index}`)
}

function checkPin(old: Cluster, next: Cluster): void {
  if (next.spec.Labels?.[PIN_LABEL] === undefined || old.spec.Labels?.[PIN_LABEL] === undefined) return
  if (next.featureLevel === old.featureLevel) return
  throw new ClusterViolation('a pinned feature level stays', `${old.featureLevel} → ${next.featureLevel}`)
}

function checkBypass(old: Node, next: Node): void {
  if (!isBypassedAsMissing(old) || isBypassed(next) || next.status.state !== 'unknown') return
  throw new ClusterViolation('a bypass lasts while its node is missing', `${next.id}: ${next.status.message}`)
}

function checkExitCode({ id, status }: Task): void {
  if (!status.error.includes('executable file not found') || status.container?.ExitCode === 127) return
  throw new ClusterViolation('a task that cannot start has an exit code', `${id}: ${status.container?.ExitCode}`)
}

function ingressPorts(service: Service): readonly string[] {
  return (service.endpoint?.ports ?? service.spec.EndpointSpec?.Ports ?? [])
    .filter((port) => port.PublishMode !== 'host' && port.PublishedPort)
    .map((port) => `${port.Protocol ?? 'tcp'}/${port.PublishedPort}`)
}

function checkService(service: Service, store: Store): void {
  const own = new Set(ingressPorts(service))
  for (const other of store.list('service')) {
    if (other.id === service.id) continue
    const port = ingressPorts(other).find((one) => own.has(one))
    if (other.spec.Name === service.spec.Name || port)
      throw new ClusterViolation('unique names, ports and numbers', `services ${service.id} and ${other.id}: ${port}`)
  }
}

function isCompleted({ updateStatus }: Service): boolean {
  return updateStatus?.State === 'completed' || updateStatus?.State === 'rollback_completed'
}

/** Tasks with an old spec although an update or rollback reports that it is completed; only if it was able to replace them. */
export function leftBehind(service: Service, store: Store): string | undefined {
  if (!isCompleted(service)) return undefined
  const wanted = versionOf(service.spec.TaskTemplate)
  const old = store.tasksOfService(service.id).find((task) => {
    const node = store.get('node', task.nodeId)
    const isOpen = node?.status.state === 'ready' && (node.spec.Availability ?? 'active') === 'active'
    return isOpen && task.status.state === 'running' && occupies(task) && versionOf(task.spec) !== wanted
  })
  if (!old) return undefined
  return `${service.spec.Name} is ${service.updateStatus?.State}, and ${old.id} runs ${versionOf(old.spec)}, not ${wanted}`
}

/** The addresses that a task (until its end) or a service holds. */
function addressesOf(object: Service | Task): readonly string[] {
  const bare = (networkId: string, cidr: string) => `${networkId} ${cidr.split('/')[0]}`
  if (object.kind === 'service') return heldVirtualIps(object).map((ip) => bare(ip.networkId, ip.address))
  if (isTerminal(object.status.state)) return []
  return object.attachments.flatMap(({ networkId, addresses }) => addresses.map((address) => bare(networkId, address)))
}

function checkAddresses(object: Service | Task, store: Store): void {
  const own = new Set(addressesOf(object))
  const uses = object.kind === 'task' ? object.attachments : (object.endpoint?.virtualIps ?? [])
  for (const use of uses.filter(({ networkId }) => isNodeLocal(store.get('network', networkId)))) {
    if ('addresses' in use && use.isNodeLocal && use.addresses.length === 0) continue
    throw new ClusterViolation('only nodes allocate on their own networks', `${object.id} on ${use.networkId}`)
  }
  if (own.size === 0) return
  for (const other of [...store.list('service'), ...store.list('task')]) {
    if (other.id === object.id) continue
    const address = addressesOf(other).find((one) => own.has(one))
    if (address) throw new ClusterViolation('unique addresses', `${object.id} and ${other.id} have ${address}`)
  }
}

/** A move must go to another node, and the number of moves in progress must be within the limit. */
function checkMove(task: Task, store: Store): void {
  const run = store.get('service', task.serviceId)?.rebalance
  const predecessor = store.get('task', task.origin?.predecessorId ?? '')
  if (task.nodeId === '' || predecessor?.nodeId === task.nodeId || predecessor?.slot !== task.slot)
    throw new ClusterViolation('rebalancing', `${task.id} is to take over from ${predecessor?.id} on ${task.nodeId}`)
  if (run?.id !== task.origin?.rebalanceId || run?.state !== 'running') return
  const active = new Set(
    store.list('service').flatMap(({ rebalance }) => (rebalance?.state === 'running' ? rebalance.id : [])),
  )
  const starting = store.list('task').filter((one) => {
    const isMove = one.origin?.kind === 'move' && active.has(one.origin.rebalanceId ?? '')
    return isMove && occupies(one) && one.status.state !== 'running'
  })
  if (starting.length > run.atOnce)
    throw new ClusterViolation('rebalancing', `${starting.length} moves are under way, ${run.atOnce} may be`)
}

function checkNode(node: Node, store: Store): void {
  if (node.number === 0) return
  const other = store.list('node').find((one) => one.id !== node.id && one.number === node.number)
  if (other) throw new ClusterViolation('unique names, ports and numbers', `nodes ${node.id} and ${other.id}`)
}

function occupies(task: Task): boolean {
  return compareTaskStates(task.status.state, 'running') <= 0 && compareTaskStates(task.desiredState, 'complete') <= 0
}

function hostPorts(task: Task): readonly string[] {
  return (task.endpoint?.ports ?? [])
    .filter((port) => port.PublishMode === 'host' && port.PublishedPort)
    .map((port) => `${port.Protocol ?? 'tcp'}/${port.PublishedPort}`)
}

/** The node must have room for the task beside those that stay there. */
function checkAssignment(task: Task, store: Store): void {
  const node = store.get('node', task.nodeId)
  const slotOf = (one: Task) => `${one.serviceId}/${one.slot}`
  const others = store
    .tasksOfNode(task.nodeId)
    .filter(
      (one) => one.id !== task.id && occupies(one) && !(task.desiredState === 'ready' && slotOf(one) === slotOf(task)),
    )
  // A successor that waits for the end of its predecessor uses the same room.
  const sumOf = (tasks: readonly Task[], need: (one: Task) => number) =>
    [...new Set(tasks.map(slotOf))].reduce((sum, slot) => {
      const own = tasks.filter((one) => slotOf(one) === slot)
      const together = own.reduce((all, one) => all + (one.desiredState === 'ready' ? 0 : need(one)), 0)
      return sum + Math.max(together, ...own.map(need))
    }, 0)
  const reserved = (one: Task) => one.spec.Resources?.Reservations?.NanoCPUs ?? 0
  const total = sumOf([task, ...others], reserved)
  const has = node?.description.Resources?.NanoCPUs ?? 0
  if (node && reserved(task) > 0 && total > has)
    throw new ClusterViolation('placement', `${task.id}: ${total} of ${has} nano CPUs are reserved on ${node.id}`)
  const ports = new Set(hostPorts(task))
  const holder = others.find((one) => hostPorts(one).some((port) => ports.has(port)))
  if (holder)
    throw new ClusterViolation('placement', `${task.id} and ${holder.id} have one host port on ${task.nodeId}`)
  const most = task.spec.Placement?.MaxReplicas ?? 0
  const same = sumOf([task, ...others], (one) => Number(one.serviceId === task.serviceId))
  if (most > 0 && same > most)
    throw new ClusterViolation('placement', `${same} of ${task.serviceName} on ${task.nodeId}, ${most} at most`)
}

function checkWayBack(old: Service, next: Service, store: Store): void {
  const begins = next.updateStatus?.State === 'rollback_started' && next.specVersion !== old.specVersion
  const loss = begins && lossOf(store, next.spec)
  if (loss)
    throw new ClusterViolation('no rollback to a spec that cannot start', `${next.spec.Name} needs ${loss.text}`)
}
