// Completes the setup of a container on cluster networks: redirects the container's DNS queries from 127.0.0.11 to our name server, renames
// its links, and corrects the lines for its own host name in its /etc/hosts.

import { completeRanges } from '../../api/networks/node-ranges.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type Commands, succeed } from '../kernel/commands.ts'
import { renameContainerLink } from '../kernel/container-link.ts'
import { resolverPath, resolverScript } from '../kernel/container-resolver.ts'
import { gatewaySubnetV6 } from '../records/data-plane-config.ts'
import { type DesiredState, EGRESS_NETWORK_ID, type LocalAttachment } from '../records/desired-state.ts'
import { PORTS_NETWORK_ID } from '../records/driver-options.ts'
import { awaitNamespace, hasNamespace } from './await-namespace.ts'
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
  /** The `nft` script that last ran in the container's namespace; empty: none. */
  script: string
  /**
   * All addresses at which the container has reached our name server so far. They are remembered because the container's DNS settings may
   * still contain one of them after it has left that network.
   */
  readonly servers: Set<string>
  /** Resolves when the latest change of the container's DNS rules is done. The next change waits for it. */
  turn: Promise<void>
  /** Ends the wait for the container's namespace; `undefined`: there is no such wait. */
  wait: AbortController | undefined
  /** New names for links that are not renamed yet, by the id of their end point. */
  readonly renames: Map<string, string>
  /** The hosts file that the engine wrote. Used only for plain containers, which are not tasks of a service. */
  hosts: Promise<Hosts | undefined> | undefined
}

interface Hosts {
  readonly path: string
  readonly subnets: readonly string[]
}

/** Timeout of requests to the engine. It is short because the engine is meanwhile waiting for an answer from this network driver. */
const ENGINE_ANSWER_MS = 3000

export class ContainerSetup {
  readonly #options: ContainerSetupOptions
  /** The state of each container's setup, by the path of the container's network namespace. */
  readonly #setups = new Map<string, SetupState>()
  #isClosed = false

  constructor(options: ContainerSetupOptions) {
    this.#options = options
  }

