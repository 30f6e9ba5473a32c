// Detects two machines with the same node identity, and keeps the session for the original. A clone looks like a restart or an address
// change, except that the earlier swarmd still runs. So the leader pings both. If both answer, the one that started later is the clone.

import { DISPATCHER_PROTOCOL_VERSION, SESSION_CLOSE, type WorkerMessage } from '../../api/messages/dispatcher.ts'
import { CLONE_REPORT_MS } from '../../api/nodes/clones.ts'
import { timesAt } from '../../api/times.ts'
import { encode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Connection } from '../../lib/net/connection.ts'
import { type Clock, formatTime, type Timer } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import type { Liveness } from './liveness.ts'
import type { NodeChange } from './node-writes.ts'

export interface CloneGuardOptions {
  readonly view: StoreView
  readonly sessions: ReadonlyMap<string, unknown>
  readonly liveness: Pick<Liveness, 'isExpected' | 'heard'>
  readonly heartbeatMs: () => number
  /** Changes the node's record. A failed write needs no retry, because a clone reports itself again and again. */
  readonly write: (nodeId: string, change: NodeChange) => void
  readonly clock: Clock
  readonly log: Log
}

/** A swarmd that has sent `hello` and waits for its session. */
export interface Candidate {
  readonly nodeId: string
  readonly connection: Connection
  /** Identifies the worker's process across its sessions. */
  readonly runId: string
  readonly address: string
  /** Opens the session for this worker. */
  readonly admit: () => void
}

interface Waiting {
  readonly candidate: Candidate
  readonly timer: Timer
  /**
   * The `roll-call` (a ping) that was sent to the new worker and to `holder`, the worker that has the node's session. undefined if the
   * leader is still waiting for the original machine to reconnect after an election.
   */
  readonly call?: { readonly holder: Candidate; readonly number: number; readonly startedMs: Map<Connection, number> }
}

const GONE_AFTER_MS = 3 * CLONE_REPORT_MS

export class CloneGuard {
  readonly #options: CloneGuardOptions
  /** For each node id, the worker that opened the node's latest session. The entry is removed when that worker's connection closes. */
  readonly #holders = new Map<string, Candidate>()
  readonly #waiting = new Map<Connection, Waiting>()
  /** For each node id, when a clone of that node was last seen. */
  readonly #reportedMs = new Map<string, number>()
  #calls = 0

  constructor(options: CloneGuardOptions) {
    this.#options = options
  }

  get #answerMs(): number {
    return timesAt(this.#options.heartbeatMs()).rollCallMs
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    const { view, clock } = this.#options
    for (const { id, clone } of view.list('node')) if (clone) this.#reportedMs.set(id, clock.nowMs())
  }

