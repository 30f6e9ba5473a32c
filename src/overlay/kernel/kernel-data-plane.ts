// A node's data plane in the kernel: links, tunnels, routes and nftables rules. This class applies changes and repairs damage.
// The kernel forwards packets even without this process; after a restart, the new process keeps everything that is still correct.

import { existsSync } from 'node:fs'
import type { DataPlaneKey, DataPlaneProblem } from '../../api/data-plane.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { SharedTurns } from '../../lib/async/shared-turns.ts'
import { inSlices } from '../../lib/async/slices.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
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
import { isAuditDue } from './audit-due.ts'
import { type Command, Commands, onHost, succeed } from './commands.ts'
import type { OnEnded } from './connection-ender.ts'
import { assureTunnels, readTableUsage, tableProblems } from './connection-table.ts'
import { renumberContainerLink } from './container-link.ts'
import { bridgeOfLocal, localMtu, placementOf } from './derive.ts'
import { DesiredKernel } from './desired-kernel.ts'
import { EngineRules } from './engine-rules.ts'
import { type Drift, EntryKeeper } from './entry-keeper.ts'
import { hostFingerprint } from './host-fingerprint.ts'
import { HostLink } from './host-link.ts'
import { deviceWith, hostSurvey, SURVEY_ARGS } from './host-survey.ts'
import { DataPlaneNamespace } from './namespace.ts'
import type { PausedClients } from './paused-clients.ts'
import { RuleKeeper, type Traffic } from './rule-keeper.ts'
import { KernelSettings } from './settings.ts'
import { TrackingKeeper } from './tracking-keeper.ts'
import { Watcher } from './watcher.ts'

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

interface Repair {
  readonly parts: readonly (() => Promise<void>)[]
  /** The last function in `parts`, which repairs the host's settings and firewalls. */
  readonly host: () => Promise<void>
  /** Returns the differences that were found. Must be called after the parts have run. */
  readonly found: () => readonly Drift[]
}

/** TCP ports of the managers' control plane, which containers may not reach on any node. */
const CONTROL_PORTS = [2377]
/**
 * Shortest time between two audits that compare all entries, if nothing suggests damage. Audits in between check only
 * rules, settings and the link to the host.
 */
const THOROUGH_EVERY_MS = 30_000

export class KernelDataPlane {
  readonly #config: DataPlaneConfig
  readonly #log: Log
  readonly #clock: Clock
  readonly #commands: Commands
  readonly #namespace: DataPlaneNamespace
  readonly #hostLink: HostLink
  readonly #engineRules: EngineRules
  readonly #settings: KernelSettings
  readonly #desired: DesiredKernel
  readonly #rules: RuleKeeper
  readonly #entries: EntryKeeper
  readonly #tracking: TrackingKeeper
  readonly #watcher: Watcher
  readonly #onDrift: (drift: readonly Drift[]) => void
  readonly #ownNamespace: boolean
  #state: DesiredState = EMPTY_STATE
  readonly #mutex = new Mutex()
  readonly #attachments = new SharedTurns<LocalAttachment>(this.#mutex, (locals) => this.#attachAll(locals))
  #thoroughAtMs = 0
  #auditedAtMs = Number.NEGATIVE_INFINITY
  /** The result of `hostFingerprint` before the last audit, to detect later changes of the host's network. */
  #hostFingerprint: string | undefined
  #survey = hostSurvey('')
  /** The node's address, set once it has been seen on a link of the host. */
  #seenAddress = ''
  #suspicious = true
  #tableProblems: readonly DataPlaneProblem[] = []
  #watching = false
  #repairs = 0
  /** audits since the last change or repair */
  #auditsSinceChange = 0
  #closed = false

