// Watches the kernel's events with `ip monitor` and `nft monitor`, to notice at once when another program
// changes the data plane. Periodic audits find changes that cause no event.

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { backoffMs } from '../../lib/async/backoff.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep, type Timer } from '../../lib/time/clock.ts'
import { SERIAL_SET } from '../rules/host-table.ts'
import type { EntryMap } from './entry.ts'
import { MAIN_TABLE } from './entry.ts'

/** Whether a line of `ip monitor link address route neigh rule` reports the loss of a desired entry. */
export function reportsLoss(line: string, desired: EntryMap, dataPlaneLink: string): boolean {
  const link = /^(Deleted )?\d+: ([^:@ ]+)[:@\s]/.exec(line)
  if (link) {
    const [, deleted, device = ''] = link
    const address = /^Deleted \d+: \S+\s+inet6? (\S+)/.exec(line)?.[1]
    if (address) return desired.has(`address ${device} ${address}`)
    // `Deleted` with `noop` reports a removed link; `Deleted` without `noop` only says that the link went down
    if (deleted) return line.includes('noop') && (desired.has(`link ${device}`) || device === dataPlaneLink)
    const flags = /<([^>]*)>/.exec(line)?.[1]?.split(',') ?? []
    if (device === dataPlaneLink && flags.includes('NO-CARRIER')) return true
    const wasUp = line.includes(' qdisc ') && !line.includes(' noop ')
    return desired.has(`device ${device}`) && flags.length > 0 && !flags.includes('UP') && wasUp
  }
  if (!line.startsWith('Deleted ')) return false
  const rule = /^Deleted (\d+):\t/.exec(line)
  if (rule) return desired.has(`rule 4 ${rule[1]}`) || desired.has(`rule 6 ${rule[1]}`)
  const neighbour = /^Deleted (?:(\S+) )?dev (\S+) (?:lladdr (\S+) )?/.exec(line)
  if (neighbour && !line.includes('table local') && !line.includes(' proto kernel')) {
    const [, address = '', device = '', mac = ''] = neighbour
    if (desired.has(`neighbour ${device} ${address}`) || desired.has(`tunnel-fdb ${device} ${mac}`)) return true
    const port = desired.get(`device ${device}`)
    if (mac !== '' && port?.kind === 'device' && desired.has(`bridge-fdb ${port.master} ${mac}`)) return true
  }
  const route = /^Deleted (?:unreachable )?(\S+) (?:via|dev) /.exec(line)
  if (!route) return false
  const table = /\btable (\d+)/.exec(line)?.[1] ?? String(MAIN_TABLE)
  return desired.has(`route 4 ${table} ${route[1]}`) || desired.has(`route 6 ${table} ${route[1]}`)
}

/**
 * Whether a line of `nft monitor` in the host's namespace reports a deletion in the table `hostTable`, or a new rule there: a saved ruleset
 * without `flush` only adds. The serial does not count, since each change replaces it.
 */
export function reportsHostLoss(line: string, hostTable: string): boolean {
  const [, table, name] = HOST_LOSS.exec(line) ?? []
  return table === hostTable && name !== SERIAL_SET
}

/**
 * Whether a line of `nft monitor` in the host's namespace reports that another firewall changed its forwarding
 * rules or its zones. Such a change may have removed the rules that `HostLink.openFirewalls` added, or those of the engine.
 */
export function reportsFirewallChange(line: string): boolean {
  return FIREWALL_CHANGE.test(line)
}

const FIREWALL_CHANGE =
  /^(?:(?:add|insert|delete) rule ip6? filter (?:FORWARD|DOCKER-USER)|delete rule ip nat (?:PRE|POST)ROUTING|delete table ip6? (?:filter|nat|docker-bridges)|add table inet firewalld|delete rule inet firewalld filter_INPUT_(?:ZONES|POLICIES))(?: |$)/
const HOST_LOSS = /^(?:delete (?:table|chain|rule|set|element|counter)|add rule) inet (\S+)(?: (\S+))?/

/** @param failures how often in a row the monitor ended soon after its start */
export function restartDelayMs(failures: number): number {
  return backoffMs(RESTART_MS, Math.max(0, failures - 1))
}

