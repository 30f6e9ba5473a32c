// A node's data plane in the kernel: links, tunnels, routes and nftables rules. This class applies changes, one at a time; KernelRepairer
// repairs damage between them. The kernel forwards packets even without this process; after a restart, the new process keeps everything
// that is still correct.

import { existsSync } from 'node:fs'
import type { DataPlaneKey, DataPlaneProblem } from '../../api/networks/data-plane.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { SharedTurns } from '../../lib/async/shared-turns.ts'
import { inSlices } from '../../lib/async/slices.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock } from '../../lib/time/clock.ts'
import {
  bridgeName,
  containerPort,
  type DataPlaneConfig,
  gatewayIpv6,
  tunnelName,
} from '../records/data-plane-config.ts'
import { type DesiredState, EMPTY_STATE, encryptionStage, type LocalAttachment } from '../records/desired-state.ts'
import type { Connection } from '../rules/open-connections.ts'
import type { ServedPorts } from '../rules/published-ports.ts'
import { type Command, Commands, onHost } from './commands.ts'
import type { OnEnded } from './connection-ender.ts'
import { assureTunnels, readTableUsage, tableProblems } from './connection-table.ts'
import { renumberContainerLink } from './container-link.ts'
import { bridgeOfLocal, localMtu, placementOf } from './derive.ts'
import { DesiredKernel } from './desired-kernel.ts'
import { type Drift, EntryKeeper } from './entry-keeper.ts'
import { HostLink } from './host-link.ts'
import { KernelRepairer } from './kernel-repairer.ts'
import { DataPlaneNamespace } from './namespace.ts'
import type { PausedClients } from './paused-clients.ts'
import { RuleKeeper, type Traffic } from './rule-keeper.ts'
import { TrackingKeeper } from './tracking-keeper.ts'

export interface KernelDataPlaneOptions {
  readonly config: DataPlaneConfig
  readonly log: Log
  readonly clock: Clock
  /**
   * Published ports that this node serves until `setServedPorts` is called. Default: all ports, except those
   * that are open on some addresses only.
   */
  readonly servedPorts?: ServedPorts
  /** Path of the host's network namespace; default: this process's own. */
  readonly hostNamespace?: string
  /** Called after a repair that was not part of an audit. */
  readonly onDrift?: (drift: readonly Drift[]) => void
  /** Called after connections with the tasks of a silent node were ended. */
  readonly onEnded?: OnEnded
}

/** TCP ports of the managers' control plane, which containers may not reach on any node. */
const CONTROL_PORTS = [2377]
export class KernelDataPlane {
  readonly #config: DataPlaneConfig
  readonly #log: Log
  readonly #clock: Clock
  readonly #commands: Commands
  readonly #namespace: DataPlaneNamespace
  readonly #hostLink: HostLink
  readonly #desired: DesiredKernel
  readonly #rules: RuleKeeper
  readonly #entries: EntryKeeper
  readonly #tracking: TrackingKeeper
  readonly #repairer: KernelRepairer
  #state: DesiredState = EMPTY_STATE
  readonly #mutex = new Mutex()
  readonly #attachments = new SharedTurns<LocalAttachment>(this.#mutex, (locals) => this.#attachAll(locals))
  #tableProblems: readonly DataPlaneProblem[] = []

