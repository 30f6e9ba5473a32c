// Sets up what the engine leaves undone inside a container on cluster networks: the way from 127.0.0.11 to the name server, the names
// of its links, and its own name in /etc/hosts.

import { statfsSync } from 'node:fs'
import { completeRanges } from '../../api/node-ranges.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { type Commands, succeed } from '../kernel/commands.ts'
import { renameContainerLink } from '../kernel/container-link.ts'
import { resolverPath, resolverScript } from '../kernel/container-resolver.ts'
import { gatewaySubnetV6 } from '../records/data-plane-config.ts'
import { type DesiredState, EGRESS_NETWORK_ID, type LocalAttachment } from '../records/desired-state.ts'
import { PORTS_NETWORK_ID } from '../records/driver-options.ts'
import type { EngineContainers } from './engine-containers.ts'
import { linkNaming } from './link-name.ts'
import { correctHostsFile } from './own-name.ts'

export interface ContainerSetupOptions {
  readonly state: () => DesiredState
  readonly locals: () => Iterable<LocalAttachment>
  readonly containers: EngineContainers
  readonly commands: Commands
  readonly clock: Clock
  readonly log: Log
}

interface SetupState {
  /** The script that has run last; empty: none. */
  script: string
  /** The addresses at which the container has had the name server. Its settings in the engine may name one of them. */
  readonly servers: Set<string>
  /** The last change of the rules; the next one waits for it. */
  turn: Promise<void>
  isAwaited: boolean
  /** Names that links must still get, by the id of their end point. */
  readonly renames: Map<string, string>
  /** The engine's hosts file, if it is a plain container. */
  hosts: Promise<Hosts | undefined> | undefined
}

interface Hosts {
  readonly path: string
  readonly subnets: readonly string[]
}

/** The type of a file on which a namespace is mounted, as statfs returns it. */
const NSFS = 0x6e736673
/** After it has created the namespace, an older engine needs more than 100 ms until the container's program starts. */
const NAMESPACE_POLL_MS = 5
/** After this many polls the start has failed or hangs, and a poll each second is enough. */
const QUICK_POLLS = 12_000
/** The engine waits for its network driver, so the driver must not wait long for the engine. */
const ENGINE_ANSWER_MS = 3000

export class ContainerSetup {
  readonly #options: ContainerSetupOptions
  /** By the path of the container's network namespace. */
  readonly #setups = new Map<string, SetupState>()
  readonly #closed = new AbortController()

  constructor(options: ContainerSetupOptions) {
    this.#options = options
  }

