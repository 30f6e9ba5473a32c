// A session with a manager over one connection. Handles the greeting and the heartbeats, and ends the session if the manager is silent for
// too long. The agent handles all other messages.

import { setMaxListeners } from 'node:events'
import { OLDEST_LEVEL } from '../../api/feature-levels.ts'
import {
  DISPATCHER_PROTOCOL_VERSION,
  type ManagerMessage,
  SESSION_CLOSE,
  type WorkerMessage,
} from '../../api/messages/dispatcher.ts'
import { expanded } from '../../api/messages/record-rows.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { type PeriodTimes, restMs, TIMES, timesAt } from '../../api/times.ts'
import { encode } from '../../lib/encoding/codec.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { CloseInfo, Connection } from '../../lib/net/connection.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { LeaderContact } from './leader-contact.ts'
import { readFrame } from './read-frame.ts'

export type Welcome = Extract<ManagerMessage, { kind: 'welcome' }>
/** The messages that the agent handles. */
export type AgentMessage = Exclude<ManagerMessage, { kind: 'welcome' | 'redirect' | 'heartbeat-ack' | 'roll-call' }>

export type SessionEnd =
  | {
      readonly kind: 'redirected'
      readonly leader: ManagerAddress | undefined
      readonly managers: readonly ManagerAddress[]
    }
  | { readonly kind: 'lost'; readonly reason: string }
  /** Another session of this node has replaced this one. */
  | { readonly kind: 'replaced' }
  /** Another machine has this node's identity, and the leader keeps that machine. */
  | { readonly kind: 'clone' }
  /** The leader is below `OLDEST_LEVEL`, so this worker has taken nothing from it. */
  | { readonly kind: 'old-leader' }
  /** The cluster has removed this node, or its role has changed; `reason` says which. */
  | { readonly kind: 'removed'; readonly reason: string }
  | { readonly kind: 'stopped' }

export interface SessionOptions {
  readonly connection: Connection
  readonly clock: Clock
  readonly hello: () => Extract<WorkerMessage, { kind: 'hello' }>
  readonly contact: Pick<LeaderContact, 'sent'>
  /** How long the leader of a large cluster may take to answer. It extends the waits for `welcome` and for an overdue heartbeat. */
  readonly answerMs: () => number
  /** time since the start of the worker */
  readonly runsMs: () => number
  /** whether this node has a task that must stop without contact to a leader */
  readonly isFenced: () => boolean
  /**
   * Whether a new leader would announce itself on a standby connection. If so, the worker needs no answers to its heartbeats to detect the
   * loss of this leader.
   */
  readonly hasAllStandbys: () => boolean
  readonly onWelcome: (welcome: Welcome) => void
  readonly onMessage: (message: AgentMessage) => void
  /** Called when the manager has answered a heartbeat. */
  readonly onHeartbeat?: (latencyMs: number) => void
  /** Called when a heartbeat's answer is overdue. The signal aborts when an answer arrives or the session ends. */
  readonly onOverdue: (times: PeriodTimes, signal: AbortSignal) => void
  /** returns the `goodbye` message, which is sent when the worker stops as planned */
  readonly goodbye: () => Extract<WorkerMessage, { kind: 'goodbye' }>
}

const MAX_UNANSWERED = 100
/** Number of heartbeats in a row that need no answer, if the leader allows it. A broken connection is noticed that much later. */
const QUIET_BEATS = 3

const KINDS: ReadonlySet<string> = new Set<ManagerMessage['kind']>([
  'welcome',
  'redirect',
  'heartbeat-ack',
  'roll-call',
  'status-ack',
  'assignments',
  'withdrawn',
  'bypassed',
  'sites',
  'image',
  'next-images',
  'attachment',
  'open-stream',
  'cluster',
])

export class Session {
  readonly #options: SessionOptions
  readonly #ended: Promise<SessionEnd>
  #end: (end: SessionEnd) => void = () => {}
  readonly #over = new AbortController()
  #welcome: Welcome | undefined
  #heartbeat: Timer | undefined
  #silence: Timer | undefined
  /** set from a heartbeat until the next answer */
  #awaited: { readonly overdue: Timer; readonly over: AbortController } | undefined
  #sequence = 0
  /** Until this time, the manager's silence does not count toward the timeout, because a longer pause between heartbeats was agreed. */
  #restsUntilMs = 0
  #isPauseLong = false
  #quiet = { left: 0, pauseMs: 0 }
  /** heartbeats without an answer, oldest first */
  #unanswered: readonly { readonly sequence: number; readonly sentMs: number; readonly answered: () => void }[] = []

