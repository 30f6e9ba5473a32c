// Loads the nftables rules of ../rules into the namespaces of the host and the data plane, and deletes stale
// connections from conntrack. Also checks whether other programs have changed the rules.

import { isDeepStrictEqual } from 'node:util'
import type { DataPlaneKey } from '../../api/networks/data-plane.ts'
import { inSlices } from '../../lib/async/slices.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { DATA_PLANE_TABLE, type DataPlaneConfig } from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import { PRESENCE_QUERIES } from '../rules/data-plane-tables.ts'
import { connectionListing, DRAINING_QUERIES, drainingPackets, hasConnections } from '../rules/draining.ts'
import { hasSerial, hostTable, hostTableDamage, NO_HOST_LINKS, rulesByChain, serialLines } from '../rules/host-table.ts'
import type { Connection } from '../rules/open-connections.ts'
import type { ServedPorts } from '../rules/published-ports.ts'
import { type RuleChange, RuleSet, type TaskAddresses } from '../rules/rule-set.ts'
import type { TunnelWay } from '../rules/tunnel-tracking.ts'
import { type Commands, succeed } from './commands.ts'
import type { OnEnded } from './connection-ender.ts'
import { inboundOf, socketListing } from './container-sockets.ts'
import { FlowKeeper } from './flow-keeper.ts'
import type { HostInterfaces } from './host-interfaces.ts'
import type { CommandResult } from './launcher.ts'
import type { PausedClients } from './paused-clients.ts'

/** A task that is about to stop. Its packets are counted to find out when its connections are idle. */
export interface CountedTask extends TaskAddresses {
  /** Path of the network namespace of the task's container; empty: unknown. */
  readonly sandbox: string
}

export interface Traffic {
  /** Open connections to the task. Connections that are already closing do not count. */
  readonly connections: number
  /** A number that rises with each packet on these connections. */
  readonly packets: number
  /** Connections on which a client probably waits for an answer; 0 if the container's sockets cannot be read. */
  readonly unanswered: number
  /** Connections with a request that the task has not begun to answer; 0 if the container's sockets cannot be read. */
  readonly unserved: number
  /** Connections, closing ones too, with data that has not reached the client; 0 if the container's sockets cannot be read. */
  readonly undelivered: number
}

export interface RuleKeeperOptions {
  readonly commands: Commands
  readonly config: DataPlaneConfig
  /** TCP ports that containers may not reach on any node. */
  readonly controlPorts: readonly number[]
  readonly servedPorts: ServedPorts | undefined
  readonly locals: () => Iterable<LocalAttachment>
  readonly onEnded: OnEnded
  readonly clock: Clock
  readonly log: Log
}

export class RuleKeeper {
  readonly #commands: Commands
  readonly #config: DataPlaneConfig
  readonly #clock: Clock
  readonly #log: Log
  readonly #rules: RuleSet
  readonly #flows: FlowKeeper
  readonly #locals: () => Iterable<LocalAttachment>
  /** Ids of the tasks whose packets are counted. The value says whether `count` was called since the last `forgetDrained`. */
  readonly #counted = new Map<string, boolean>()
  /**
   * Number of scripts that were loaded in the data plane's namespace. The kernel also counts changes of the rules, as
   * generations of its ruleset. If it counts more than this process, another program has changed the rules.
   */
  #generations = 0
  /** The state of the host's links for which the rules were last loaded. */
  #hostLinks = NO_HOST_LINKS
  /** Number of rules that each chain of the host's table should have. */
  readonly #hostRules: ReadonlyMap<string, number>
  #counting: Promise<ReadonlyMap<string, number>> | undefined
  /** Listing of the host's table from the last check; `undefined`: this process has changed the table since then. */
  #hostSeen: string | undefined
  /** See SERIAL_SET. It begins at the time of day, so that it differs from the serials of earlier processes. */
  #serial: number

  constructor(options: RuleKeeperOptions) {
    const { commands, config, controlPorts, servedPorts, locals, clock, log } = options
    this.#locals = locals
    this.#commands = commands
    this.#config = config
    this.#clock = clock
    this.#log = log
    this.#rules = new RuleSet({ config, controlPorts, servedPorts })
    this.#flows = new FlowKeeper(options, (script) => this.#innerScript(script))
    this.#hostRules = rulesByChain(hostTable(config))
    this.#serial = clock.wallMs() >>> 0
  }

