// Attachments of plain containers to attachable networks. As in Swarm, an attachment is stored as a task without a
// service: the allocator gives it an address, and data planes get a record of it. The attachment is removed when the
// container's worker reports that the container is gone, or when the node is removed.

import type { AttachmentAnswer, AttachmentRequest } from '../../api/messages/dispatcher.ts'
import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { ATTACHMENT_MESSAGES, isAttachment, isStoppedAttachment } from '../../api/object-facts.ts'
import type { Network, Task } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { containsAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { formatTime, parseTime } from '../../lib/time/clock.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { statusAfter } from '../loop/task-status.ts'
import { find } from '../store/lookup.ts'
import { type Change, type StoreView, updateTo } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'

type AttachmentsOptions = Omit<LoopOptions, 'log'>

/** How long an attachment waits for its address. Docker Swarm has the same limit. */
const ALLOCATION_TIMEOUT_MS = 20_000
const ATTEMPTS = 5

export class Attachments {
  readonly #options: AttachmentsOptions

  constructor(options: AttachmentsOptions) {
    this.#options = options
  }

  /** Attaches a container to a network. Never throws: an error is returned in the answer. */
  async attach(nodeId: string, request: AttachmentRequest): Promise<AttachmentAnswer> {
    try {
      return await (request.renames === undefined
        ? this.#attach(nodeId, request)
        : this.#rename(nodeId, request.renames, request))
    } catch (error) {
      return refusedFor(error)
    }
  }

  /** Removes the attachment, and succeeds also if it does not exist. Never throws: an error is returned in the answer. */
  async detach(nodeId: string, attachmentId: string): Promise<AttachmentAnswer> {
    try {
      await this.#detach(nodeId, attachmentId)
      return { kind: 'detached' }
    } catch (error) {
      return refusedFor(error)
    }
  }

  async #attach(nodeId: string, request: AttachmentRequest): Promise<AttachmentAnswer> {
    const { view, proposer, clock, random } = this.#options
    const network = attachable(view, request)
    const now = formatTime(clock.wallMs())
    const task: Task = {
      kind: 'task',
      id: random.id(),
      meta: { version: 0, createdAt: now, updatedAt: now },
      spec: {
        NetworkAttachmentSpec: { ContainerID: request.containerName },
        Networks: [{ Target: network.id, Aliases: request.aliases, Addresses: request.addresses }],
        Runtime: 'attachment',
      },
      specVersion: 0,
      serviceId: '',
      serviceName: '',
      serviceLabels: {},
      slot: 0,
      nodeId,
      desiredState: 'running',
      status: { state: 'new', timestamp: now, message: 'created', error: '', container: undefined, ports: [] },
      statusVersion: 0,
      endpoint: undefined,
      attachments: [],
      genericResources: [],
      jobIteration: undefined,
      startAfter: '',
    }
    await proposer.propose([unchanged(network), { kind: 'create', object: task }])
    const given = await this.#allocated(task.id)
    if (given?.status.state === 'assigned') {
      const addresses = given.attachments.flatMap((attachment) => attachment.addresses)
      return { kind: 'attached', attachmentId: task.id, network, addresses }
    }
    await this.#detach(nodeId, task.id)
    const message =
      given?.status.error || `network ${network.spec.Name ?? network.id} did not provide an address in time`
    return { kind: 'refused', code: 'NO_ADDRESS', message }
  }

  async #rename(nodeId: string, attachmentId: string, request: AttachmentRequest): Promise<AttachmentAnswer> {
    const { view, proposer, clock } = this.#options
    for (let attempt = 1; ; attempt++) {
      const task = view.get('task', attachmentId)
      const given = task && isAttachment(task) && task.nodeId === nodeId ? task.attachments[0] : undefined
      const network = given && view.get('network', given.networkId)
      if (!task || !given || !network) throw new CodedError('NO_SUCH_OBJECT', `attachment ${attachmentId} not found`)
      const changes = [...newNames(task, request), ...newStatus(task, request, clock.wallMs())]
      try {
        if (changes.length > 0) await proposer.propose(changes)
        return { kind: 'attached', attachmentId, network, addresses: given.addresses }
      } catch (error) {
        if (errorCode(error) !== 'OUT_OF_SEQUENCE' || attempt === ATTEMPTS) throw error
      }
    }
  }

  /** Waits until the allocator has decided or the timeout has passed, then returns the task. */
  #allocated(taskId: string): Promise<Task | undefined> {
    const { view, subscribe, clock } = this.#options
    return new Promise((resolve) => {
      const done = (): void => {
        timer.cancel()
        unsubscribe()
        resolve(view.get('task', taskId))
      }
      const look = (): void => {
        const task = view.get('task', taskId)
        if (!task || compareTaskStates(task.status.state, 'assigned') >= 0) done()
      }
      const timer = clock.setTimer(ALLOCATION_TIMEOUT_MS, done)
      const unsubscribe = subscribe((events) => {
        if (events.some(({ id }) => id === taskId)) look()
      })
      look()
    })
  }

  async #detach(nodeId: string, attachmentId: string): Promise<void> {
    const { view, proposer, clock } = this.#options
    for (let attempt = 1; ; attempt++) {
      const task = view.get('task', attachmentId)
      if (!task || !isAttachment(task) || task.nodeId !== nodeId) return
      const ended = { state: 'shutdown', message: 'detached' } as const
      try {
        await proposer.propose([
          updateTo({ ...task, desiredState: 'remove' }),
          { kind: 'task-status', taskId: task.id, status: statusAfter(task, ended, clock.wallMs()) },
        ])
        return
      } catch (error) {
        if (errorCode(error) === 'NOT_FOUND') return
        if (errorCode(error) !== 'OUT_OF_SEQUENCE' || attempt === ATTEMPTS) throw error
      }
    }
  }
}

