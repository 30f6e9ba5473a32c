// Allocates published ports and virtual addresses for services, and addresses for tasks, which then go from NEW to PENDING. If something
// cannot be allocated, the service and its tasks show the reason, and the allocator tries again when a port or address becomes free.
//
// Most tasks are never NEW, because the orchestrator asks for their addresses before it creates them (`withAddresses`).
//
// In the ingress network, each node has its own block of addresses. So a task gets its address there only after the scheduler has chosen a
// node, and before the task is sent to that node. A task that had to wait for a node gets all its addresses that late, because the
// scheduler releases them during the wait.

import { awaitsAddresses, heldVirtualIps, isAttachment } from '../../api/object-facts.ts'
import type { Attachment, Network, Service, Task, VirtualIp } from '../../api/objects.ts'
import { isToRun } from '../../api/spec.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { ANYWHERE, type Region, SERVICE_BLOCK } from '../addresses/address-pool.ts'
import { ALLOCATOR, PENDING_MESSAGE } from '../addresses/awaits-allocator.ts'
import { allocatePorts, portKeyOf } from '../addresses/ports.ts'
import { reportedRoutes } from '../addresses/reported-routes.ts'
import {
  addressesThatStay,
  addressHolder,
  addressOnly,
  hasRequested,
  requestedAddresses,
  unsuitableAddress,
} from '../addresses/static-addresses.ts'
import { allocateNetwork } from '../addresses/subnets.ts'
import { networkName, networksOfTask, networksWithVip, wantedNetwork } from '../addresses/wanted-networks.ts'
import { type Controller, type Decision, NOTHING, type Problem, type ReconcileContext } from '../loop/controller.ts'
import { packChanges } from '../loop/pack-changes.ts'
import { serviceProblem } from '../loop/service-problem.ts'
import { statusAfter } from '../loop/task-status.ts'
import { type Change, type StoreEvent, type StoreView, type Transaction, updateTo } from '../store/types.ts'
import { remainingLiveSpecs } from '../tasks/live-specs.ts'
import { isLive, newest } from '../tasks/slots.ts'
import { AddressBook } from './address-book.ts'

const MAX_TASKS_PER_PASS = 200
/**
 * Services that wait for a free address also try again after this time, because no event tells them that a failed
 * proposal has given addresses back.
 */
const STARVED_RETRY_MS = 5_000
/**
 * This controller's work items are services, and plain containers that attach to a network with `docker run`. The key
 * of a service is its id; the key of a plain container is this prefix with the id of its task.
 */
const ATTACHMENT = 'attachment/'
/** Addresses for tasks that the orchestrator is about to create are reserved under this prefix plus the service's id. */
const CREATION = 'creation/'

type Attached = { readonly attachments: readonly Attachment[] } | { readonly problem: Problem; readonly region: Region }

export class Allocator implements Controller {
  readonly name = ALLOCATOR
  readonly #addresses = new AddressBook()
  /** For each service id, the published ports that the service gets in an unanswered proposal. */
  readonly #proposed = new Map<string, readonly string[]>()
  /** The ids of the services that wait for a port or address that another service has. */
  readonly #blocked = new Set<string>()
  /** For each network id, the ids of the services that wait for a free address in that network. */
  readonly #starved = new Map<string, Set<string>>()
  #hasReadStore = false;