export interface WatcherOptions {
  readonly namespacePath: string
  /** Path of the host's network namespace; empty: this process's own. */
  readonly hostNamespacePath: string
  /** Name of the data plane's table (family `inet`) in the host's namespace. */
  readonly hostTable: string
  readonly desired: () => EntryMap
  readonly dataPlaneLink: string
  /**
   * Number of ruleset generations that this process created in the data plane's namespace, including one that
   * is being loaded. The kernel counts a new generation for each change of the rules.
   */
  readonly ownGenerations: () => number
  /** Creates a new generation of the ruleset without changing a rule. */
  readonly touchRules: () => Promise<void>
  /** Called once after a burst of events if a desired entry was lost or another program changed the rules. */
  readonly lost: () => void
  /** Called once after a burst of deletions in `hostTable`. Deletions by this process count as well. */
  readonly hostLost: () => void
  /** Called once after a burst of changes to the host's other firewalls. Changes by this process count as well. */
  readonly firewallChanged: () => void
  readonly clock: Clock
  readonly log: Log
}

type Watched = 'links' | 'rules' | 'host'
const WATCHED = 3

/** `nft monitor` prints this if it missed events because they came too fast. */
const EVENTS_LOST = '# ERROR: We lost some netlink events'
const SETTLE_MS = 30
/**
 * After the first change of another firewall, `firewallChanged` is called with this delay, since the firewall needs
 * some time to reload all its rules.
 */
const FIREWALL_SETTLE_MS = 1000
const RESTART_MS = { first: 2000, max: 300_000 }
/** A monitor process that ends within this time after its start counts as failed. */
const LIFE_MIN_MS = 10_000
const REASON_LENGTH = 500
const READY_TRIES = 10
const READY_POLLS = 10
const READY_POLL_MS = 10
const QUIET_MS = 150
const QUIET_MAX_MS = 3000

export class Watcher {
  readonly #options: WatcherOptions
  readonly #children = new Map<Watched, ChildProcess>()
  readonly #restarts = new Map<Watched, Timer>()
  /** How often in a row each monitor has failed. */
  readonly #failures = new Map<Watched, number>()
  /** Timers that run until a burst of events is over, by the callback that is called then. */
  readonly #settling = new Map<() => void, Timer>()
  /** Number of ruleset generations that `nft monitor` has reported. Each change of the rules creates a generation. */
  #seen = 0
  /**
   * `#seen` minus this process's own generations, when both were last compared. If the difference is larger now,
   * another program has changed the rules.
   */
  #offset = 0
  #lastEventMs = 0
  #hostEvents = 0
  #calibrated = false
  #started = false
  #closed = false

  constructor(options: WatcherOptions) {
    this.#options = options
  }