  constructor(settings: KernelDataPlaneOptions) {
    const { config, log, clock, hostNamespace = '' } = settings
    this.#config = config
    this.#log = log
    this.#clock = clock
    this.#ownNamespace = hostNamespace === ''
    this.#onDrift = settings.onDrift ?? (() => {})
    this.#commands = new Commands({ dataPlane: config.namespace, host: hostNamespace }, clock)
    this.#namespace = new DataPlaneNamespace(this.#commands, config.namespace)
    this.#hostLink = new HostLink(this.#commands, config)
    this.#engineRules = new EngineRules(onHost(this.#commands), clock)
    this.#settings = new KernelSettings(this.#commands, config, log)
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
    this.#watcher = new Watcher({
      namespacePath: this.#commands.dataPlanePath,
      hostNamespacePath: hostNamespace,
      hostTable: config.hostTable,
      desired: () => this.#desired.entries,
      dataPlaneLink: config.dataPlaneLink,
      ownGenerations: () => this.#rules.generations,
      touchRules: () => this.#rules.touch(),
      lost: () => void this.#afterLoss(),
      hostLost: () => void this.#checkAgain(() => true),
      firewallChanged: () =>
        void this.#checkAgain(
          () => true,
          async (repair) => {
            await this.#surveyHost()
            await repair.host()
          },
        ),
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
    return this.#watcher.hostEvents
  }

  get repairs(): number {
    return this.#repairs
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
        const drift = await this.#repairAll()
        await this.#watcher.start()
        this.#watching = true
        this.#log.info(
          { namespace: this.#config.namespace, changes: drift.length },
          "set up the data plane's network namespace",
        )
      } catch (error) {
        this.#watcher.close()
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
      this.#auditsSinceChange = 0
      const startedMs = this.#clock.nowMs()
      const before = this.#state.self
      const mtuBefore = this.#desired.surroundings.underlayMtu
      const encryptedBefore = this.#hostLink.encryptsAll
      this.#hostLink.encryptsAll = encryptionStage(state) !== 'off'
      if (this.#hostLink.encryptsAll && !encryptedBefore) await this.#hostLink.openFirewalls(this.#survey)
      this.#state = state
      const change = await inSlices(this.#desired.applySteps(state, changed), this.#clock)
      const wide = changed === undefined || JSON.stringify(before) !== JSON.stringify(state.self)
      if (wide) await this.#repairAll()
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
    this.#auditsSinceChange = 0
    for (const local of locals) this.#requireNetwork(local)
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
      void this.#afterLoss()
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
    return [...networks, ...refusals, ...this.#engineRules.problems, ...this.#tableProblems]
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
    this.#auditsSinceChange = 0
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

  /** Whether it is time for an audit (see audit-due.ts). This check costs almost nothing, while an audit starts about 20 programs. */
  get isAuditDue(): boolean {
    const signs = this.#readHostFingerprint()
    const isBlind = signs === undefined || !this.#watcher.isComplete
    const hasFailed = this.#suspicious || this.#entries.hasRefused || this.#hostLink.firewallProblem !== ''
    return isAuditDue({
      elapsedMs: this.#clock.nowMs() - this.#auditedAtMs,
      auditsSinceChange: this.#auditsSinceChange,
      isInDoubt: isBlind || hasFailed || this.#engineRules.isInDoubt,
      hasHostChanged: signs !== this.#hostFingerprint,
    })
  }

  /**
   * Compares the kernel with the desired state, repairs the differences and returns them. The Watcher notices most damage earlier.
   */
  async audit(): Promise<readonly Drift[]> {
    this.#auditsSinceChange++
    // Read first, so that a change during the audit causes another one.
    const fingerprint = this.#readHostFingerprint()
    await this.#mutex.run(() => this.#rules.forgetDrained(this.#state))
    const repair = this.#repairParts(false)
    // each part takes the mutex separately, so that changes and starting containers can run between the parts
    for (const part of repair.parts) await this.#mutex.run(async () => (this.#closed ? undefined : part()))
    // A cluster without an ingress network has no probes.
    void this.checkTracking()
    this.#auditedAtMs = this.#clock.nowMs()
    this.#hostFingerprint = fingerprint
    return repair.found()
  }

  /** Stops watching and repairing the kernel. All links and rules stay in the kernel. */
  async close(): Promise<void> {
    this.#closed = true
    this.#watcher.close()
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

  #readHostFingerprint(): string | undefined {
    return this.#ownNamespace ? hostFingerprint(this.#settings.hostNames) : undefined
  }

  #afterLoss(): Promise<void> {
    this.#auditsSinceChange = 0
    this.#suspicious = true
    return this.#checkAgain(() => this.#suspicious)
  }

  /**
   * Checks the kernel between two audits, and repairs it.
   * @param due called just before the check; it returns false if an earlier check has made this one unnecessary
   */
  async #checkAgain(due: () => boolean, run: (repair: Repair) => Promise<void> = runAll): Promise<void> {
    try {
      await this.#mutex.run(async () => {
        if (this.#closed || !due()) return
        const repair = this.#repairParts(false)
        await run(repair)
        const drift = repair.found()
        if (drift.length > 0) this.#onDrift(drift)
      })
    } catch (error) {
      this.#log.warn(
        { code: errorCode(error), reason: errorMessage(error) },
        'could not repair the data plane in the kernel',
      )
    }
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

  async #repairAll(): Promise<readonly Drift[]> {
    const repair = this.#repairParts(true)
    await runAll(repair)
    return repair.found()
  }

  /**
   * Returns the parts of a repair, which must run in this order. Changes may be applied between two parts.
   * @param load whether to load all rules again, instead of checking them for damage
   */
  #repairParts(load: boolean): Repair {
    const notes: string[] = []
    const drift: Drift[] = []
    let renamed = false
    const base = async () => {
      renamed = await this.#namespace.ensure()
      if (renamed) notes.push(`namespace ${this.#config.namespace}`)
      const looked = this.#surveyHost().then(() => this.#settings.look(this.#survey))
      const [damage] = await Promise.all([load ? [] : this.#damage(), looked])
      notes.push(...(await this.#settings.dataPlane()), ...damage)
      if (load) await this.#hostLink.renew()
      // the rules are loaded before the links exist, so that no packet passes unfiltered
      if (load || damage.length > 0) await this.#rules.load(this.#state)
      const link = await this.#hostLink.ensure(this.#settings.hostIpv6)
      if (link.length > 0) await this.#settings.look(this.#survey)
      notes.push(...link)
    }
    const entries = async () => {
      const nowMs = this.#clock.nowMs()
      const due = nowMs - this.#thoroughAtMs >= THOROUGH_EVERY_MS
      if (!load && notes.length === 0 && !this.#suspicious && !this.#entries.hasRefused && !due) return
      this.#suspicious = false
      this.#thoroughAtMs = nowMs
      drift.push(...(await this.#entries.repair()))
    }
    const host = async () => {
      const [opened] = await Promise.all([
        this.#hostLink.openFirewalls(this.#survey, this.#settings.hostUnforwarded),
        this.#engineRules.look(this.#survey),
      ])
      notes.push(...(await this.#settings.host(this.#hostLink.ownsIpv6Forwarding)), ...opened)
      await this.#rules.followHostLinks(this.#state, this.#hostLink.engineBridges, this.#survey)
      notes.push(...(await this.#settings.forwarding()))
      // The namespace was created or named again. Restart the watcher, since its monitors may still run in the old namespace.
      if (renamed && this.#watching) await this.#watcher.start()
    }
    const found = () => {
      const all = [...notes.map((what): Drift => ({ kind: 'missing', what, repaired: true })), ...drift]
      if (!load) this.#logRepairs(all)
      return all
    }
    return { parts: [base, entries, host], host, found }
  }

  /** Reads the host's links and addresses. If the tunnels need another source address now, the next repair recreates the tunnels. */
  async #surveyHost(): Promise<void> {
    this.#survey = hostSurvey(succeed(await this.#commands.host('ip', SURVEY_ARGS), "cannot read the host's addresses"))
    const { self } = this.#state
    if (self && deviceWith(this.#survey.addresses, self.address) !== undefined) this.#seenAddress = self.address
    // Once the host has had the node's address, it stays the tunnels' source address even if it disappears. It may belong to a VPN that is
    // down, and tunnel packets must not take another route then.
    const hasAddress = !self || self.address === this.#seenAddress
    if (hasAddress === this.#desired.surroundings.hasAddress) return
    this.#log.info({ address: self?.address, hasAddress }, "the tunnels' source address changes")
    await inSlices(this.#desired.hasAddressSteps(hasAddress), this.#clock)
    this.#suspicious = true
  }

  #logRepairs(drift: readonly Drift[]): void {
    if (drift.length === 0) return
    this.#auditsSinceChange = 0
    this.#repairs += drift.length
    const what = drift.slice(0, 10).map((one) => `${one.kind}: ${one.what}`)
    const fields = { what, count: drift.length, repairs: this.#repairs }
    this.#log.warn(fields, 'repaired differences between the kernel and the desired data plane')
  }

  /** Returns the changes that other programs made to the rules. */
  async #damage(): Promise<readonly string[]> {
    const damage = [...(await this.#rules.damage())]
    const { foreignRules, blind } = this.#watcher
    if (foreignRules) damage.push('rules of the data plane: changed by another program')
    if (blind) {
      await this.#watcher.regain()
      damage.push('rules of the data plane: not watched for a while')
    }
    if (damage.length > 0) await this.#watcher.forgetForeign()
    return damage
  }
}

/** @param listing output of `ip -br link show` */
function namesOfLinks(listing: string): readonly string[] {
  return listing.match(/^[^\s@]+/gm) ?? []
}

async function runAll({ parts }: Repair): Promise<void> {
  for (const part of parts) await part()
}
