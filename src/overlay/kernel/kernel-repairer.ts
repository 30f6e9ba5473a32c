// Finds and repairs damage to a node's data plane in the kernel: at once when the Watcher sees some, and otherwise in audits. A full repair
// also sets the data plane up, since an empty kernel is only the worst damage.

import type { DataPlaneProblem } from '../../api/networks/data-plane.ts'
import type { Mutex } from '../../lib/async/mutex.ts'
import { inSlices } from '../../lib/async/slices.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DataPlaneConfig } from '../records/data-plane-config.ts'
import type { DesiredState } from '../records/desired-state.ts'
import { isAuditDue } from './audit-due.ts'
import { type Commands, onHost, succeed } from './commands.ts'
import type { DesiredKernel } from './desired-kernel.ts'
import { EngineRules } from './engine-rules.ts'
import type { Drift, EntryKeeper } from './entry-keeper.ts'
import { hostFingerprint } from './host-fingerprint.ts'
import { deviceWith, type HostInterfaces, hostInterfaces, INTERFACE_LIST_ARGS } from './host-interfaces.ts'
import type { HostLink } from './host-link.ts'
import type { DataPlaneNamespace } from './namespace.ts'
import type { RuleKeeper } from './rule-keeper.ts'
import { KernelSettings } from './settings.ts'
import type { TrackingKeeper } from './tracking-keeper.ts'
import { Watcher } from './watcher.ts'

export interface KernelRepairerOptions {
  readonly config: DataPlaneConfig
  /** Path of the host's network namespace; empty: this process's own. */
  readonly hostNamespace: string
  readonly commands: Commands
  /** Changes take it too. A repair that ran during a change would take the half-applied change for damage. */
  readonly mutex: Mutex
  readonly state: () => DesiredState
  readonly desired: Pick<DesiredKernel, 'entries' | 'surroundings' | 'hasAddressSteps'>
  readonly namespace: Pick<DataPlaneNamespace, 'ensure'>
  readonly hostLink: HostLink
  readonly rules: Pick<RuleKeeper, 'generations' | 'touch' | 'forgetDrained' | 'damage' | 'load' | 'followHostLinks'>
  readonly entries: Pick<EntryKeeper, 'hasRefused' | 'repair'>
  readonly tracking: Pick<TrackingKeeper, 'look'>
  /** Called after a repair that was not part of an audit. */
  readonly onDrift: (drift: readonly Drift[]) => void
  readonly clock: Clock
  readonly log: Log
}

interface Repair {
  readonly parts: readonly (() => Promise<void>)[]
  /** The last function in `parts`, which repairs the host's settings and firewalls. */
  readonly host: () => Promise<void>
  /** Returns the differences that were found. Must be called after the parts have run. */
  readonly found: () => readonly Drift[]
}

/**
 * Shortest time between two audits that compare all entries, if nothing suggests damage. Audits in between check only
 * rules, settings and the link to the host.
 */
const THOROUGH_EVERY_MS = 30_000

export class KernelRepairer {
  readonly #options: KernelRepairerOptions
  readonly #log: Log
  readonly #clock: Clock
  readonly #hostLink: HostLink
  readonly #desired: KernelRepairerOptions['desired']
  readonly #rules: KernelRepairerOptions['rules']
  readonly #entries: KernelRepairerOptions['entries']
  readonly #engineRules: EngineRules
  readonly #settings: KernelSettings
  readonly #watcher: Watcher
  #thoroughAtMs = 0
  #auditedAtMs = Number.NEGATIVE_INFINITY
  /** The result of `hostFingerprint` before the last audit, to detect later changes of the host's network. */
  #hostFingerprint: string | undefined
  #interfaces = hostInterfaces('')
  /** The node's address, set once it has been seen on a link of the host. */
  #seenAddress = ''
  /** Whether the next repair must compare all entries, even if the last comparison was less than THOROUGH_EVERY_MS ago. */
  #suspicious = true
  #watching = false
  #repairs = 0
  /** audits since the last change or repair */
  #auditsSinceChange = 0
  #closed = false