  *start(view: StoreView): Iterable<string | undefined> {
    this.#proposed.clear()
    this.#blocked.clear()
    this.#starved.clear()
    this.#hasReadStore = false
    yield* this.#addresses.build(view)
    this.#hasReadStore = true
    for (const service of view.list('service')) {
      if (needsAllocation(view, service) || view.tasksOfService(service.id).some(isWaiting)) yield service.id
      else yield undefined
    }
    for (const [at, task] of view.list('task').entries()) {
      if (isAttachment(task) && isNew(task)) yield attachmentKey(task.id)
      else if (at % 100 === 0) yield undefined
    }
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    for (const networkId of this.#addresses.observe(event, view)) yield* this.#starved.get(networkId) ?? []
    const { old, new: next } = event
    if (old?.kind === 'task' && (next?.kind !== 'task' || isLive(old) !== isLive(next)))
      if (view.get('service', old.serviceId)?.liveSpecs) yield old.serviceId
    if (event.objectKind === 'service') {
      if (next?.kind === 'service' && needsAllocation(view, next)) yield event.id
      if (event.kind !== 'create') {
        // Retry all blocked services. `reconcile` adds a service to the set again if it is still blocked.
        yield* this.#blocked
        this.#blocked.clear()
      }
    } else if (next?.kind === 'task') {
      if (isNew(next) && old === undefined) yield isAttachment(next) ? attachmentKey(next.id) : next.serviceId
      else if (awaitsAddresses(next) && (old?.kind !== 'task' || !awaitsAddresses(old))) yield next.serviceId
    } else if (next?.kind === 'network' && next.spec.Ingress) {
      // Services that publish ports need an address on the new ingress network.
      for (const service of view.list('service')) if (needsAllocation(view, service)) yield service.id
    }
  }

  reconcile(view: StoreView, key: string, { nowMs }: ReconcileContext): Decision {
    if (key.startsWith(ATTACHMENT)) return this.#attachPlain(view, key, nowMs)
    const serviceId = key
    this.#blocked.delete(serviceId)
    for (const [networkId, services] of this.#starved)
      if (services.delete(serviceId) && services.size === 0) this.#starved.delete(networkId)
    const service = view.get('service', serviceId)
    if (!service) return NOTHING
    const tasks = view.tasksOfService(serviceId)
    const fresh = tasks.filter(isNew)
    const [bare] = unallocatedNetworks(view, service, fresh)
    if (bare) return this.#allocateNetwork(view, service, fresh, bare, nowMs)
    if (needsAllocation(view, service)) return this.#allocate(view, service, fresh, nowMs)
    return this.#pass(view, service, [...tasks.filter(awaitsAddresses), ...fresh], nowMs)
  }

  /** Whether the allocator is about to give a new service its ports and virtual addresses, or to report why it cannot. */
  isAboutToAllocate(view: StoreView, service: Service): boolean {
    return this.#hasReadStore && !service.endpoint && !service.problem && needsAllocation(view, service)
  }

  /**
   * Returns a function that rewrites the orchestrator's changes: a task that would be created as NEW is created as PENDING, with its
   * addresses. That saves two writes. Other changes, and tasks that must wait for addresses, pass through unchanged. Call `created` when
   * the proposal is answered.
   */
  withAddresses(view: StoreView, service: Service): (change: Change) => Change {
    let isReady: boolean | undefined
    return (change) => {
      const task = change.kind === 'create' ? change.object : undefined
      if (task?.kind !== 'task' || !isNew(task)) return change
      isReady ??=
        this.#hasReadStore &&
        service.problem?.source !== this.name &&
        !needsAllocation(view, service) &&
        unallocatedNetworks(view, service, [task]).length === 0
      const attached = isReady && this.#attach(view, service, task, `${CREATION}${service.id}`)
      if (!attached || 'problem' in attached) return change
      const status = { ...task.status, state: 'pending', message: PENDING_MESSAGE } as const
      return { kind: 'create', object: { ...task, ...attached, endpoint: endpointOf(service, task), status } }
    }
  }

  created(serviceId: string, view: StoreView): void {
    this.#addresses.settle(`${CREATION}${serviceId}`, view)
  }

  /** How many addresses of each subnet are in use, for the metrics. */
  addressUse(): ReturnType<AddressBook['use']> {
    return this.#addresses.use()
  }

  settled(serviceId: string, view: StoreView): void {
    this.#proposed.delete(serviceId)
    this.#addresses.settle(serviceId, view)
  }

  report(
    view: StoreView,
    serviceId: string,
    problem: Problem | undefined,
    context: ReconcileContext,
  ): Transaction | undefined {
    return serviceProblem(view.get('service', serviceId), this.name, problem, context.nowMs)
  }

  /**
   * Allocates the addresses of a plain container, which `docker run` attaches to a network. Its task goes directly to
   * ASSIGNED or REJECTED, because its node is known and `docker run` waits for the answer.
   */
  #attachPlain(view: StoreView, key: string, nowMs: number): Decision {
    const task = view.get('task', key.slice(ATTACHMENT.length))
    if (!task || !isNew(task)) return NOTHING
    const [wanted] = task.spec.Networks ?? []
    const { Target: networkId = '', Aliases: aliases = [], Addresses: requested = [] } = wanted ?? {}
    const network = wantedNetwork(view, networkId, aliases)
    const addresses = network.isNodeLocal ? [] : this.#addresses.take(view, networkId, ANYWHERE, key, task, requested)
    const status = (state: 'assigned' | 'rejected', error = ''): Change => {
      const message = state === 'assigned' ? 'attached' : 'not attached'
      return { kind: 'task-status', taskId: task.id, status: statusAfter(task, { state, message, error }, nowMs) }
    }
    if (!addresses) {
      const name = networkName(view.get('network', networkId), networkId)
      const why =
        requested.length > 0
          ? `Address already in use on network ${name}: ${requested.join(', ')}`
          : `no available IPv4 or IPv6 addresses on network ${name}: ${this.#addresses.describe(view, networkId, ANYWHERE)}`
      return { transactions: [[status('rejected', why)]] }
    }
    return { transactions: [[updateTo({ ...task, attachments: [{ ...network, addresses }] }), status('assigned')]] }
  }

  /** Chooses subnets for a network that has none. A network gets them when it is created, but a stored network may lack them. */
  #allocateNetwork(
    view: StoreView,
    service: Service,
    tasks: readonly Task[],
    network: Network,
    nowMs: number,
  ): Decision {
    const allocation = allocateNetwork(view, network.id, network.spec, { avoid: reportedRoutes(view) })
    if (allocation.kind === 'refused') {
      this.#blocked.add(service.id)
      const message = `network ${networkName(network, network.id)}: ${allocation.message}`
      return { transactions: refuse(service, tasks, this.name, { code: allocation.code, message }, nowMs) }
    }
    return { transactions: [[updateTo({ ...network, allocated: allocation.allocated })]], requeueAtMs: nowMs }
  }

