// The machines, network and time of one simulated run, and its first failure. Everything else in a run acts on this or watches it.

import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Manager } from '../../../src/manager/manager.ts'
import type { StoreEvent, StoreView } from '../../../src/manager/store/types.ts'
import { SimulatedRepository } from '../machine/simulated-repository.ts'
import { ClusterViolation, stackOf } from '../world/cluster-violation.ts'
import { SimulatedNetwork } from '../world/network.ts'
import { DriftingClock, VirtualClock } from '../world/virtual-clock.ts'
import { ClusterCheckers } from './cluster-checkers.ts'
import { describeEvent } from './cluster-events.ts'
import { Transcript, transcriptLog } from './cluster-log.ts'
import { SimMachine } from './cluster-machine.ts'
import { overviewWatch } from './cluster-overview.ts'
import type { ClusterProfile } from './cluster-profile.ts'
import type { Registry } from './cluster-programs.ts'
import { SessionWatch } from './cluster-sessions.ts'

/** How often a run has reached each rare branch. */
export type Marks = Readonly<Record<string, number>>

/** Gets each committed change once, with the state after its entry. It throws to fail the run. */
export type Observer = (event: StoreEvent, view: StoreView) => void

const STEP_MS = 250
const SETTLE_LIMIT_MS = 120_000

export class SimulatedCluster {
  readonly clock = new VirtualClock()
  readonly checkers = new ClusterCheckers()
  readonly registry: Registry = { pushed: new Set(), isDown: false }
  readonly repository = new SimulatedRepository()
  readonly observers = new Set<Observer>()
  readonly marks: Record<string, number> = {}
  readonly profile: ClusterProfile
  readonly network: SimulatedNetwork
  readonly transcript: Transcript
  readonly machines: readonly SimMachine[]
  readonly clones: SimMachine[] = []
  /** how often the cluster has continued from an earlier state: a backup, or one manager's */
  rewinds = 0
  failure: Error | undefined
  onStopSignal: (taskId: string) => void = () => {}
  /** members of clusters that were given up; their state does not count */
  readonly #oldRaftIds = new Set<string>()
  readonly #random: SeededRandom
  readonly #sessions = new SessionWatch(this)

  constructor(profile: ClusterProfile, random: SeededRandom, onTrace?: (line: string) => void) {
    this.profile = profile
    this.#random = random
    this.network = new SimulatedNetwork({ clock: this.clock, random: random.fork() })
    this.transcript = new Transcript(() => this.clock.nowMs(), onTrace)
    const { managers, workers } = profile
    this.machines = Array.from({ length: managers + workers }, (_, at) =>
      this.#machine(`${at < managers ? 'm' : 'w'}${at + 1}`, random),
    )
  }

  leader(): SimMachine | undefined {
    return this.machines.find((machine) => machine.manager?.isLeader && !machine.isStalled)
  }

  machineOf(nodeId: string): SimMachine | undefined {
    return this.machines.find(({ files }) => files?.nodeId === nodeId)
  }

  /** A further machine with the other one's files, whose swarmd does not run yet. Its manager must never start. */
  cloneOf(original: SimMachine): SimMachine {
    const clone = this.#machine(`${original.host}-clone`, this.#random, true)
    clone.copyFrom(original)
    this.clones.push(clone)
    return clone
  }

  trace(who: string, what: string): void {
    this.transcript.write(who, what)
  }

  mark(branch: string): void {
    this.marks[branch] = (this.marks[branch] ?? 0) + 1
  }

  fail(error: unknown): void {
    if (this.failure) return
    this.failure = error instanceof Error ? error : new Error(String(error))
    this.trace('', `FAILED ${this.failure.message}`)
  }

  /** Runs a check that production code has called, where an exception would be taken for the product's. */
  guard(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.fail(error)
    }
  }

  /** Call this before a new cluster begins from an earlier state. */
  rewind(oldRaftIds: Iterable<string>): void {
    for (const raftId of oldRaftIds) this.#oldRaftIds.add(raftId)
    this.rewinds++
    this.checkers.beginAnew()
  }

  /** @throws the run's failure, as do `until` and `settled` */
  async advance(durationMs: number): Promise<void> {
    const endMs = this.clock.nowMs() + durationMs
    while (this.clock.nowMs() < endMs && !this.failure)
      await this.clock.advance(Math.min(STEP_MS, endMs - this.clock.nowMs()))
    if (this.failure) throw this.failure
  }

  async until(condition: () => boolean, limitMs: number, what: string): Promise<void> {
    const endMs = this.clock.nowMs() + limitMs
    while (!condition()) {
      if (this.clock.nowMs() >= endMs) throw new ClusterViolation('convergence', `${what} within ${limitMs} ms`)
      await this.advance(50)
    }
  }

  /** Waiting with `await` alone would block, because virtual time advances only here. */
  async settled<T>(work: Promise<T>, what: string): Promise<T> {
    let isOver = false
    const over = (): void => {
      isOver = true
    }
    work.then(over, over)
    await this.until(() => isOver, SETTLE_LIMIT_MS, what)
    return work
  }

  #machine(host: string, random: SeededRandom, isClone = false): SimMachine {
    const { clockOffsetMs, clockDrift, snapshotInterval, keepEntries, startsOld } = this.profile
    const rate = clockDrift ** (2 * random.float() - 1)
    const unseen = (detail: string): void => this.fail(new ClusterViolation('nothing fails unseen', detail))
    const machine = new SimMachine({
      host,
      isClone,
      isPublic: this.profile.publicAddresses !== undefined,
      clock: new DriftingClock(this.clock, { rate, offsetMs: random.float() * clockOffsetMs }),
      random: random.fork(),
      network: this.network,
      sessions: this.#sessions,
      registry: this.registry,
      repository: this.repository,
      raftConfig: { snapshotInterval, keepEntries },
      log: (isAlive) => transcriptLog(this.transcript, host, isAlive, unseen),
      onManager: ({ files }, manager) => {
        if (isClone) this.fail(new ClusterViolation('a clone is no member of the consensus', host))
        else this.#follow(host, files?.raftId ?? '', manager)
      },
      onStopSignal: (_machine, taskId) => this.guard(() => this.onStopSignal(taskId)),
      mark: (branch) => this.mark(branch),
      fail: (violation) => this.fail(violation),
      onFailure: (_machine, error) => unseen(`swarmd on ${host} ended: ${stackOf(error)}`),
    })
    if (startsOld) machine.featureLevel = OLDEST_LEVEL
    // Every node has to know the one with the lowest MTU.
    if (host === 'w4') machine.dataPlane.say({ mtu: 1400 })
    return machine
  }

  #follow(host: string, raftId: string, { store }: Manager): void {
    const publish = (events: readonly StoreEvent[]): void => {
      for (const event of events) {
        this.trace('', describeEvent(event))
        for (const observe of this.observers) observe(event, store)
      }
    }
    const watchOverview = overviewWatch(store)
    store.subscribe((events) => {
      if (this.#oldRaftIds.has(raftId)) return
      this.guard(() => this.checkers.observe(host, store, events, () => publish(events)))
      this.guard(() => watchOverview(events))
    })
  }
}
