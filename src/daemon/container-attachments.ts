// Attaches plain containers (`docker run --network`) to the cluster's attachable networks. The agent asks the managers for an attachment,
// and a lease creates the network on the engine. While the container exists, `tidy` keeps the attachment's DNS names equal to the
// container's names, and tells the leader whether the container has stopped. When the container is gone, `tidy` releases the attachment.

import type { AttachmentRequest } from '../api/messages/dispatcher.ts'
import type { Network, Task } from '../api/objects.ts'
import { errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { AttachedContainer } from '../worker/docker/attachments-in-use.ts'
import type { ContainerNetworks, NetworkNeeds } from '../worker/docker/task-networks.ts'
import type { Attached } from '../worker/network/attachments.ts'
import type { AttachmentAccess } from './api/cluster-access.ts'

const SHORT_ID_LENGTH = 12

export interface ContainerAttachmentsOptions {
  readonly agent: {
    attach(request: AttachmentRequest): Promise<Attached>
    detach(attachmentId: string): Promise<void>
    attachments(): readonly Task[]
    attachedNetworks(): ReadonlyMap<string, Network>
  }
  readonly leases: {
    lease(holder: string, needs: NetworkNeeds): Promise<ContainerNetworks>
    release(holder: string): void
    attachmentsInUse(
      attachments: readonly Task[],
      networks: ReadonlyMap<string, Network>,
    ): Promise<ReadonlyMap<string, AttachedContainer>>
    watchDepartures(listener: () => void, signal: AbortSignal): Promise<void>
  }
  /** recreates those of a container's networks that the engine has pruned; absent if the engine never prunes networks */
  readonly keeper?: { prepare(containerId: string): Promise<void> }
  readonly log: Log
}

export class ContainerAttachments implements AttachmentAccess {
  readonly #options: ContainerAttachmentsOptions
  /** ids of attachments whose container is still being created */
  readonly #pending = new Set<string>()
  /** by attachment id: whether the leader has recorded the container as stopped; no entry if that is unknown */
  readonly #told = new Map<string, boolean>()
  /** ids of containers that the engine is about to start */
  readonly #starting = new Set<string>()
  #sweeping: Promise<void> | undefined
  #again = false

  constructor(options: ContainerAttachmentsOptions) {
    this.#options = options
  }

  async attach(request: AttachmentRequest): Promise<Attached> {
    const attached = await this.#options.agent.attach(request)
    this.#pending.add(attached.attachmentId)
    return attached
  }

  settled(attachmentId: string): void {
    this.#pending.delete(attachmentId)
  }

  /**
   * Releases the attachment. If the managers do not answer, the agent tries again the next time that it looks for
   * unused attachments.
   */
  async detach(attachmentId: string): Promise<void> {
    this.#pending.delete(attachmentId)
    this.#told.delete(attachmentId)
    await this.#options.agent.detach(attachmentId).catch((error: unknown) => {
      this.#options.log.debug(
        { attachmentId, reason: errorMessage(error) },
        'could not release a network attachment; the agent tries again',
      )
    })
  }

  lease(holder: string, needs: NetworkNeeds): Promise<ContainerNetworks> {
    return this.#options.leases.lease(holder, needs)
  }

  release(holder: string): void {
    this.#options.leases.release(holder)
  }

  async prepareStart(containerId: string): Promise<void> {
    // The container's DNS names are registered before the start, because its program may look them up at once.
    this.#starting.add(containerId)
    void this.tidy()
    await this.#options.keeper?.prepare(containerId)
  }

  /** ids of this node's attachments whose container exists or is being created */
  async inUse(): Promise<ReadonlySet<string>> {
    const attachments = this.#options.agent.attachments()
    const used = await this.#containersOf(attachments)
    // An attachment whose name or state differs from its container's is updated again, because an earlier update may have failed.
    const isStale = (attachment: Task) => {
      const container = used.get(attachment.id)
      return container && this.#isStale(attachment, container)
    }
    if (attachments.some(isStale)) void this.tidy()
    return new Set([...used.keys(), ...this.#pending])
  }

  /** Until `signal` aborts: releases attachments as soon as their containers are gone. */
  run(signal: AbortSignal): Promise<void> {
    return this.#options.leases.watchDepartures(() => void this.tidy(), signal)
  }

  /**
   * Sends the state of all containers to the leader again. Call this in each new session: containers may have changed while no manager
   * answered.
   */
  resendStates(): void {
    this.#told.clear()
    void this.tidy()
  }

  tidy(): Promise<void> {
    this.#again = true
    this.#sweeping ??= this.#releaseUnused().finally(() => {
      this.#sweeping = undefined
    })
    return this.#sweeping
  }

  #containersOf(attachments: readonly Task[]): Promise<ReadonlyMap<string, AttachedContainer>> {
    const { leases, agent } = this.#options
    return leases.attachmentsInUse(attachments, agent.attachedNetworks())
  }

  async #releaseUnused(): Promise<void> {
    while (this.#again) {
      this.#again = false
      const starting = new Set(this.#starting)
      this.#starting.clear()
      const attachments = this.#options.agent.attachments()
      if (attachments.length === 0) continue
      const pending = new Set(this.#pending)
      // If the containers cannot be listed, nothing is released now. The agent tries again later.
      const used = await this.#containersOf(attachments).catch(() => undefined)
      for (const attachment of used ? attachments : []) {
        // Skips an attachment whose container is still being created, because a stopped container with the same address could be mistaken
        // for the new one.
        if (pending.has(attachment.id) || this.#pending.has(attachment.id)) continue
        const container = used?.get(attachment.id)
        if (!container) await this.detach(attachment.id)
        else await this.#tell(attachment, starting.has(container.id) ? { ...container, isStopped: false } : container)
      }
    }
  }

  #isStale({ id, spec, attachments: [given] }: Task, container: AttachedContainer): boolean {
    if (!given || container.name === '') return false
    const hasNames =
      spec.NetworkAttachmentSpec?.ContainerID === container.name && given.aliases.includes(shortIdOf(container))
    return !hasNames || this.#told.get(id) !== container.isStopped
  }

  async #tell(attachment: Task, container: AttachedContainer): Promise<void> {
    if (!this.#isStale(attachment, container)) return
    this.#told.delete(attachment.id)
    try {
      await this.#options.agent.attach(renaming(attachment, container))
      this.#told.set(attachment.id, container.isStopped)
    } catch (error) {
      this.#options.log.debug(
        { attachmentId: attachment.id, reason: errorMessage(error) },
        'could not update a network attachment',
      )
    }
  }
}

function shortIdOf({ id }: AttachedContainer): string {
  return id.slice(0, SHORT_ID_LENGTH)
}

/** The request that updates an attachment with the name, the short id and the state of its container. */
function renaming({ id, attachments }: Task, container: AttachedContainer): AttachmentRequest {
  const given = attachments[0]!
  return {
    network: given.networkId,
    containerName: container.name,
    aliases: [...new Set([...given.aliases, shortIdOf(container)])],
    addresses: given.addresses.map((address) => address.split('/')[0] ?? ''),
    renames: id,
    isStopped: container.isStopped,
  }
}