  #allocate(view: StoreView, service: Service, tasks: readonly Task[], nowMs: number): Decision {
    const ports = allocatePorts(view, service, new Set([...this.#proposed.values()].flat()))
    const vips = ports.kind === 'refused' ? ports : this.#virtualIps(view, service)
    if (ports.kind === 'refused' || 'code' in vips) {
      this.#blocked.add(service.id)
      const { code, message } = ports.kind === 'refused' ? ports : (vips as Problem)
      const requeueAtMs = code === 'ADDRESS_CONFLICT' ? nowMs + STARVED_RETRY_MS : undefined
      return { transactions: refuse(service, tasks, this.name, { code, message }, nowMs), requeueAtMs }
    }
    if (ports.ports.length > 0) this.#proposed.set(service.id, ports.ports.map(portKeyOf))
    const { problem, ...rest } = service
    const endpoint = { spec: service.spec.EndpointSpec ?? {}, ports: ports.ports, virtualIps: vips }
    const liveSpecs = remainingLiveSpecs(view, service)
    const object: Service = {
      ...(problem?.source === this.name ? rest : service),
      endpoint,
      ...(service.liveSpecs && { liveSpecs }),
    }
    return { transactions: [[updateTo(object)]], requeueAtMs: nowMs }
  }

  /**
   * The service's virtual addresses on all its networks, or the reason why one cannot be allocated. Current addresses
   * stay, unless the service asks for specific others.
   */
  #virtualIps(view: StoreView, service: Service): readonly VirtualIp[] | Problem {
    const before = heldVirtualIps(service)
    const given: VirtualIp[] = []
    for (const networkId of networksWithVip(view, service)) {
      const network = view.get('network', networkId)
      const requested = requestedAddresses(service.spec.Labels, network)
      const stay = addressesThatStay(addressesOn(before, networkId), requested)
      if (stay.length > 0 && requested.every((address) => stay.map(addressOnly).includes(address))) {
        given.push(...stay.map((address) => ({ networkId, address })))
        continue
      }
      const inTheWay =
        network && (unsuitableAddress(network, requested) ?? addressHolder(view, network, requested, service.id))
      const take = (addresses: readonly string[]): readonly string[] | undefined =>
        this.#addresses.take(view, networkId, SERVICE_BLOCK, service.id, service, addresses, stay)
      const former = requested.length === 0 ? formerAddresses(view, service, networkId) : undefined
      const taken = inTheWay ? undefined : ((former && take(former)) ?? take(requested))
      if (!taken) {
        this.#addresses.giveBack(service.id, service.id)
        const exhausted = this.#exhausted(view, service.id, networkId, SERVICE_BLOCK)
        return inTheWay ? { code: 'ADDRESS_CONFLICT', message: inTheWay } : exhausted
      }
      given.push(...taken.map((address) => ({ networkId, address })))
    }
    return given
  }

  #pass(view: StoreView, service: Service, tasks: readonly Task[], nowMs: number): Decision {
    const batch = tasks.slice(0, MAX_TASKS_PER_PASS)
    const units: (readonly Change[])[] = []
    let problem: Problem | undefined
    for (const task of batch) {
      const attached = this.#attach(view, service, task, service.id)
      if ('problem' in attached) {
        problem = attached.problem
        units.push(refusal(task, problem.message, nowMs, attached.region !== ANYWHERE))
      } else if (isNew(task)) units.push(passOn(service, task, attached.attachments, nowMs))
      else units.push(completed(task, attached.attachments, nowMs))
    }
    const shown = batch.length > 0 ? serviceProblem(service, this.name, problem, nowMs) : undefined
    const transactions = packChanges(units.filter((unit) => unit.length > 0))
    const requeueAtMs = problem ? nowMs + STARVED_RETRY_MS : tasks.length > batch.length ? nowMs : undefined
    return { transactions: shown ? [...transactions, shown] : transactions, requeueAtMs }
  }