  constructor(options: SessionOptions) {
    this.#options = options
    setMaxListeners(0, this.signal) // each command about volumes adds a listener
    this.#ended = new Promise((resolve) => {
      this.#end = resolve
    })
  }

  /** Aborts when the session ends. */
  get signal(): AbortSignal {
    return this.#over.signal
  }

  /** Runs until the session ends. If `signal` aborts, the worker says goodbye to the manager and the session ends. */
  async run(signal: AbortSignal): Promise<SessionEnd> {
    const { connection, hello, answerMs } = this.#options
    const leave = () => this.#leave()
    connection.listen({ onMessage: (bytes) => this.#receive(bytes), onClose: (info) => this.#closed(info) })
    this.send(hello())
    this.#expectWithin(Math.max(TIMES.welcomeMs, answerMs()))
    if (signal.aborted) leave()
    else signal.addEventListener('abort', leave, { once: true })
    const end = await this.#ended
    signal.removeEventListener('abort', leave)
    return end
  }

  /** After the end of the session, messages are dropped; important ones are repeated in the next session. */
  send(message: WorkerMessage): void {
    if (this.signal.aborted) return
    try {
      this.#options.connection.send(encode([DISPATCHER_PROTOCOL_VERSION, message]))
    } catch (error) {
      this.drop(`cannot send: ${errorMessage(error)}`)
    }
  }

  /** Returns to frequent heartbeats. Call this when the node gets a fenced task: one that must stop without contact to a leader. */
  endLongPause(): void {
    if (this.#isPauseLong && !this.signal.aborted) this.#beat(0)
    this.#isPauseLong = false
    this.#quiet.left = 0
  }

  /** Ends the session without notifying the manager. */
  drop(reason: string): void {
    if (this.signal.aborted) return
    this.#finish({ kind: 'lost', reason })
    this.#options.connection.destroy()
  }

  #receive(bytes: Uint8Array): void {
    if (this.signal.aborted) return
    let message: ManagerMessage
    try {
      message = parse(bytes)
    } catch (error) {
      this.#finish({ kind: 'lost', reason: errorMessage(error) })
      this.#options.connection.close(SESSION_CLOSE.malformed, errorMessage(error).slice(0, 100))
      return
    }
    switch (message.kind) {
      case 'welcome':
        // The first release sent no level.
        if ((message.featureLevel ?? 0) >= OLDEST_LEVEL) this.#begin(message)
        else this.#decline()
        return
      case 'redirect':
        this.#finish({ kind: 'redirected', leader: message.leader, managers: message.managers })
        this.#options.connection.close(1000, 'redirected')
        return
      case 'heartbeat-ack':
        this.#heard()
        this.#acknowledged(message)
        return
      case 'roll-call':
        this.send({ kind: 'present', call: message.call, runsMs: this.#options.runsMs() })
        return
      case 'status-ack':
      case 'assignments':
      case 'withdrawn':
      case 'bypassed':
      case 'sites':
      case 'attachment':
      case 'image':
      case 'next-images':
      case 'open-stream':
      case 'cluster':
        this.#heard()
        this.#options.onMessage(message)
        return
    }
  }

  #begin(welcome: Welcome): void {
    this.#welcome = welcome
    this.#expectWithin(welcome.silenceMs)
    this.#beat()
    this.#options.onWelcome(welcome)
  }

  /** Leaves a leader below `OLDEST_LEVEL` as for a restart. It then leaves this node's tasks in place, and starts no second writer on their data. */
  #decline(): void {
    this.send({ kind: 'goodbye', graceMs: TIMES.plannedStopMs })
    this.#finish({ kind: 'old-leader' })
    this.#options.connection.close(1000, 'the leader is too old')
  }

  #acknowledged({ sequence, nextMs, quietMs }: Extract<ManagerMessage, { kind: 'heartbeat-ack' }>): void {
    const nowMs = this.#options.clock.nowMs()
    const known = this.#unanswered.filter((one) => one.sequence <= sequence)
    this.#unanswered = this.#unanswered.slice(known.length)
    this.#endAwait()
    if (known[0]) this.#options.onHeartbeat?.(nowMs - known[0].sentMs)
    const last = known.at(-1)
    last?.answered()
    if (last?.sequence !== this.#sequence || typeof nextMs !== 'number' || !(nextMs > 0)) return
    const allowedMs = nextMs > TIMES.fencedPaceMs && this.#options.isFenced() ? TIMES.fencedPaceMs : nextMs
    const pauseMs = Math.max(0, Math.min(allowedMs, last.sentMs + this.#times.longestPaceMs - nowMs))
    const mayBeQuiet = typeof quietMs === 'number' && quietMs > 0 && !this.#options.isFenced()
    this.#quiet = { left: mayBeQuiet ? QUIET_BEATS : 0, pauseMs: Math.min(quietMs ?? 0, this.#times.longestPaceMs) }
    this.#isPauseLong = mayBeQuiet || pauseMs > TIMES.fencedPaceMs
    this.#rest(pauseMs)
  }

  #rest(pauseMs: number): void {
    this.#beat(pauseMs)
    this.#restsUntilMs = this.#options.clock.nowMs() + restMs(pauseMs)
    this.#heard()
  }

  #heard(): void {
    const leftMs = Math.max(0, this.#restsUntilMs - this.#options.clock.nowMs())
    if (this.#welcome) this.#expectWithin(leftMs + this.#welcome.silenceMs)
  }

  #expectWithin(silenceMs: number): void {
    this.#silence?.cancel()
    this.#silence = this.#options.clock.setTimer(silenceMs, () => this.drop(`silent for ${Math.round(silenceMs)} ms`))
  }

  get #times(): PeriodTimes {
    return timesAt(this.#welcome?.heartbeatMs ?? TIMES.defaultPeriodMs)
  }

  #beat(pauseMs: number = this.#times.beatMs): void {
    this.#heartbeat?.cancel()
    // Use the real clock, which also counts stalls of this process, because the leader's timeout keeps running during a stall.
    this.#heartbeat = realClock(this.#options.clock).setTimer(pauseMs, () => {
      const sequence = ++this.#sequence
      if (this.#quiet.left-- > 0 && this.#options.hasAllStandbys()) {
        this.send({ kind: 'heartbeat', sequence, takesPace: true, quiet: true, wallMs: this.#options.clock.wallMs() })
        if (!this.signal.aborted) this.#rest(this.#quiet.pauseMs)
        return
      }
      this.#quiet.left = 0
      const sent = { sequence, sentMs: this.#options.clock.nowMs(), answered: this.#options.contact.sent() }
      if (this.#unanswered.length < MAX_UNANSWERED) this.#unanswered = [...this.#unanswered, sent]
      this.#awaitAnswer()
      this.send({ kind: 'heartbeat', sequence, takesPace: true, wallMs: this.#options.clock.wallMs() })
      if (!this.signal.aborted) this.#beat()
    })
  }

  /** Only a heartbeat's answer ends the wait. Other messages do not show that the way to the leader works too. */
  #awaitAnswer(): void {
    if (this.#awaited) return
    const { clock, answerMs, onOverdue } = this.#options
    const times = this.#times
    const over = new AbortController()
    const overdue = clock.setTimer(Math.max(times.overdueMs, answerMs()), () => onOverdue(times, over.signal))
    this.#awaited = { overdue, over }
  }

  #endAwait(): void {
    this.#awaited?.overdue.cancel()
    this.#awaited?.over.abort()
    this.#awaited = undefined
  }

  #leave(): void {
    this.send(this.#options.goodbye())
    if (this.signal.aborted) return
    this.#finish({ kind: 'stopped' })
    this.#options.connection.close(1000, 'stopping')
  }

  #closed(info: CloseInfo): void {
    switch (info.code) {
      case SESSION_CLOSE.removed:
        this.#finish({ kind: 'removed', reason: info.reason })
        break
      case SESSION_CLOSE.replaced:
        this.#finish({ kind: 'replaced' })
        break
      case SESSION_CLOSE.clone:
        this.#finish({ kind: 'clone' })
        break
      default:
        this.#finish({ kind: 'lost', reason: info.reason || (info.clean ? 'closed' : 'connection lost') })
    }
  }

  #finish(end: SessionEnd): void {
    if (this.signal.aborted) return
    this.#over.abort()
    this.#heartbeat?.cancel()
    this.#silence?.cancel()
    this.#endAwait()
    this.#end(end)
  }
}

/** @throws {Error} if it is not a message of this protocol version */
function parse(bytes: Uint8Array): ManagerMessage {
  const known = readFrame(bytes, KINDS) as ManagerMessage
  return known.kind === 'assignments' ? { ...known, set: known.set.map(expanded) } : known
}