  constructor(options: KernelRepairerOptions) {
    const { config, hostNamespace, commands, clock, log } = options
    this.#options = options
    this.#log = log
    this.#clock = clock
    this.#hostLink = options.hostLink
    this.#desired = options.desired
    this.#rules = options.rules
    this.#entries = options.entries
    this.#engineRules = new EngineRules(onHost(commands), clock)
    this.#settings = new KernelSettings(commands, config, log)
    this.#watcher = new Watcher({
      namespacePath: commands.dataPlanePath,
      hostNamespacePath: hostNamespace,
      hostTable: config.hostTable,
      desired: () => this.#desired.entries,
      dataPlaneLink: config.dataPlaneLink,
      ownGenerations: () => this.#rules.generations,
      touchRules: () => this.#rules.touch(),
      lost: () => void this.afterLoss(),
      hostLost: () => void this.#checkAgain(() => true),
      firewallChanged: () =>
        void this.#checkAgain(
          () => true,
          async (repair) => {
            await this.#readInterfaces()
            await repair.host()
          },
        ),
      clock,
      log,
    })
  }

  /** The host's links and addresses as the last repair has read them. */
  get interfaces(): HostInterfaces {
    return this.#interfaces
  }

  get hostRuleChanges(): number {
    return this.#watcher.hostEvents
  }

  get repairs(): number {
    return this.#repairs
  }

  /** Damage that this class does not repair: lost rules of the engine. */
  get problems(): readonly DataPlaneProblem[] {
    return this.#engineRules.problems
  }

  /** Call this after the first `repairAll`, which creates the namespace to watch. */
  async watch(): Promise<void> {
    await this.#watcher.start()
    this.#watching = true
  }

  stopWatching(): void {
    this.#watcher.close()
  }

  /** Stops watching. Repairs that still wait for the mutex do nothing. */
  close(): void {
    this.#closed = true
    this.#watcher.close()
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
    await this.#options.mutex.run(() => this.#rules.forgetDrained(this.#options.state()))
    const repair = this.#repairParts(false)
    // each part takes the mutex separately, so that changes and starting containers can run between the parts
    for (const part of repair.parts) await this.#options.mutex.run(async () => (this.#closed ? undefined : part()))
    // Usually an unanswered probe starts this check. A cluster without an ingress network has no probes, so audits start it too.
    void this.#options.tracking.look()
    this.#auditedAtMs = this.#clock.nowMs()
    this.#hostFingerprint = fingerprint
    return repair.found()
  }

  /** Call this when the data plane changes or a task drains: audits are more frequent for a while after that (see audit-due.ts). */
  noteChange(): void {
    this.#auditsSinceChange = 0
  }

  #readHostFingerprint(): string | undefined {
    return this.#options.hostNamespace === '' ? hostFingerprint(this.#settings.hostNames) : undefined
  }

  /** Call this when entries may be missing in the kernel. Repairs them as soon as the mutex is free, and never rejects. */
  afterLoss(): Promise<void> {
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
      await this.#options.mutex.run(async () => {
        if (this.#closed || !due()) return
        const repair = this.#repairParts(false)
        await run(repair)
        const drift = repair.found()
        if (drift.length > 0) this.#options.onDrift(drift)
      })
    } catch (error) {
      this.#log.warn(
        { code: errorCode(error), reason: errorMessage(error) },
        'could not repair the data plane in the kernel',
      )
    }
  }

  /** Loads all rules again and compares all entries. The caller must have the mutex. */
  async repairAll(): Promise<readonly Drift[]> {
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
      renamed = await this.#options.namespace.ensure()
      if (renamed) notes.push(`namespace ${this.#options.config.namespace}`)
      const looked = this.#readInterfaces().then(() => this.#settings.look(this.#interfaces))
      const [damage] = await Promise.all([load ? [] : this.#damage(), looked])
      notes.push(...(await this.#settings.dataPlane()), ...damage)
      if (load) await this.#hostLink.renew()
      // the rules are loaded before the links exist, so that no packet passes unfiltered
      if (load || damage.length > 0) await this.#rules.load(this.#options.state())
      const link = await this.#hostLink.ensure(this.#settings.hostIpv6)
      if (link.length > 0) await this.#settings.look(this.#interfaces)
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
        this.#hostLink.openFirewalls(this.#interfaces, this.#settings.hostUnforwarded),
        this.#engineRules.look(this.#interfaces),
      ])
      notes.push(...(await this.#settings.host(this.#hostLink.ownsIpv6Forwarding)), ...opened)
      await this.#rules.followHostLinks(this.#options.state(), this.#hostLink.engineBridges, this.#interfaces)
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
  async #readInterfaces(): Promise<void> {
    this.#interfaces = hostInterfaces(
      succeed(await this.#options.commands.host('ip', INTERFACE_LIST_ARGS), "cannot read the host's addresses"),
    )
    const { self } = this.#options.state()
    if (self && deviceWith(this.#interfaces.addresses, self.address) !== undefined) this.#seenAddress = self.address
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

async function runAll({ parts }: Repair): Promise<void> {
  for (const part of parts) await part()
}