  /** Allocates all addresses that the task can get now. If one is not available, the task gets none of them. */
  #attach(view: StoreView, service: Service, task: Task, key: string): Attached {
    const attachments: Attachment[] = []
    const wanted: readonly Attachment[] = isNew(task)
      ? networksOfTask(view, service, task).map((network) => ({ ...network, addresses: [] }))
      : task.attachments
    for (const attachment of wanted) {
      const { networkId } = attachment
      const region = regionOf(view, networkId, task)
      if (attachment.addresses.length > 0 || attachment.isNodeLocal || !region) {
        attachments.push(attachment)
        continue
      }
      const addresses = this.#addresses.take(view, networkId, region, key, task)
      if (!addresses) {
        this.#addresses.giveBack(key, task.id)
        return { problem: this.#exhausted(view, service.id, networkId, region), region }
      }
      attachments.push({ ...attachment, addresses })
    }
    return { attachments }
  }

  #exhausted(view: StoreView, serviceId: string, networkId: string, region: Region): Problem {
    this.#starved.set(networkId, (this.#starved.get(networkId) ?? new Set<string>()).add(serviceId))
    const network = view.get('network', networkId)
    if (!network) return { code: 'NETWORK_NOT_FOUND', message: `network ${networkId} not found` }
    const name = networkName(network, networkId)
    const message = `no available IPv4 or IPv6 addresses on network ${name}: ${this.#addresses.describe(view, networkId, region)}`
    return { code: 'ADDRESSES_EXHAUSTED', message }
  }
}

function addressesOn(virtualIps: readonly VirtualIp[] = [], networkId: string): readonly string[] {
  return virtualIps.filter((ip) => ip.networkId === networkId).map(({ address }) => address)
}

/** The virtual addresses that the service had on the network before it left it, if they are free. Clients may remember them after a rollback. */
function formerAddresses(view: StoreView, { id }: Service, networkId: string): readonly string[] | undefined {
  const network = view.get('network', networkId)
  // A static address that the spec no longer asks for is meant for another service.
  const ofTask = (task: Task | undefined): readonly string[] =>
    requestedAddresses(task?.serviceLabels, network).length > 0
      ? []
      : addressesOn(task?.endpoint?.virtualIps, networkId)
  const addresses = ofTask(newest(view.tasksOfService(id).filter((task) => ofTask(task).length > 0))).map(addressOnly)
  return network && addresses.length > 0 && !addressHolder(view, network, addresses, id) ? addresses : undefined
}

