// Simulates a machine's data plane on virtual time, for the simulator and for tests. The data plane outlives the worker, needs time for
// changes, and can be unreachable.

import { isDeepStrictEqual } from 'node:util'
import { sendsEncrypted } from '../../../src/api/networks/cluster-encryption.ts'
import type { DataPlaneKey, DataPlaneReport } from '../../../src/api/networks/data-plane.ts'
import type { ProbeAnswer } from '../../../src/api/networks/network-check.ts'
import { completeRanges, DEFAULT_NODE_RANGES } from '../../../src/api/networks/node-ranges.ts'
import { untilAborted } from '../../../src/lib/async/scope.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { silentLog } from '../../../src/lib/log.ts'
import { type Clock, sleep } from '../../../src/lib/time/clock.ts'
import type { DataPlane, DataPlaneFacts, DrainOptions } from '../../../src/overlay/control/client.ts'
import {
  type DesiredChange,
  type DesiredState,
  DesiredStore,
  settledStage,
} from '../../../src/overlay/records/desired-state.ts'
import { HoldLimit } from '../../../src/overlay/records/hold-limit.ts'
import { SpareWatch } from '../../../src/overlay/report/spare-watch.ts'

const APPLY_MS = 5
const POLL_MS = 50

export const QUIET_REPORT: DataPlaneReport = {
  port: 4789,
  mtu: 1500,
  encryptionKeys: [],
  encryptionProblem: '',
  routes: [],
  nodeSubnet: DEFAULT_NODE_RANGES.subnet,
  ipv6Prefix: DEFAULT_NODE_RANGES.ipv6Prefix,
  takesSparsePeers: true,
  problems: [],
}

export class SimulatedDataPlane implements DataPlane {
  readonly #clock: Clock
  readonly #kernel = new DesiredStore()
  readonly #holds: HoldLimit
  readonly #spares: SpareWatch
  readonly #listeners = new Set<(report: DataPlaneReport) => void>()
  #report = QUIET_REPORT
  #queue: Promise<void> = Promise.resolve()
  #up = true
  #dropsLargePackets = false
  /** called when the node, which has encrypted, begins to send in clear */
  onClear: () => void = () => {}
  /** all applied changes */
  readonly changes: DesiredChange[] = []
  /** how long a task's connections remain active after its withdrawal; by default, a task has no connections */
  busyMs: (taskId: string) => number = () => 0
  /** whether the clients that keep a task busy read nothing */
  isPaused: (taskId: string) => boolean = () => false
  /** ids of the tasks that clients have reached through a published port or a route */
  readonly visited = new Set<string>()

  constructor(options: { readonly clock: Clock }) {
    this.#clock = options.clock
    this.#holds = new HoldLimit({ store: () => this.#kernel, onEnd: () => {}, clock: options.clock })
    this.#spares = new SpareWatch({
      state: () => this.state,
      hasClients: async (taskId) => this.visited.has(taskId),
      onChange: () => this.say({ spares: this.#spares.report }),
      clock: options.clock,
      log: silentLog,
    })
  }

  /** The state in the simulated kernel. This is a live view, which later calls change. */
  get state(): DesiredState {
    return this.#kernel.state
  }

  /** Called when these records have changed in `state`. */
  protected follow(_keys: readonly DataPlaneKey[]): void {}

  goDown(): void {
    this.#up = false
  }

  goUp(): void {
    this.#up = true
  }

  /** Changes some fields of the node's report, and tells all listeners. */
  say(report: Partial<DataPlaneReport>): void {
    this.#report = { ...this.#report, ...report }
    for (const listener of this.#listeners) listener(this.#report)
  }

  apply(change: DesiredChange): Promise<void> {
    const before = this.#queue
    const mine = (async (): Promise<void> => {
      await before
      while (!this.#up) await sleep(this.#clock, POLL_MS)
      await sleep(this.#clock, APPLY_MS)
      if (!change.complete && change.revision <= this.#kernel.state.revision)
        throw new CodedError('DATA_PLANE_ORDER', `revision ${change.revision} is not higher than the last one`)
      const keys = this.#kernel.apply(change)
      this.#holds.follow(keys)
      this.changes.push(change)
      this.#spares.follow(keys)
      this.follow(keys)
      const { subnet, ipv6Prefix } = completeRanges(change.self?.ranges)
      if (subnet !== this.#report.nodeSubnet || ipv6Prefix !== this.#report.ipv6Prefix)
        this.say({ nodeSubnet: subnet, ipv6Prefix })
      this.#reportStage()
    })()
    this.#queue = mine.catch(() => {})
    return mine
  }

  async records(): Promise<DesiredChange> {
    await sleep(this.#clock, APPLY_MS)
    if (!this.#up) throw new CodedError('DATA_PLANE_DOWN', 'swarmd-net does not answer', { retryable: true })
    return this.#kernel.whole()
  }

  /** Handshakes and trials end at once. */
  #reportStage(): void {
    const stage = settledStage(this.state)
    if (!stage) return
    const others = [...this.state.peers.keys()].filter((id) => id !== this.state.self?.nodeId)
    const trial = { silent: [], narrow: this.#dropsLargePackets ? others : [] }
    const encryption = stage === 'off' ? undefined : { stage, unreached: [], trial }
    const { encryption: before, ...report } = this.#report
    if (isDeepStrictEqual(encryption, before)) return
    if (sendsEncrypted(before?.stage) && !sendsEncrypted(stage) && this.state.self) this.onClear()
    this.#report = report
    this.say(encryption ? { encryption, encryptionKeys: ['1:51833:key'] } : {})
  }

  /** Whether the host's firewall lets only WireGuard's small packets through. */
  dropLargePackets(drops: boolean): void {
    this.#dropsLargePackets = drops
    this.#reportStage()
  }

  async facts(): Promise<DataPlaneFacts> {
    return {
      driver: 'swarmctl',
      dnsAddress: '169.254.77.53',
      egressSubnet: '100.96.0.0/16',
      egressGateway: '100.96.0.1',
    }
  }

  async report(): Promise<DataPlaneReport> {
    return this.#report
  }

  async watch(listener: (report: DataPlaneReport) => void, signal: AbortSignal): Promise<void> {
    listener(this.#report)
    this.#listeners.add(listener)
    await untilAborted(signal)
    this.#listeners.delete(listener)
  }

  async probe(): Promise<ProbeAnswer> {
    return { results: [] }
  }

  async received(): Promise<void> {}

  async rotateKeys(): Promise<void> {}

  async drained({ taskId, quietMs, maxMs, pauseMaxMs = Infinity }: DrainOptions, signal: AbortSignal): Promise<void> {
    const busyMs = Math.min(this.busyMs(taskId), this.isPaused(taskId) ? pauseMaxMs : Infinity)
    if (busyMs > 0) await sleep(this.#clock, Math.min(busyMs + quietMs, maxMs), signal)
  }
}