  /** Sets the rules of all running containers: an older version may have started them, or ended during their start. Never rejects. */
  async restore(): Promise<void> {
    for (const sandbox of new Set([...this.#options.locals()].flatMap((local) => local.sandbox ?? []))) {
      if (!this.#closed.signal.aborted) await this.#leadQueries(sandbox)
    }
  }

  /**
   * Call this before the engine gets the answer to its Join. Never rejects.
   * @param linkName the name that the link is to have
   * @returns the prefix of the link's name
   */
  async joined(local: LocalAttachment, linkName: string | undefined): Promise<string> {
    const { sandbox = '', endpointId } = local
    this.#options.containers.wake()
    const { prefix, rename } = linkNaming(linkName, hasNamespace(sandbox))
    if (rename !== undefined) this.#setupOf(sandbox).renames.set(endpointId, rename)
    await Promise.all([this.#leadQueries(sandbox), this.#correctHosts(local, local.networkId === EGRESS_NETWORK_ID)])
    return prefix
  }

  /** Call this when the engine has placed the link, which is before the container's program starts. Never rejects. */
  async placed(local: LocalAttachment): Promise<void> {
    const { sandbox = '', endpointId } = local
    const renames = this.#setups.get(sandbox)?.renames
    const name = renames?.get(endpointId)
    renames?.delete(endpointId)
    const { commands, log } = this.#options
    if (name !== undefined) await renameContainerLink(commands, local, name, log)
    await this.#correctHosts(local)
  }

  /** Call this when a plain container has started. Engines 26 and 27 write its hosts file again after their last call to the driver. */
  async started(endpointIds: readonly string[]): Promise<void> {
    const local = [...this.#options.locals()].find(({ endpointId }) => endpointIds.includes(endpointId))
    if (local) await this.#correctHosts(local, true)
  }

  /** Call this when the attachment is no longer among the locals. Never rejects. */
  async left({ sandbox = '', addresses }: LocalAttachment): Promise<void> {
    const setup = this.#setups.get(sandbox)
    if (!setup) return
    await this.#leadQueries(sandbox)
    // the engine does not find a corrected line again
    const own = addresses.map((address) => `${address}/32`).filter((subnet) => !subnet.includes(':'))
    await setup.hosts?.then((hosts) => hosts && correctHostsFile(hosts.path, own)).catch(() => {})
    if (this.#attachmentsOf(sandbox).length === 0) this.#setups.delete(sandbox)
  }

  close(): void {
    this.#closed.abort()
    this.#options.commands.close()
  }

  #setupOf(sandbox: string): SetupState {
    const known = this.#setups.get(sandbox)
    if (known) return known
    const setup: SetupState = {
      script: '',
      servers: new Set(),
      turn: Promise.resolve(),
      isAwaited: false,
      renames: new Map(),
      hosts: undefined,
    }
    this.#setups.set(sandbox, setup)
    return setup
  }

  #attachmentsOf(sandbox: string): readonly LocalAttachment[] {
    return [...this.#options.locals()].filter((local) => local.sandbox === sandbox)
  }

  /** Resolves when the rules are set, or at once if the namespace is still to come. */
  async #leadQueries(sandbox: string): Promise<void> {
    const setup = this.#setupOf(sandbox)
    if (hasNamespace(sandbox)) {
      setup.turn = setup.turn.then(() => this.#setRules(sandbox, setup))
      await setup.turn
    } else if (!setup.isAwaited) void this.#awaitNamespace(sandbox, setup)
  }

  async #awaitNamespace(sandbox: string, setup: SetupState): Promise<void> {
    const { signal } = this.#closed
    setup.isAwaited = true
    for (let polls = 0; !hasNamespace(sandbox); polls++) {
      await sleep(this.#options.clock, polls < QUICK_POLLS ? NAMESPACE_POLL_MS : 1000)
      if (signal.aborted || this.#setups.get(sandbox) !== setup) return
    }
    setup.isAwaited = false
    await this.#leadQueries(sandbox)
  }

  async #setRules(sandbox: string, setup: SetupState): Promise<void> {
    const { commands, state, log } = this.#options
    const attachments = this.#attachmentsOf(sandbox)
    for (const path of attachments.map((local) => resolverPath([local], state())))
      if (path) setup.servers.add(path.server)
    const script = resolverScript(resolverPath(attachments, state()), setup.servers)
    if (script === setup.script) return
    try {
      // as an argument, because old versions of nft cannot read a socket
      succeed(await commands.host('nsenter', [`--net=${sandbox}`, 'nft', script]), 'nft')
      setup.script = script
    } catch (error) {
      if (!hasNamespace(sandbox)) return
      log.warn({ sandbox, reason: errorMessage(error) }, "could not lead a container's DNS queries to the name server")
    }
  }

  /** @param mayHaveNewEgress the engine may have created the egress network since the last look at its subnets */
  async #correctHosts({ sandbox = '' }: LocalAttachment, mayHaveNewEgress = false): Promise<void> {
    const setup = this.#setups.get(sandbox)
    const overlay = this.#attachmentsOf(sandbox).find((local) => this.#mayBePlain(local))
    if (!setup || !overlay) return
    try {
      if (mayHaveNewEgress || !setup.hosts) setup.hosts = this.#findHosts(overlay)
      const hosts = await setup.hosts
      if (hosts) await correctHostsFile(hosts.path, hosts.subnets)
      else setup.hosts = undefined
    } catch (error) {
      setup.hosts = undefined
      this.#options.log.debug({ sandbox, reason: errorMessage(error) }, "could not correct a container's hosts file")
    }
  }

  /** The record of a new plain container may still be on its way. */
  #mayBePlain({ networkId, addresses: [address = ''] }: LocalAttachment): boolean {
    const { networks, endpoints } = this.#options.state()
    if (networks.get(networkId)?.ingress !== false) return false
    for (const record of endpoints.values()) {
      if (record.networkId === networkId && record.addresses.includes(address)) return record.serviceId === ''
    }
    return true
  }

  async #findHosts({ engineNetworkId, addresses: [address = ''] }: LocalAttachment): Promise<Hosts | undefined> {
    const { containers, state, clock } = this.#options
    const late = new AbortController()
    const timer = clock.setTimer(ENGINE_ANSWER_MS, () => late.abort())
    try {
      const [id, subnets] = await Promise.all([
        containers.containerWith(engineNetworkId, address, late.signal),
        containers.subnetsOf([EGRESS_NETWORK_ID, PORTS_NETWORK_ID], late.signal),
      ])
      const path = id && containers.hostsPath(id)
      return path ? { path, subnets: [...subnets, gatewaySubnetV6(completeRanges(state().self?.ranges))] } : undefined
    } finally {
      timer.cancel()
    }
  }
}

function hasNamespace(sandbox: string): boolean {
  try {
    return statfsSync(sandbox).type === NSFS
  } catch {
    return false
  }
}