  /**
   * Sets the DNS rules in all running containers. The previous swarmd-net may have been an older version, or may have ended before it had
   * set the rules. Never rejects.
   */
  async restore(): Promise<void> {
    for (const sandbox of new Set([...this.#options.locals()].flatMap((local) => local.sandbox ?? []))) {
      if (!this.#isClosed) await this.#redirectQueries(sandbox)
    }
  }

  /**
   * Sets up DNS and the hosts file of a container that joins a network. Call this before answering the engine's Join. Never rejects.
   * @param linkName the requested name of the link in the container
   * @returns the prefix from which the engine forms the link's name
   */
  async joined(local: LocalAttachment, linkName: string | undefined): Promise<string> {
    const { sandbox = '', endpointId } = local
    this.#options.containers.wake()
    const { prefix, rename } = linkNaming(linkName, hasNamespace(sandbox))
    if (rename !== undefined) this.#setupOf(sandbox).renames.set(endpointId, rename)
    await Promise.all([
      this.#redirectQueries(sandbox),
      this.#correctHosts(local, local.networkId === EGRESS_NETWORK_ID),
    ])
    return prefix
  }

  /**
   * Renames the container's link, and corrects its hosts file. Call this after the engine has moved the link into the container, and before
   * the container's program starts. Never rejects.
   */
  async placed(local: LocalAttachment): Promise<void> {
    const { sandbox = '', endpointId } = local
    const renames = this.#setups.get(sandbox)?.renames
    const name = renames?.get(endpointId)
    renames?.delete(endpointId)
    const { commands, log } = this.#options
    if (name !== undefined) await renameContainerLink(commands, local, name, log)
    await this.#correctHosts(local)
  }

  /**
   * Call this when a container that is not a task has started. It corrects the container's hosts file once more, because engines 26 and 27
   * rewrite the file after their last call to the network driver.
   */
  async started(endpointIds: readonly string[]): Promise<void> {
    const local = [...this.#options.locals()].find(({ endpointId }) => endpointIds.includes(endpointId))
    if (local) await this.#correctHosts(local, true)
  }

  /**
   * Updates the DNS rules and the hosts file of a container that has left a network. Call this after the attachment was removed from
   * `locals`. Never rejects.
   */
  async left({ sandbox = '', addresses }: LocalAttachment): Promise<void> {
    const setup = this.#setups.get(sandbox)
    if (!setup) return
    await this.#redirectQueries(sandbox)
    // Remove the addresses of this attachment from the hosts file. The engine cannot, since it does not recognise lines that we corrected.
    const own = addresses.map((address) => `${address}/32`).filter((subnet) => !subnet.includes(':'))
    await setup.hosts?.then((hosts) => hosts && correctHostsFile(hosts.path, own)).catch(() => {})
    if (this.#attachmentsOf(sandbox).length > 0) return
    setup.wait?.abort()
    this.#setups.delete(sandbox)
  }

  close(): void {
    this.#isClosed = true
    for (const { wait } of this.#setups.values()) wait?.abort()
    this.#options.commands.close()
  }

  #setupOf(sandbox: string): SetupState {
    const known = this.#setups.get(sandbox)
    if (known) return known
    const setup: SetupState = {
      script: '',
      servers: new Set(),
      turn: Promise.resolve(),
      wait: undefined,
      renames: new Map(),
      hosts: undefined,
    }
    this.#setups.set(sandbox, setup)
    return setup
  }

  #attachmentsOf(sandbox: string): readonly LocalAttachment[] {
    return [...this.#options.locals()].filter((local) => local.sandbox === sandbox)
  }

  /** Redirects the container's DNS queries. Resolves when the rules are set, or at once if the namespace does not exist yet. */
  async #redirectQueries(sandbox: string): Promise<void> {
    const setup = this.#setupOf(sandbox)
    if (hasNamespace(sandbox)) {
      setup.turn = setup.turn.then(() => this.#setRules(sandbox, setup))
      await setup.turn
    } else if (!setup.wait && !this.#isClosed) void this.#awaitNamespace(sandbox, setup)
  }

  async #awaitNamespace(sandbox: string, setup: SetupState): Promise<void> {
    setup.wait = new AbortController()
    await awaitNamespace(sandbox, this.#options.clock, setup.wait.signal)
    if (setup.wait.signal.aborted) return
    setup.wait = undefined
    await this.#redirectQueries(sandbox)
  }

  async #setRules(sandbox: string, setup: SetupState): Promise<void> {
    const { commands, state, log } = this.#options
    const attachments = this.#attachmentsOf(sandbox)
    for (const path of attachments.map((local) => resolverPath([local], state())))
      if (path) setup.servers.add(path.server)
    const script = resolverScript(resolverPath(attachments, state()), setup.servers)
    if (script === setup.script) return
    try {
      // the script is an argument, because old versions of nft cannot read from a stdin that is a socket
      succeed(await commands.host('nsenter', [`--net=${sandbox}`, 'nft', script]), 'nft')
      setup.script = script
    } catch (error) {
      if (!hasNamespace(sandbox)) return
      log.warn({ sandbox, reason: errorMessage(error) }, "could not lead a container's DNS queries to the name server")
    }
  }

  /**
   * Corrects the /etc/hosts of a container that is not a task (see own-name.ts).
   * @param mayHaveNewEgress true: read the egress network's subnets again, since the engine may have just created that network
   */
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

  /**
   * Whether the attachment is on an overlay and may belong to a container that is not a task. An attachment without an end point record
   * counts as such, because its record may not have arrived yet.
   */
  #mayBePlain({ networkId, addresses: [address = ''] }: LocalAttachment): boolean {
    const { networks, endpoints } = this.#options.state()
    if (networks.get(networkId)?.ingress !== false) return false
    for (const record of endpoints.values()) {
      if (record.networkId === networkId && record.addresses.includes(address)) return record.serviceId === ''
    }
    return true
  }

  #findHosts({ engineNetworkId, addresses: [address = ''] }: LocalAttachment): Promise<Hosts | undefined> {
    const { containers, state, clock } = this.#options
    return withinTime(clock, ENGINE_ANSWER_MS, undefined, async (limited) => {
      const [id, subnets] = await Promise.all([
        containers.containerWith(engineNetworkId, address, limited),
        containers.subnetsOf([EGRESS_NETWORK_ID, PORTS_NETWORK_ID], limited),
      ])
      const path = id && containers.hostsPath(id)
      return path ? { path, subnets: [...subnets, gatewaySubnetV6(completeRanges(state().self?.ranges))] } : undefined
    })
  }
}