function newNames(task: Task, { containerName, aliases }: AttachmentRequest): readonly Change[] {
  const given = task.attachments[0]!
  if (task.spec.NetworkAttachmentSpec?.ContainerID === containerName && given.aliases.join() === aliases.join())
    return []
  const Networks = (task.spec.Networks ?? []).map((wanted) => ({ ...wanted, Aliases: aliases }))
  const spec = { ...task.spec, NetworkAttachmentSpec: { ContainerID: containerName }, Networks }
  return [updateTo({ ...task, spec, attachments: [{ ...given, aliases }] })]
}

function newStatus(task: Task, { isStopped = false }: AttachmentRequest, nowMs: number): readonly Change[] {
  if (isStopped === isStoppedAttachment(task)) return []
  const next = { state: 'running', message: ATTACHMENT_MESSAGES[isStopped ? 'stopped' : 'runs'] } as const
  // The worker's report may still be under way. It has the time of the assignment, and this status must be newer.
  const atMs = Math.max(nowMs, parseTime(task.status.timestamp) + 1)
  return [{ kind: 'task-status', taskId: task.id, status: statusAfter(task, next, atMs) }]
}

/** @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS, PERMISSION_DENIED, INVALID_PARAMETER */
function attachable(view: StoreView, request: AttachmentRequest): Network {
  const network = find(view, 'network', request.network)
  const name = network.spec.Name ?? network.id
  if (!network.spec.Attachable || !network.allocated)
    throw new CodedError(
      'PERMISSION_DENIED',
      `Could not attach to network ${name}: rpc error: code = PermissionDenied desc = network ${name} not manually attachable`,
    )
  if (isNodeLocal(network)) return network // the node's engine checks the addresses
  const subnets = network.allocated.subnets.flatMap(({ subnet }) => parseCidr(subnet) ?? [])
  for (const text of request.addresses) {
    const address = parseAddress(text)
    if (!address) throw new CodedError('INVALID_PARAMETER', `invalid IP address: ${text}`)
    if (!subnets.some((subnet) => containsAddress(subnet, address)))
      throw new CodedError(
        'INVALID_PARAMETER',
        `Invalid address ${text}: It does not belong to any of this network's subnets`,
      )
  }
  return network
}

function refusedFor(error: unknown): AttachmentAnswer {
  const code = errorCode(error) ?? 'INTERNAL'
  return { kind: 'refused', code, message: error instanceof Error ? error.message : String(error) }
}