  /** Starts the monitors in the namespace that is now at `namespacePath`. The rules must not be changed until this resolves. */
  async start(): Promise<void> {
    const { namespacePath, hostNamespacePath } = this.#options
    this.#stopChildren()
    this.#watch('links', namespacePath, ['ip', 'monitor', 'link', 'address', 'route', 'neigh', 'rule'], (line) => {
      const { desired, dataPlaneLink } = this.#options
      if (reportsLoss(line, desired(), dataPlaneLink)) this.#noteLoss()
    })
    this.#watch('rules', namespacePath, ['nft', 'monitor'], (line) => {
      // after lost events, the number of generations is unknown
      if (line.startsWith(EVENTS_LOST)) this.#calibrated = false
      else if (line.startsWith('# new generation ')) this.#seen++
      else return
      this.#lastEventMs = this.#options.clock.nowMs()
      if (this.blind || this.foreignRules) this.#noteLoss()
    })
    // This monitor reports all events. A filter for deletions (`nft monitor destroy`) is a syntax error since nft 1.0.7.
    this.#watch('host', hostNamespacePath, ['nft', 'monitor'], (line) => {
      const { hostTable, hostLost, firewallChanged } = this.#options
      this.#hostEvents++
      if (reportsHostLoss(line, hostTable)) this.#callLater(hostLost)
      else if (reportsFirewallChange(line)) this.#callLater(firewallChanged, FIREWALL_SETTLE_MS)
    })
    await this.#calibrate()
  }

  /** A counter that rises with each change of the host's nftables. */
  get hostEvents(): number {
    return this.#hostEvents
  }

  /** Whether all monitors work, so that no change to links, routes or rules goes unnoticed. */
  get isComplete(): boolean {
    return this.#calibrated && this.#children.size === WATCHED
  }

  /** Whether events were missed, so that other programs may have changed the rules unnoticed. */
  get blind(): boolean {
    return this.#started && !this.#calibrated && this.#children.has('rules')
  }

  /** Starts counting generations again, which ends `blind`. The rules must not be changed until this resolves. */
  regain(): Promise<void> {
    return this.#calibrate()
  }

  /** Whether another program has changed the data plane's rules since `start` or `forgetForeign`. */
  get foreignRules(): boolean {
    return this.#calibrated && this.#seen - this.#offset > this.#options.ownGenerations()
  }

  /** Ignores all changes by other programs so far. The rules must not be changed until this resolves. */
  async forgetForeign(): Promise<void> {
    await this.#quiet()
    this.#offset = this.#seen - this.#options.ownGenerations()
  }

  /** Waits until no more events arrive, since they can be late on a busy machine. */
  async #quiet(): Promise<void> {
    const { clock } = this.#options
    const startMs = clock.nowMs()
    this.#lastEventMs = startMs
    while (clock.nowMs() - this.#lastEventMs < QUIET_MS && clock.nowMs() - startMs < QUIET_MAX_MS) {
      await sleep(clock, QUIET_MS / 5)
    }
  }

  close(): void {
    this.#closed = true
    for (const timer of this.#settling.values()) timer.cancel()
    this.#stopChildren()
  }

  /**
   * Changes the ruleset until an event arrives, since `nft monitor` does not say when it is ready. From then
   * on, generations are counted.
   */
  async #calibrate(): Promise<void> {
    const { clock, touchRules, log } = this.#options
    this.#calibrated = false
    this.#seen = 0
    let touches = 0
    while (touches < READY_TRIES && this.#seen === 0) {
      await touchRules()
      touches++
      for (let polls = 0; polls < READY_POLLS && this.#seen === 0; polls++) await sleep(clock, READY_POLL_MS)
    }
    if (this.#seen === 0)
      log.warn({}, 'cannot watch nftables rules: changes by other programs are found by audits only')
    // events of the earlier attempts may still arrive
    if (touches > 1) await this.#quiet()
    this.#offset = this.#seen - this.#options.ownGenerations()
    this.#calibrated = this.#seen > 0
    this.#started = this.#calibrated
  }

  #noteLoss(): void {
    this.#callLater(this.#options.lost)
  }

  #callLater(callback: () => void, afterMs: number = SETTLE_MS): void {
    if (this.#settling.has(callback)) return
    const timer = this.#options.clock.setTimer(afterMs, () => {
      this.#settling.delete(callback)
      if (!this.#closed) callback()
    })
    this.#settling.set(callback, timer)
  }

  /** @param namespacePath empty: this process's own */
  #watch(what: Watched, namespacePath: string, command: readonly string[], line: (text: string) => void): void {
    const { clock, log } = this.#options
    const within = namespacePath === '' ? [] : ['nsenter', `--net=${namespacePath}`]
    const startedMs = clock.nowMs()
    // `pdeathsig`: the monitor also ends if this process is killed
    const child = spawn('setpriv', ['--pdeathsig', 'TERM', ...within, ...command], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    let reason = ''
    this.#children.set(what, child)
    createInterface({ input: child.stdout }).on('line', line)
    child.stderr.on('data', (chunk: Buffer) => {
      reason = `${reason}${chunk}`.slice(0, REASON_LENGTH)
    })
    child.on('error', (error) => {
      reason = error.message
    })
    child.on('close', (status, signal) => {
      if (this.#closed || this.#children.get(what) !== child) return
      this.#children.delete(what)
      this.#calibrated = this.#calibrated && what !== 'rules'
      const failures = clock.nowMs() - startedMs < LIFE_MIN_MS ? (this.#failures.get(what) ?? 0) + 1 : 0
      this.#failures.set(what, failures)
      if (failures === 1) {
        log.warn(
          { command: command.join(' '), reason: reason.trim() || `ended with ${signal ?? `status ${status}`}` },
          'cannot watch the kernel: until this works again, changes by other programs are found by audits only',
        )
      }
      const restart = clock.setTimer(restartDelayMs(failures), () => {
        this.#watch(what, namespacePath, command, line)
        // Have the kernel checked for damage, since events were missed while the monitor was down.
        this.#noteLoss()
      })
      this.#restarts.set(what, restart)
    })
  }

  #stopChildren(): void {
    for (const timer of this.#restarts.values()) timer.cancel()
    this.#restarts.clear()
    const children = [...this.#children.values()]
    this.#children.clear()
    for (const child of children) child.kill('SIGTERM')
  }
}