function attachmentKey(taskId: string): string {
  return `${ATTACHMENT}${taskId}`
}

/**
 * The part of the network from which the task gets its address; undefined if that depends on the task's node and the task has no node yet.
 */
function regionOf(view: StoreView, networkId: string, task: Task): Region | undefined {
  if (!view.get('network', networkId)?.spec.Ingress) return ANYWHERE
  const node = task.nodeId ? view.get('node', task.nodeId) : undefined
  return node && { kind: 'block', number: node.number }
}

function unallocatedNetworks(view: StoreView, service: Service, tasks: readonly Task[]): readonly Network[] {
  const ids = new Set(networksWithVip(view, service))
  for (const task of tasks.slice(0, 1))
    for (const { networkId } of networksOfTask(view, service, task)) ids.add(networkId)
  return [...ids].flatMap((id) => {
    const network = view.get('network', id)
    return network && !network.allocated ? [network] : []
  })
}

/**
 * Whether ports or virtual addresses of the service are missing or outdated. Services without published ports and
 * networks never need an allocation, which saves a write.
 */
function needsAllocation(view: StoreView, service: Service): boolean {
  if (remainingLiveSpecs(view, service) !== service.liveSpecs) return true
  const wanted = service.spec.EndpointSpec
  const networks = networksWithVip(view, service)
  if (!service.endpoint) return (wanted?.Ports ?? []).length > 0 || networks.length > 0
  if (!specsEqual(wanted, service.endpoint.spec)) return true
  const held = new Set(service.endpoint.virtualIps.map(({ networkId }) => networkId))
  if (held.size !== networks.length || networks.some((id) => !held.has(id))) return true
  return networks.some((id) => !hasRequested(service, view.get('network', id)))
}

function isNew(task: Task): boolean {
  return task.status.state === 'new' && isToRun(task.desiredState)
}

function isWaiting(task: Task): boolean {
  return isNew(task) || awaitsAddresses(task)
}

function endpointOf(service: Service, task: Task): Task['endpoint'] {
  return task.hasKeptVersion ? task.endpoint : (service.endpoint ?? task.endpoint)
}

function passOn(service: Service, task: Task, attachments: readonly Attachment[], nowMs: number): readonly Change[] {
  const status = statusAfter(task, { state: 'pending', message: PENDING_MESSAGE }, nowMs)
  const changes: readonly Change[] = [{ kind: 'task-status', taskId: task.id, status }]
  const endpoint = endpointOf(service, task)
  const hasEndpoint = endpoint && (endpoint.ports.length > 0 || endpoint.virtualIps.length > 0)
  if (!hasEndpoint && attachments.length === 0) return changes
  return [updateTo({ ...task, endpoint, attachments }), ...changes]
}

/** Gives an assigned task its remaining addresses, and clears the error that it showed while it waited for them. */
function completed(task: Task, attachments: readonly Attachment[], nowMs: number): readonly Change[] {
  const update = updateTo({ ...task, attachments })
  const { state, message, error } = task.status
  if (error === '') return [update]
  return [update, { kind: 'task-status', taskId: task.id, status: statusAfter(task, { state, message }, nowMs) }]
}

/**
 * Returns the change that shows the error in the task's status. The task normally keeps waiting.
 * @param isOfNode true if only the address block of the task's node is full. A task that is already assigned is then rejected, so that the
 *   orchestrator replaces it.
 */
function refusal(task: Task, error: string, nowMs: number, isOfNode = false): readonly Change[] {
  const { state, message } =
    isOfNode && !isNew(task) ? ({ state: 'rejected', message: 'rejected' } as const) : task.status
  if (task.status.error === error) return []
  return [{ kind: 'task-status', taskId: task.id, status: statusAfter(task, { state, message, error }, nowMs) }]
}

function refuse(
  service: Service,
  tasks: readonly Task[],
  source: string,
  problem: Problem,
  nowMs: number,
): readonly Transaction[] {
  const shown = serviceProblem(service, source, problem, nowMs) ?? []
  const units = tasks.map((task) => refusal(task, problem.message, nowMs))
  return packChanges([shown, ...units].filter((unit) => unit.length > 0))
}
