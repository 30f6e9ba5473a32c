// What Docker Compose has of one project on an engine: a container and its network. The guard changes them through the requests that it
// sends to a real engine. Like there, they outlast a reboot.

import type Docker from 'dockerode'
import { COMPOSE_PROJECT_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { CodedError } from '../../../src/lib/errors.ts'

interface Network {
  readonly Id: string
  readonly Name: string
  readonly Labels: Readonly<Record<string, string>>
  readonly ConfigOnly?: boolean
}

export class SimulatedCompose {
  isRunning = false
  #networks: readonly Network[] = []
  /** the container's, by name; the id is empty if the network did not exist */
  readonly #endpoints = new Map<string, string>()
  #project: { readonly name: string; readonly network: string; readonly folder: string } | undefined
  #ids = 0

  /** Leaves the project stopped. */
  install(name: string, network: string, folder: string): void {
    this.#project = { name, network, folder }
    this.#endpoints.set(network, this.#create({ Name: network, Labels: { [COMPOSE_PROJECT_LABEL]: name } }))
  }

  /** Whether `docker start` succeeds. */
  get canStart(): boolean {
    return [...this.#endpoints.values()].every((id) => this.#networks.some(({ Id }) => Id === id))
  }

  /** Whether `docker compose up` can start a new container. It creates a missing network. */
  get canCreate(): boolean {
    return !this.#networks.some(({ Name, ConfigOnly }) => Name === this.#project?.network && ConfigOnly)
  }

  get docker(): Docker {
    const docker = {
      listVolumes: async () => ({ Volumes: [] }),
      listContainers: async () => this.#containers(),
      getContainer: () => ({ inspect: async () => ({ ...this.#containers()[0], Config: {} }) }),
      listNetworks: async () => this.#networks.map((one) => ({ ...one, Scope: 'local' })),
      createNetwork: async (body: Omit<Network, 'Id'>) => this.#handleOf(this.#create(body)),
      getNetwork: (reference: string) => this.#handleOf(reference),
    }
    return docker as unknown as Docker
  }

  #containers(): readonly object[] {
    if (!this.#project) return []
    const { name, network, folder } = this.#project
    const Networks = Object.fromEntries([...this.#endpoints].map(([key, NetworkID]) => [key, { NetworkID }]))
    return [
      {
        Id: 'compose',
        Labels: { [COMPOSE_PROJECT_LABEL]: name, 'com.docker.compose.config-hash': '' },
        State: this.isRunning ? 'running' : 'exited',
        HostConfig: { NetworkMode: network },
        NetworkSettings: { Networks },
        Mounts: [{ Source: folder }],
      },
    ]
  }

  #create(body: Omit<Network, 'Id'>): string {
    if (this.#networks.some(({ Name }) => Name === body.Name))
      throw new CodedError('ENGINE_ERROR', `network ${body.Name} already exists`, { details: { status: 409 } })
    const Id = `network-${this.#ids++}`
    this.#networks = [...this.#networks, { ...body, Id }]
    return Id
  }

  #handleOf(reference: string): object {
    const idOfName = (): string => this.#networks.find(({ Name }) => Name === reference)?.Id ?? ''
    return {
      connect: async () => this.#endpoints.set(reference, idOfName()),
      disconnect: async () => this.#endpoints.delete(reference),
      remove: async () => {
        this.#networks = this.#networks.filter(({ Id }) => Id !== reference)
      },
    }
  }
}
