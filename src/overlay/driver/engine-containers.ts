// Tracks the running containers of the Docker Engine, to learn the names that only the engine knows. Tasks that are only on cluster
// networks are skipped, since the cluster's records describe them. While the engine is down, the last known state is kept.

import type { NetworkSubnet } from '../../api/networks/data-plane.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { engineNameServers } from '../engine-settings.ts'
import { NETWORK_ID_KEY, OUR_DRIVER, PORTS_NETWORK_ID, usersServers } from '../records/driver-options.ts'
import {
  askEngine,
  type EndpointSettings,
  type EngineLocation,
  engineEvents,
  filtered,
  type ListedNetwork,
} from './engine-api.ts'
import { type EngineAttachment, type EngineContainer, EngineNames } from './engine-names.ts'

/** The fields that are read from GET /containers/json. */
interface ListedContainer {
  readonly Id: string
  readonly Labels: Readonly<Record<string, string>> | null
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, EndpointSettings>> | null } | null
}

interface InspectedContainer extends Pick<ListedContainer, 'Id' | 'NetworkSettings'> {
  readonly Name: string
  readonly Config: Pick<ListedContainer, 'Labels'>
  readonly HostConfig: {
    readonly Dns: readonly string[] | null
    readonly Sysctls?: Readonly<Record<string, string>> | null
  }
}

interface EngineEvent {
  readonly Type: string
  readonly Action: string
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> }
}

/** State of one connection to the engine. It is discarded when the event stream ends. */
interface Run {
  readonly engine: EngineLocation
  readonly signal: AbortSignal
  readonly tasks: Set<string>
  readonly networks: Map<string, ListedNetwork>
  /** The engine's data directory; empty until the engine's API answers. A starting engine calls its network drivers before that. */
  dataRoot: string
}

interface Reading {
  readonly done: Promise<void>
  /** Networks that the container has joined or left. */
  readonly networkIds: ReadonlySet<string>
}

export interface EngineContainersOptions {
  readonly location: () => EngineLocation | undefined
  /** Called after a container that is not a task was inspected. */
  readonly onRead: (endpointIds: readonly string[]) => void
  readonly log: Log
}

const TASK_LABEL = 'com.docker.swarm.task.id'
const EVENTS = { type: ['container', 'network'], event: ['create', 'destroy', 'rename', 'connect', 'disconnect'] }

export class EngineContainers {
  readonly #options: EngineContainersOptions
  readonly #containers = new Map<string, EngineContainer>()
  /** The unfinished inspections of containers, by the container's id. */
  readonly #readings = new Map<string, Reading>()
  readonly #closed = new AbortController()
  #nameServers: readonly string[] = []
  #subnets: readonly NetworkSubnet[] = []
  /** Listings of the networks run one after another, so that an older one never replaces a newer one. */
  #subnetsRead: Promise<void> = Promise.resolve()
  #names: EngineNames | undefined
  #run: Run | undefined
  /** Resolves when the engine's containers have been listed after a new connection; `undefined` while no such listing runs. */
  #listing: Promise<void> | undefined
  #isWanted = false

  constructor(options: EngineContainersOptions) {
    this.#options = options
  }

  /** Returns a new object after each change, so callers can detect changes by identity. */
  get names(): EngineNames {
    this.#names ??= new EngineNames(this.#containers.values(), this.#nameServers, this.#subnets)
    return this.#names
  }