  constructor(settings: KernelDataPlaneOptions) {
    const { config, log, clock, hostNamespace = '' } = settings
    this.#config = config
    this.#log = log
    this.#clock = clock
    this.#commands = new Commands({ dataPlane: config.namespace, host: hostNamespace }, clock)
    this.#namespace = new DataPlaneNamespace(this.#commands, config.namespace)
    this.#hostLink = new HostLink(this.#commands, config)
    this.#desired = new DesiredKernel(config, existsSync('/proc/sys/net/ipv6'))
    this.#rules = new RuleKeeper({
      commands: this.#commands,
      config,
      controlPorts: CONTROL_PORTS,
      servedPorts: settings.servedPorts,
      locals: () => this.#desired.locals.values(),
      onEnded: settings.onEnded ?? (() => {}),
      clock,
      log,
    })
    this.#entries = new EntryKeeper({
      desired: this.#desired,
      commands: this.#commands,
      namespace: config.namespace,
      allow: (locals) => this.#rules.attach(this.#state, locals),
      clock,
      log,
    })
    this.#tracking = new TrackingKeeper({
      commands: this.#commands,
      hostTable: config.hostTable,
      track: (ways) => this.#mutex.run(() => this.#rules.setTracked(this.#state, ways)),
      clock: realClock(clock),
      log,
    })
    this.#repairer = new KernelRepairer({
      config,
      hostNamespace,
      commands: this.#commands,
      mutex: this.#mutex,
      state: () => this.#state,
      desired: this.#desired,
      namespace: this.#namespace,
      hostLink: this.#hostLink,
      rules: this.#rules,
      entries: this.#entries,
      tracking: this.#tracking,
      onDrift: settings.onDrift ?? (() => {}),
      clock,
      log,
    })
  }

  /** Runs programs on the host through the shells that are kept running (see launcher.ts). */
  get hostCommand(): Command {
    return onHost(this.#commands)
  }

  /** Names of the links in the data plane's namespace; empty if they cannot be listed. */
  async linkNames(): Promise<ReadonlySet<string>> {
    const { status, stdout } = await this.#commands.dataPlane('ip', ['-br', 'link', 'show'])
    return new Set(status === 0 ? namesOfLinks(stdout) : [])
  }

  /** A counter that rises with each change of the host's nftables. */
  get hostRuleChanges(): number {
    return this.#repairer.hostRuleChanges
  }

  get repairs(): number {
    return this.#repairer.repairs
  }

  /**
   * Changes the kernel to match the given state, whatever an earlier process left there. Correct entries stay untouched, so
   * that traffic continues. Entries that do not belong to the state are removed. Must be called once, before all other methods.
   */
  open(state: DesiredState, locals: readonly LocalAttachment[]): Promise<void> {
    return this.#mutex.run(async () => {
      this.#state = state
      this.#hostLink.encryptsAll = encryptionStage(state) !== 'off'
      await inSlices(this.#desired.applySteps(state, undefined), this.#clock)
      for (const local of locals) this.#desired.attach(local)
      try {
        await this.#tracking.recall()
        this.#rules.beginTracked(state, this.#tracking.tracked)
        const drift = await this.#repairer.repairAll()
        await this.#repairer.watch()
        this.#log.info(
          { namespace: this.#config.namespace, changes: drift.length },
          "set up the data plane's network namespace",
        )
      } catch (error) {
        this.#repairer.stopWatching()
        this.#commands.close()
        await this.#namespace.close()
        throw error
      }
    })
  }

  /**
   * Resolves when the kernel matches the state.
   * @param changed keys of the records that changed since the last call; `undefined`: everything is compared
   * @throws {CodedError} KERNEL_REFUSED; the next audit tries again
   */
  apply(state: DesiredState, changed: readonly DataPlaneKey[] | undefined): Promise<void> {
    return this.#mutex.run(async () => {
      this.#repairer.noteChange()
      const startedMs = this.#clock.nowMs()
      const before = this.#state.self
      const mtuBefore = this.#desired.surroundings.underlayMtu
      const encryptedBefore = this.#hostLink.encryptsAll
      this.#hostLink.encryptsAll = encryptionStage(state) !== 'off'
      if (this.#hostLink.encryptsAll && !encryptedBefore) await this.#hostLink.openFirewalls(this.#repairer.interfaces)
      this.#state = state
      const change = await inSlices(this.#desired.applySteps(state, changed), this.#clock)
      const wide = changed === undefined || JSON.stringify(before) !== JSON.stringify(state.self)
      if (wide) await this.#repairer.repairAll()
      else await this.#entries.perform(change, () => this.#rules.change(state, changed))
      this.#logMtuChange(mtuBefore)
      const count = change.after.size + change.before.size
      this.#log.debug({ entries: count, ms: this.#clock.nowMs() - startedMs }, 'applied a change to the kernel')
    })
  }

  /**
   * Creates the container's link. Its end `device` is in the host's namespace, from which the engine moves it
   * into the container. The call can be repeated. Calls that wait for their turn together share their commands.
   * @throws {CodedError} NETWORK_UNKNOWN: this node has no record of the network yet; NETWORK_UNUSABLE with the
   * reason: the kernel refused the network
   */
  async attach(local: LocalAttachment): Promise<{ readonly device: string; readonly mtu: number }> {
    await this.#attachments.run(local)
    return { device: containerPort(local.endpointId), mtu: localMtu(local, this.#desired.surroundings) }
  }

  async #attachAll(locals: readonly LocalAttachment[]): Promise<void> {
    this.#repairer.noteChange()
    for (const local of locals) this.#requireNetwork(local)
    // A repeated call must again leave `device` on the host. If the engine has moved it into a container, the link is made anew.
    for (const { endpointId } of locals) {
      if (!this.#desired.locals.has(endpointId)) continue
      const waiting = await this.#commands.host('ip', ['link', 'show', 'dev', containerPort(endpointId)])
      if (waiting.status !== 0) await this.#entries.perform(this.#desired.detach(endpointId))
    }
    try {
      await this.#entries.join(locals)
    } catch (error) {
      // Remove the containers' rules as well as their entries, or host-mode ports would lead to a container that does not exist.
      for (const { endpointId } of locals) this.#desired.detach(endpointId)
      for (const { endpointId } of locals) await this.#rules.detach(this.#state, endpointId).catch(() => {})
      void this.#repairer.afterLoss()
      throw error
    }
  }

  #requireNetwork(local: LocalAttachment): void {
    if (bridgeOfLocal(local, this.#desired.surroundings) === undefined) {
      throw new CodedError('NETWORK_UNKNOWN', `this node does not know network ${local.networkId}`, { retryable: true })
    }
    const problem = this.#problemOf(local.networkId)
    if (problem !== '') throw new CodedError('NETWORK_UNUSABLE', problem)
  }

  /**
   * Moves a container on the gateway network from the IPv6 prefix `former` into the present one. Never rejects.
   * @returns false if this must be tried again
   */
  renumber(local: LocalAttachment, former: string): Promise<boolean> {
    const [ipv4 = ''] = local.addresses
    const [gateway] = placementOf(local, this.#desired.surroundings).gateways
    if (gateway === undefined) return Promise.resolve(false)
    const move = {
      former: gatewayIpv6({ ipv6Prefix: former }, ipv4),
      address: gatewayIpv6(this.#config, ipv4),
      gateway: gatewayIpv6(this.#config, gateway),
    }
    return renumberContainerLink(this.#commands, local, move, this.#log)
  }

  /** Removes a container's link and its rules. Does nothing if the attachment does not exist. */
  detach(endpointId: string): Promise<void> {
    return this.#mutex.run(async () => {
      await this.#entries.perform(this.#desired.detach(endpointId), () => this.#rules.detach(this.#state, endpointId))
    })
  }

  /**
   * Call this when a probe gets no answer: the host's own firewall may drop the tunnels' packets for their state in conntrack. Resolves when
   * that is decided, and never rejects.
   */
  checkTracking(): Promise<void> {
    return this.#tracking.look()
  }

  /** Reads how full the conntrack table is, and returns that part of `problems`. */
  async readConnectionTable(): Promise<readonly DataPlaneProblem[]> {
    this.#tableProblems = tableProblems(await readTableUsage(this.#commands), this.#tableProblems.length > 0)
    if (this.#tableProblems.length > 0) await assureTunnels(this.#commands, this.#config)
    return this.#tableProblems
  }

  /** Networks that the kernel refuses, firewalls that refuse the data plane's rules, lost rules of the engine, and a full conntrack table. */
  get problems(): readonly DataPlaneProblem[] {
    const networks = [...this.#state.networks.keys()].flatMap((subject): DataPlaneProblem[] => {
      const message = this.#problemOf(subject)
      return message === '' ? [] : [{ code: 'NETWORK_UNUSABLE', message, subject }]
    })
    const message = this.#hostLink.firewallProblem
    const refusals = message === '' ? [] : [{ code: 'FIREWALL_REFUSES', message, subject: '' }]
    return [...networks, ...refusals, ...this.#repairer.problems, ...this.#tableProblems]
  }

  /** Returns the reason why a network does not work on this node; empty: it works. */
  #problemOf(networkId: string): string {
    const network = this.#state.networks.get(networkId)
    const refused = this.#entries.refusedDevices
    if (!network || refused.size === 0) return ''
    const reason = refused.get(tunnelName(network)) ?? refused.get(bridgeName(network))
    return reason === undefined ? '' : `cannot create network ${network.name} on this node: ${reason}`
  }

  /** Sets the published ports that this node serves, and on which of its addresses. */
  setServedPorts(served: ServedPorts): Promise<void> {
    return this.#mutex.run(() => this.#rules.setServedPorts(this.#state, served))
  }

  /**
   * Returns the traffic of a task on this node. The first call starts counting the task's packets. An audit
   * ends the count if there was no call since the previous audit.
   */
  async traffic(taskId: string, paused?: PausedClients): Promise<Traffic> {
    this.#repairer.noteChange()
    const counted = await this.#mutex.run(() => this.#rules.count(this.#state, taskId))
    // Read the traffic outside `#mutex`, so that changes do not have to wait while many tasks stop.
    return this.#rules.traffic(counted, paused)
  }

  /** The number of client packets that the task has received through published ports and routes, over the same period as `traffic`. */
  async clientPackets(taskId: string): Promise<number> {
    const { routed } = await this.#mutex.run(() => this.#rules.count(this.#state, taskId))
    return this.#rules.routedPackets(routed)
  }

  /** Closes the sockets that this node's containers have for these connections. */
  closeSockets(connections: readonly Connection[]): void {
    this.#rules.closeSockets(connections)
  }

  /** See `KernelRepairer.isAuditDue`. */
  get isAuditDue(): boolean {
    return this.#repairer.isAuditDue
  }

  /** Compares the kernel with the desired state, repairs the differences and returns them. */
  audit(): Promise<readonly Drift[]> {
    return this.#repairer.audit()
  }

  /** Stops watching and repairing the kernel. All links and rules stay in the kernel. */
  async close(): Promise<void> {
    this.#repairer.close()
    await this.#tracking.close()
    await this.#mutex.run(async () => {
      await this.#rules.settled()
      this.#commands.close()
      await this.#namespace.close()
    })
  }

  /** Removes this node's links, rules and namespace from the kernel. */
  static async remove(config: DataPlaneConfig, hostNamespace = ''): Promise<void> {
    const commands = new Commands({ dataPlane: config.namespace, host: hostNamespace })
    await new HostLink(commands, config).remove()
    await commands.host('nft', ['delete', 'table', 'inet', config.hostTable])
    // The links are removed first: an open socket can keep the namespace alive after its name is deleted, and
    // the tunnels in it would still use their UDP ports.
    const links = await commands.dataPlane('ip', ['-br', 'link', 'show'])
    const lines = namesOfLinks(links.stdout).flatMap((name) => (name === 'lo' ? [] : [`link del ${name}`]))
    await commands.dataPlane('ip', ['-force', '-batch', '-'], `${lines.join('\n')}\n`)
    await commands.host('ip', ['netns', 'del', config.namespace])
  }

  #logMtuChange(before: number): void {
    const { underlayMtu: after } = this.#desired.surroundings
    if (after === before) return
    const smallest = [...this.#state.peers.values()].find(({ mtu }) => mtu === after)
    this.#log.info(
      { before, after, node: smallest?.hostname ?? '' },
      'the smallest MTU between nodes has changed: overlays follow it',
    )
  }
}

/** @param listing output of `ip -br link show` */
function namesOfLinks(listing: string): readonly string[] {
  return listing.match(/^[^\s@]+/gm) ?? []
}
