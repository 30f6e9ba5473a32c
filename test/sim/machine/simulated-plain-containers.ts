// The plain containers (`docker run --network`) of a simulated machine, as production's ContainerAttachments sees its engine.

import type { Task } from '../../../src/api/objects.ts'
import type { ContainerAttachmentsOptions } from '../../../src/daemon/container-attachments.ts'
import { untilAborted } from '../../../src/lib/async/scope.ts'

export interface PlainContainer {
  readonly id: string
  readonly name: string
  readonly nodeId: string
  readonly attachmentId: string
  readonly networkId: string
  readonly address: string
  readonly isStopped: boolean
}

type Executor = ContainerAttachmentsOptions['leases']

export class SimulatedPlainContainers implements Executor {
  /** by the id of their attachment */
  readonly #containers = new Map<string, PlainContainer>()
  readonly #listeners = new Set<() => void>()

  list(): readonly PlainContainer[] {
    return [...this.#containers.values()]
  }

  /** Starts, stops or renames a container. */
  put(container: PlainContainer): void {
    this.#containers.set(container.attachmentId, container)
    for (const listener of this.#listeners) listener()
  }

  remove({ attachmentId }: PlainContainer): void {
    this.#containers.delete(attachmentId)
    for (const listener of this.#listeners) listener()
  }

  lease(): never {
    throw new Error('simulated containers need no network of the engine')
  }

  release(): void {}

  async attachmentsInUse(attachments: readonly Task[]): Promise<ReadonlyMap<string, PlainContainer>> {
    return new Map([...this.#containers].filter(([id]) => attachments.some((one) => one.id === id)))
  }

  async watchDepartures(listener: () => void, signal: AbortSignal): Promise<void> {
    this.#listeners.add(listener)
    listener()
    await untilAborted(signal)
    this.#listeners.delete(listener)
  }
}