  clear(): void {
    for (const { timer } of this.#waiting.values()) timer.cancel()
    this.#waiting.clear()
    this.#holders.clear()
    this.#reportedMs.clear()
  }

  /**
   * Opens a session for a worker that has sent `hello`, or closes its connection if it is a clone. If there are signs of a clone, the
   * decision waits for a `roll-call` or for the original machine.
   */
  evaluate(candidate: Candidate, mayWait = true): void {
    const { view, sessions, liveness, clock } = this.#options
    const { nodeId, connection, runId, address } = candidate
    const node = view.get('node', nodeId)
    if (this.#waiting.has(connection)) return
    if (!node) {
      this.#admit(candidate)
      return
    }
    const holder = sessions.has(nodeId) ? this.#holders.get(nodeId) : undefined
    const hasMoved = node.status.address !== '' && node.status.address !== address
    if (holder && holder.runId !== runId) this.#call(candidate, holder)
    else if (holder || !hasMoved || node.status.state === 'down') this.#admit(candidate)
    else if (node.clone?.address === address) this.#refuse(candidate)
    // After an election, the original machine may be about to connect, so wait for it. A connecting manager is admitted at once, because it
    // has already checked that it is not a clone.
    else if (mayWait && !node.manager && liveness.isExpected(nodeId))
      this.#waiting.set(connection, {
        candidate,
        timer: clock.setTimer(this.#answerMs, () => this.#evaluateAgain(candidate)),
      })
    else this.#admit(candidate)
  }

  answered(connection: Connection, { call: number, runsMs }: Extract<WorkerMessage, { kind: 'present' }>): void {
    for (const { candidate, call } of [...this.#waiting.values()]) {
      if (call?.number !== number || ![candidate.connection, call.holder.connection].includes(connection)) continue
      call.startedMs.set(connection, this.#options.clock.nowMs() - runsMs)
      const [own, holders] = [candidate, call.holder].map((one) => call.startedMs.get(one.connection))
      if (own === undefined || holders === undefined) continue
      this.#endWait(candidate.connection)
      // The worker that has the session can be the clone, if the original was silent or cut off when the clone connected.
      this.#refuse(own < holders ? call.holder : candidate)
      if (own < holders) this.#admit(candidate)
    }
  }

  /** Call this when a connection has closed. If it had a session, remove that session first. */
  closed(nodeId: string, connection: Connection): void {
    this.#endWait(connection)
    if (this.#holders.get(nodeId)?.connection === connection) this.#holders.delete(nodeId)
    for (const { candidate, call } of [...this.#waiting.values()])
      if (call?.holder.connection === connection) this.#evaluateAgain(candidate)
  }

  /** Records that a clone of the node runs at this address. */
  reported(nodeId: string, address: string): void {
    const { view, write, clock, log } = this.#options
    if (!this.#reportedMs.has(nodeId)) log.warn({ nodeId, address }, 'refused a clone of a node')
    const known = view.get('node', nodeId)
    // If there are several clones, the node's record keeps naming the first one until that clone is gone.
    if (known?.clone && known.clone.address !== address && known.clone.address !== known.status.address) return
    this.#reportedMs.set(nodeId, clock.nowMs())
    const since = formatTime(clock.wallMs())
    write(nodeId, (node) => (node.clone?.address === address ? undefined : { ...node, clone: { address, since } }))
  }

  /** Call this regularly: forgets the clones that no longer report. */
  sweep(nowMs: number): void {
    const { view, write } = this.#options
    for (const [nodeId, reportedMs] of this.#reportedMs) {
      if (nowMs - reportedMs < GONE_AFTER_MS) continue
      if (view.get('node', nodeId)?.clone) write(nodeId, ({ clone: _gone, ...node }) => node)
      else this.#reportedMs.delete(nodeId)
    }
  }

  #call(candidate: Candidate, holder: Candidate): void {
    const { liveness, clock } = this.#options
    const call = { holder, number: ++this.#calls, startedMs: new Map<Connection, number>() }
    const timer = clock.setTimer(this.#answerMs, () => {
      this.#endWait(candidate.connection)
      if (call.startedMs.has(holder.connection)) candidate.connection.close(SESSION_CLOSE.expired, 'no answer came')
      else if (this.#holders.get(holder.nodeId) === holder) this.#admit(candidate)
      else this.evaluate(candidate, false)
    })
    this.#waiting.set(candidate.connection, { candidate, timer, call })
    // Count the node as alive, so that a node with a new address is not marked down during this wait.
    liveness.heard(candidate.nodeId, clock.nowMs())
    for (const { connection } of [holder, candidate]) {
      try {
        connection.send(encode([DISPATCHER_PROTOCOL_VERSION, { kind: 'roll-call', call: call.number }]))
      } catch (error) {
        // A connection that is closing or full counts as not answering.
        if (!(error instanceof CodedError)) throw error
      }
    }
  }

  #evaluateAgain(candidate: Candidate): void {
    this.#endWait(candidate.connection)
    this.evaluate(candidate, false)
  }

  #endWait(connection: Connection): void {
    this.#waiting.get(connection)?.timer.cancel()
    this.#waiting.delete(connection)
  }

  #admit(candidate: Candidate): void {
    this.#holders.set(candidate.nodeId, candidate)
    candidate.admit()
  }

  #refuse({ nodeId, connection, address }: Candidate): void {
    connection.close(SESSION_CLOSE.clone, 'another machine is this node')
    this.reported(nodeId, address)
  }
}