  /**
   * Connects to the engine unless already connected. Call this whenever there is evidence that the engine runs. No timer does it, because a
   * connection makes systemd start an engine that the administrator has stopped.
   */
  wake(): void {
    const engine = this.#options.location()
    this.#isWanted = this.#run !== undefined && this.#run.dataRoot === ''
    if (!engine || this.#run || this.#closed.signal.aborted) return
    void this.#follow(engine)
  }

  /**
   * Returns a promise that resolves when `names` includes all changes that the engine's events have announced. Returns `undefined` if
   * `names` is already up to date.
   * @param concern wait only for changes of this container and of these networks; `undefined`: wait for all changes
   */
  settling(concern?: {
    readonly containerId: string
    readonly networkIds: readonly string[]
  }): Promise<unknown> | undefined {
    const open = [...this.#readings].flatMap(([id, { done, networkIds }]) =>
      !concern || id === concern.containerId || concern.networkIds.some((one) => networkIds.has(one)) ? [done] : [],
    )
    if (this.#listing && !concern) open.push(this.#listing)
    return open.length > 0 ? Promise.all(open) : undefined
  }

  /** Path of the hosts file that the engine writes for a container; `undefined` while the engine does not answer. */
  hostsPath(containerId: string): string | undefined {
    return this.#run?.dataRoot ? `${this.#run.dataRoot}/containers/${containerId}/hosts` : undefined
  }

  /** Finds the container that was created with this address. Unlike an inspection, this works while the container starts. */
  async containerWith(networkId: string, address: string, signal: AbortSignal): Promise<string | undefined> {
    const run = this.#run
    if (!run?.dataRoot) return undefined
    const [listed = [], network] = await Promise.all([
      askEngine<readonly ListedContainer[]>(run.engine, '/containers/json?all=1', signal),
      networkOf({ ...run, signal }, networkId),
    ])
    return listed.find(({ Labels, NetworkSettings }) => {
      const given = NetworkSettings?.Networks?.[network?.Name ?? '']?.IPAMConfig
      return !Labels?.[TASK_LABEL] && [given?.IPv4Address, given?.IPv6Address].includes(address)
    })?.Id
  }

  /** The sysctls of the running container with this end point; `undefined`: there is no such container, or the engine is down. */
  async sysctlsOf(endpointId: string, signal: AbortSignal): Promise<Readonly<Record<string, string>> | undefined> {
    if (!this.#run?.dataRoot) return undefined
    const { engine } = this.#run
    const listed = (await askEngine<readonly ListedContainer[]>(engine, '/containers/json', signal)) ?? []
    const own = listed.find(({ NetworkSettings }) =>
      Object.values(NetworkSettings?.Networks ?? {}).some(({ EndpointID }) => EndpointID === endpointId),
    )
    const found = own && (await askEngine<InspectedContainer>(engine, `/containers/${own.Id}/json`, signal))
    return found && (found.HostConfig.Sysctls ?? {})
  }

  /** Returns the subnets of those engine networks that stand for one of the cluster networks in `clusterIds`. */
  async subnetsOf(clusterIds: readonly string[], signal: AbortSignal): Promise<readonly string[]> {
    if (!this.#run?.dataRoot) return []
    const path = filtered('/networks', { label: [NETWORK_ID_KEY] })
    const networks = (await askEngine<readonly ListedNetwork[]>(this.#run.engine, path, signal)) ?? []
    return networks
      .filter(({ Labels }) => clusterIds.includes(Labels?.[NETWORK_ID_KEY] ?? ''))
      .flatMap(({ IPAM }) => (IPAM.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []))
  }

  close(): void {
    this.#closed.abort()
  }

  async #follow(engine: EngineLocation): Promise<void> {
    const over = new AbortController()
    const signal = AbortSignal.any([over.signal, this.#closed.signal])
    const run: Run = { engine, signal, tasks: new Set(), networks: new Map(), dataRoot: '' }
    this.#run = run
    try {
      const { ended } = await engineEvents(engine, EVENTS, (event) => this.#onEvent(run, event as EngineEvent), signal)
      const listed = this.#list(run)
      this.#listing = listed.catch(() => {})
      await listed
      this.#listing = undefined
      this.#isWanted = false
      await ended
    } catch (error) {
      this.#options.log.debug({ reason: errorMessage(error) }, 'could not follow the containers of the Docker Engine')
    }
    over.abort()
    this.#run = this.#listing = undefined
    if (this.#isWanted) this.wake()
  }

  async #list(run: Run): Promise<void> {
    const { engine, signal } = run
    const info = await askEngine<{ readonly DockerRootDir: string }>(engine, '/info', signal)
    run.dataRoot = info?.DockerRootDir ?? ''
    this.#nameServers = await engineNameServers(run.dataRoot)
    this.#names = undefined
    this.#readSubnets(run)
    const unread = new Set(this.#containers.keys())
    const listed = (await askEngine<readonly ListedContainer[]>(engine, '/containers/json?all=1', signal)) ?? []
    for (const { Id, Labels } of listed) if (Labels?.[TASK_LABEL]) run.tasks.add(Id)
    for (const { Id, NetworkSettings } of listed) {
      for (const { NetworkID, EndpointID } of Object.values(NetworkSettings?.Networks ?? {})) {
        if (EndpointID !== '' && (await hasNames(run, Id, NetworkID))) unread.add(Id)
      }
    }
    for (const id of unread) await this.#read(run, id, '')
  }

  #readSubnets({ engine, signal }: Run): void {
    this.#subnetsRead = this.#subnetsRead
      .then(async () => {
        this.#subnets = closedSubnets((await askEngine<readonly ListedNetwork[]>(engine, '/networks', signal)) ?? [])
        this.#names = undefined
      })
      .catch((error: unknown) => {
        this.#options.log.debug({ reason: errorMessage(error) }, 'could not list the networks of the Docker Engine')
      })
  }

  #onEvent(run: Run, { Type, Action, Actor: { ID, Attributes } }: EngineEvent): void {
    if (Type === 'network') {
      if (Attributes.container) void this.#read(run, Attributes.container, ID)
      else {
        run.networks.delete(ID)
        this.#readSubnets(run)
      }
    } else if (Action === 'rename') void this.#read(run, ID, '')
    else if (Action === 'destroy') run.tasks.delete(ID)
    else if (Attributes[TASK_LABEL]) run.tasks.add(ID)
  }

  /**
   * Inspects a container again, after its pending inspections. Never rejects.
   * @param networkId the network that the container has joined or left; empty: none
   */
  #read(run: Run, id: string, networkId: string): Promise<void> {
    const before = this.#readings.get(id)
    const done = (before?.done ?? Promise.resolve())
      .then(async () => {
        if (networkId === '' || (await hasNames(run, id, networkId))) await this.#inspect(run, id)
      })
      .catch((error: unknown) => {
        this.#options.log.debug({ containerId: id, reason: errorMessage(error) }, 'could not inspect a container')
      })
      .finally(() => {
        if (this.#readings.get(id)?.done === done) this.#readings.delete(id)
      })
    this.#readings.set(id, { done, networkIds: new Set([...(before?.networkIds ?? []), networkId]) })
    return done
  }

  /** Inspects one container. This can take long, since the engine answers only after it has finished starting or changing the container. */
  async #inspect(run: Run, id: string): Promise<void> {
    const found = await askEngine<InspectedContainer>(run.engine, `/containers/${id}/json`, run.signal)
    const attachments: EngineAttachment[] = []
    for (const settings of Object.values(found?.NetworkSettings?.Networks ?? {})) {
      const network = settings.EndpointID === '' ? undefined : await networkOf(run, settings.NetworkID)
      if (found && network) attachments.push(attachmentOf(found, settings, network))
    }
    const nameServers = usersServers(found?.HostConfig.Dns ?? [], found?.Config.Labels ?? {})
    if (attachments.length === 0) this.#containers.delete(id)
    else this.#containers.set(id, { id, isTask: run.tasks.has(id), nameServers, attachments })
    this.#names = undefined
    if (!run.tasks.has(id)) this.#options.onRead(attachments.map(({ endpointId }) => endpointId))
  }
}

/**
 * Whether the engine must be asked for the container's DNS names on this network. For a task, that is needed only on the engine's own
 * networks.
 */
async function hasNames(run: Run, containerId: string, networkId: string): Promise<boolean> {
  if (!run.tasks.has(containerId)) return true
  const network = await networkOf(run, networkId)
  return network === undefined || kindOf(network) === 'own'
}

async function networkOf({ engine, networks, signal }: Run, id: string): Promise<ListedNetwork | undefined> {
  const known = networks.get(id)
  if (known) return known
  const [found] = (await askEngine<readonly ListedNetwork[]>(engine, filtered('/networks', { id: [id] }), signal)) ?? []
  if (found) networks.set(id, found)
  return found
}

/** The subnet of such a network is that of the machines around the node. `null` is the driver of a network that only holds settings. */
const OUTSIDE_DRIVERS: ReadonlySet<string> = new Set(['macvlan', 'ipvlan', 'null'])

/** The subnets that only containers are in. */
export function closedSubnets(
  networks: readonly Pick<ListedNetwork, 'Name' | 'Driver' | 'IPAM'>[],
): readonly NetworkSubnet[] {
  return networks
    .filter(({ Driver }) => !OUTSIDE_DRIVERS.has(Driver))
    .flatMap(({ Name, IPAM }) =>
      (IPAM.Config ?? []).flatMap(({ Subnet }) => (Subnet ? { network: Name, subnet: Subnet } : [])),
    )
}

/** A node-local network of the cluster, such as a macvlan, counts as the engine's own: only the engine knows the names on it. */
function kindOf({ Name, Driver, Labels }: ListedNetwork): EngineAttachment['kind'] {
  if (OUR_DRIVER.test(Driver) || Labels?.[NETWORK_ID_KEY] === PORTS_NETWORK_ID) return 'cluster'
  return Name === 'bridge' ? 'bridge' : 'own'
}

function attachmentOf(
  container: InspectedContainer,
  settings: EndpointSettings,
  network: ListedNetwork,
): EngineAttachment {
  return {
    endpointId: settings.EndpointID,
    networkId: network.Id,
    networkName: network.Name,
    kind: kindOf(network),
    isInternal: network.Internal,
    addresses: [settings.IPAddress, settings.GlobalIPv6Address].filter(Boolean),
    names: [container.Name.replace(/^\//, ''), ...(settings.DNSNames ?? settings.Aliases ?? [])],
    links: settings.Links ?? [],
  }
}