  get generations(): number {
    return this.#generations
  }

  /** Replaces all tables, in one transaction for each namespace. So no packet passes unfiltered, and connections continue. */
  async load(state: DesiredState): Promise<void> {
    const full = await inSlices(this.#rules.fullSteps(state, this.#locals()), this.#clock)
    // The data plane's rules come first: the host's may lead to an address that the rules of an earlier version refuse.
    await this.#run({ ...full, host: '' })
    await this.#run({ ...full, dataPlane: '' }, true)
    await this.#flows.forget(full.flows)
  }

  /** Resolves when all stale connections were deleted from conntrack. */
  settled(): Promise<void> {
    return this.#flows.settled()
  }

  closeSockets(connections: readonly Connection[]): void {
    void this.#flows.forget([{ kind: 'ended', connections }])
  }

  /** Creates a new generation of the kernel's ruleset without changing a rule. The Watcher uses this to test its monitor. */
  async touch(): Promise<void> {
    const chain = `chain inet ${DATA_PLANE_TABLE} touched`
    await this.#innerScript(`add ${chain}\ndelete ${chain}\n`)
  }

  /** Returns the tables, chains and sets that are missing or were changed. */
  async damage(): Promise<readonly string[]> {
    const { hostTable: table } = this.#config
    const [answers, host] = await Promise.all([
      Promise.all(PRESENCE_QUERIES.map(({ args }) => this.#commands.dataPlane('nft', args))),
      this.#commands.host('nft', ['-s', 'list', 'table', 'inet', table]),
    ])
    const missing = PRESENCE_QUERIES.flatMap(({ table }, at) => (answers[at]?.status === 0 ? [] : [table]))
    if (host.status !== 0) return [...missing, `table inet ${table} of the host`]
    const holes = hostTableDamage(host.stdout, this.#hostRules, this.#rules.hostElements())
    if (holes.length > 0) return [...missing, `table inet ${table} of the host: ${holes.join(', ')}`]
    if (!hasSerial(host.stdout, this.#serial) || (this.#hostSeen !== undefined && this.#hostSeen !== host.stdout)) {
      return [...missing, `table inet ${table} of the host: changed by another program`]
    }
    this.#hostSeen = host.stdout
    return missing
  }

  change(state: DesiredState, keys: readonly DataPlaneKey[]): Promise<void> {
    return this.#runOrLoad(this.#rules.change(state, keys), state)
  }

  attach(state: DesiredState, locals: readonly LocalAttachment[]): Promise<void> {
    return this.#runOrLoad(this.#rules.attach(state, ...locals), state)
  }

  detach(state: DesiredState, endpointId: string): Promise<void> {
    return this.#runOrLoad(this.#rules.detach(state, endpointId), state)
  }

  setServedPorts(state: DesiredState, served: ServedPorts): Promise<void> {
    return this.#runOrLoad(this.#rules.setServedPorts(state, served), state)
  }

  setTracked(state: DesiredState, ways: readonly TunnelWay[]): Promise<void> {
    return this.#runOrLoad(this.#rules.setTracked(state, ways), state)
  }

  /** Sets the tracked ways for the first `load`. */
  beginTracked(state: DesiredState, ways: readonly TunnelWay[]): void {
    this.#rules.setTracked(state, ways)
  }

  /** Adapts the rules to the host's other links. */
  async followHostLinks(
    state: DesiredState,
    engineBridges: readonly string[],
    { gatewayBridgeAddress, hasTailscale, hasIpv6 }: HostInterfaces,
  ): Promise<void> {
    const links = { engineBridges, gatewayBridgeAddress, hasTailscale, lacksIpv6: !hasIpv6 }
    if (isDeepStrictEqual(links, this.#hostLinks)) return
    await this.#runOrLoad(this.#rules.setHostLinks(state, links), state)
    this.#hostLinks = links
  }

  /** Starts counting the task's packets, unless they are already counted. */
  async count(state: DesiredState, taskId: string): Promise<CountedTask> {
    if (!this.#counted.has(taskId)) {
      await this.#runOrLoad(this.#rules.drain(state, taskId), state)
      // A listing that is already in progress lacks the new counters.
      this.#counting = undefined
    }
    this.#counted.set(taskId, true)
    const addresses = this.#rules.addressesOf(state, taskId)
    const all = new Set([...addresses.routed, ...addresses.bridged])
    const own = [...this.#locals()].find((local) => local.addresses.some((address) => all.has(address)))
    return { ...addresses, sandbox: own?.sandbox ?? '' }
  }

  /** Returns the traffic of a counted task. Can be called while a change is applied. */
  async traffic({ routed, bridged, sandbox }: CountedTask, paused?: PausedClients): Promise<Traffic> {
    const [listings, moved, listed] = await Promise.all([
      Promise.all(routed.map((address) => this.#connections(address))),
      this.routedPackets(routed),
      sandbox === '' ? undefined : socketListing(this.#commands, sandbox),
    ])
    const sockets = paused && listed !== undefined ? paused.leaveOut(listed) : listed
    const inbound = bridged.length === 0 || sockets !== undefined ? inboundOf(sockets ?? '', bridged) : undefined
    const { unanswered, unserved, undelivered } = inboundOf(sockets ?? '', [...routed, ...bridged])
    const tracked = listings.filter((listing) => listing === undefined || hasConnections(listing)).length
    return {
      connections: tracked + (inbound?.connections ?? 1),
      packets: moved + (inbound?.segments ?? 0),
      unanswered,
      unserved,
      undelivered,
    }
  }

  /** The packets of the connections that clients have opened to these addresses of a counted task. */
  async routedPackets(routed: readonly string[]): Promise<number> {
    // concurrent calls share one listing
    this.#counting ??= this.#countedPackets().finally(() => {
      this.#counting = undefined
    })
    const packets = await this.#counting
    // Old versions of nft do not count packets (see NftDialect). Then the time is used, which always rises, so that the
    // connections always count as active.
    return routed.reduce((sum, address) => sum + (packets.get(address) ?? this.#clock.nowMs()), 0)
  }

  async #countedPackets(): Promise<ReadonlyMap<string, number>> {
    const counts = await Promise.all(DRAINING_QUERIES.map((query) => this.#commands.dataPlane('nft', query)))
    return new Map(counts.flatMap(({ stdout }) => [...drainingPackets(stdout)]))
  }

  /** Lists the connections to an address; `undefined`: `conntrack` failed, so there may be connections. */
  async #connections(address: string): Promise<string | undefined> {
    const listing = await this.#commands.dataPlane('conntrack', connectionListing(address)).catch(() => undefined)
    return listing?.status === 0 ? listing.stdout : undefined
  }

  /** Stops counting the packets of tasks for which `count` was not called since the last `forgetDrained`. */
  async forgetDrained(state: DesiredState): Promise<void> {
    for (const [taskId, asked] of this.#counted) {
      this.#counted.set(taskId, false)
      if (asked) continue
      this.#counted.delete(taskId)
      await this.#runOrLoad(this.#rules.undrain(state, taskId), state)
    }
  }

  /** Applies a change. If the kernel refuses the change, another program has changed the tables, so all tables are loaded again. */
  async #runOrLoad(change: RuleChange, state: DesiredState): Promise<void> {
    try {
      await this.#run(change)
    } catch (error) {
      this.#log.warn(
        { reason: errorMessage(error) },
        'the kernel refused a change of the rules: loading all rules again',
      )
      await this.load(state)
    }
    void this.#flows.forget(change.flows)
  }

  /** @param isWhole whether the change creates the host's table anew */
  async #run(change: RuleChange, isWhole = false): Promise<void> {
    const inner = async () => (change.dataPlane === '' ? undefined : this.#innerScript(change.dataPlane))
    const host = async () => (change.host === '' ? undefined : this.#hostScript(change.host, isWhole))
    const [first, second] = change.first === 'host' ? [host, inner] : [inner, host]
    const results = change.first ? [await first(), await second()] : await Promise.all([first(), second()])
    for (const result of results) if (result) succeed(result, 'nft')
  }

  #hostScript(script: string, isWhole: boolean): Promise<CommandResult> {
    const former = isWhole ? undefined : this.#serial
    this.#serial = (this.#serial + 1) >>> 0
    this.#hostSeen = undefined
    return this.#commands.hostScript(`${script}${serialLines(this.#config, former, this.#serial)}`)
  }

  async #innerScript(script: string): Promise<CommandResult> {
    this.#generations++
    const result = await this.#commands.script(script)
    if (result.status !== 0) this.#generations--
    return result
  }
}
