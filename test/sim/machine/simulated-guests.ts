// The plain containers (`docker run --network`) of a simulated machine, as production's ContainerAttachments sees its engine.

import type { Task } from '../../../src/api/objects.ts'
import type { ContainerAttachmentsOptions } from '../../../src/daemon/container-attachments.ts'
import { untilAborted } from '../../../src/lib/async/scope.ts'

export interface Guest {
  readonly id: string
  readonly name: string
  readonly nodeId: string
  readonly attachmentId: string
  readonly networkId: string
  readonly address: string
  readonly isStopped: boolean
}

type Executor = ContainerAttachmentsOptions['leases']

export class SimulatedGuests implements Executor {
  /** by the id of their attachment */
  readonly #guests = new Map<string, Guest>()
  readonly #listeners = new Set<() => void>()

  list(): readonly Guest[] {
    return [...this.#guests.values()]
  }

  /** Starts, stops or renames a container. */
  put(guest: Guest): void {
    this.#guests.set(guest.attachmentId, guest)
    for (const listener of this.#listeners) listener()
  }

  remove({ attachmentId }: Guest): void {
    this.#guests.delete(attachmentId)
    for (const listener of this.#listeners) listener()
  }

  lease(): never {
    throw new Error('simulated containers need no network of the engine')
  }

  release(): void {}

  async attachmentsInUse(attachments: readonly Task[]): Promise<ReadonlyMap<string, Guest>> {
    return new Map([...this.#guests].filter(([id]) => attachments.some((one) => one.id === id)))
  }

  async watchDepartures(listener: () => void, signal: AbortSignal): Promise<void> {
    this.#listeners.add(listener)
    listener()
    await untilAborted(signal)
    this.#listeners.delete(listener)
  }
}
