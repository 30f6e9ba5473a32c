// Tries the way that overlay packets will take through WireGuard. A handshake proves too little: a firewall may drop larger packets, or the
// VXLAN's port inside the tunnel. So a small and a full-sized packet go to each peer over a VXLAN of their own, and return the same way.

import type { EncryptionStage, TrialReport } from '../../api/networks/cluster-encryption.ts'
import { MAX_REPORTED, type Peer } from '../../api/networks/data-plane.ts'
import { TIMES } from '../../api/times.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { trialMtu, underlayMtu } from '../kernel/mtu.ts'
import { type DesiredState, encryptionStage } from '../records/desired-state.ts'
import { encodeTrial, parseTrial } from './path-messages.ts'
import { SMALL_BYTES } from './path-verdict.ts'

export interface TunnelTrialOptions {
  readonly state: () => DesiredState
  readonly send: (nodeNumber: number, datagram: Buffer) => void
  /** Called when `report` may have changed. */
  readonly onChange: () => void
  /** Called after a step in which some peer has not answered at all. */
  readonly onUnanswered: () => void
  readonly clock: Clock
}

const PEERS_PER_STEP = 32
/** An answer counts for this many tries. The cluster may wait for days, and a firewall may change meanwhile. */
const TRIES = 6

export class TunnelTrial {
  readonly #options: TunnelTrialOptions
  /** By node number: the largest packet that has returned in each of the last tries. */
  readonly #returned = new Map<number, number[]>()
  #stage: EncryptionStage = 'off'
  /** Once the cluster sends through WireGuard, one peer's answer shows that this node can take part. The probes watch the rest. */
  #hasPassed = false
  #isStopped = false
  #mtu = 0
  #turn = 0
  #timer: Timer | undefined

  constructor(options: TunnelTrialOptions) {
    this.#options = options
  }

  get report(): TrialReport {
    const peers = this.#isOver ? [] : this.#peers()
    const idsOf = (matches: (bytes: number) => boolean): readonly string[] =>
      peers.flatMap((peer) => (matches(this.#largest(peer)) ? [peer.nodeId] : [])).slice(0, MAX_REPORTED)
    return { silent: idsOf((bytes) => bytes === 0), narrow: idsOf((bytes) => bytes > 0 && bytes < this.#mtu) }
  }

  /** Call this when the kernel has new records of peers, with the stage that it has. */
  follow(stage: EncryptionStage): void {
    this.#stage = stage
    if (stage === 'off') {
      this.#returned.clear()
      this.#hasPassed = false
    }
    if (!this.#timer) this.#step()
  }

  /** For good. The report stays as it is. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  receive(datagram: Buffer): void {
    const trial = this.#isOn ? parseTrial(datagram) : undefined
    if (!trial) return
    const { isAnswer, nodeNumber, bytes } = trial
    const tries = this.#returned.get(nodeNumber)
    if (!isAnswer) this.#send(nodeNumber, true, bytes)
    else if (tries) {
      tries.push(Math.max(tries.pop() ?? 0, bytes))
      this.#hasPassed ||= bytes >= this.#mtu
    }
  }

  /** The routes of the trial go as soon as the records say `off`. Its packets would then take the default route. */
  get #isOn(): boolean {
    return this.#stage !== 'off' && encryptionStage(this.#options.state()) !== 'off'
  }

  get #isOver(): boolean {
    return this.#stage === 'off' || (this.#stage !== 'handshakes' && this.#hasPassed)
  }

  #step(): void {
    const { state, clock, onChange, onUnanswered } = this.#options
    this.#timer = undefined
    onChange()
    const peers = this.#isOver || this.#isStopped ? [] : this.#peers()
    if (peers.length === 0) return
    this.#timer = clock.setTimer(TIMES.probeStepMs, () => this.#step())
    const { self, peers: all } = state()
    if (!self || !this.#isOn) return
    if (this.report.silent.length > 0) onUnanswered()
    this.#mtu = trialMtu(underlayMtu(all.values()), self.address)
    for (let left = Math.min(PEERS_PER_STEP, peers.length); left > 0; left--) {
      const { number } = peers[this.#turn++ % peers.length]!
      this.#returned.set(number, [...(this.#returned.get(number) ?? []), 0].slice(-TRIES))
      for (const bytes of [SMALL_BYTES, this.#mtu]) this.#send(number, false, bytes)
    }
  }

  #send(to: number, isAnswer: boolean, bytes: number): void {
    const { state, send } = this.#options
    send(to, encodeTrial({ isAnswer, nodeNumber: state().self?.number ?? 0, bytes }))
  }

  #largest({ number }: Peer): number {
    return Math.max(0, ...(this.#returned.get(number) ?? []))
  }

  #peers(): readonly Peer[] {
    const { self, peers } = this.#options.state()
    return [...peers.values()].filter(({ nodeId }) => nodeId !== self?.nodeId)
  }
}
