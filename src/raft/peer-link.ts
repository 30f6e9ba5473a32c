// The outgoing connection to one peer. It is dialed when there is something to send, kept open, and dialed again after
// a loss. Messages that cannot be sent yet wait in a queue of limited size.

import { backoffMs, jitteredMs } from '../lib/async/backoff.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { CloseInfo, Connection, Dialer } from '../lib/net/connection.ts'
import type { Random } from '../lib/random.ts'
import { type Clock, type Timer, untilMultipleMs } from '../lib/time/clock.ts'
import { malformed, messageBytes } from './message-codec.ts'
import { splitMessage } from './split-message.ts'
import {
  CLOSE_MALFORMED,
  CLOSE_REMOVED,
  decodeFrame,
  encodeFrame,
  encodeMessages,
  type Hello,
} from './transport-frames.ts'
import type { Message, RaftId } from './types.ts'

export interface LinkLimits {
  /** Maximum size of a frame. A frame holds as many messages as fit, and larger messages are split. */
  readonly maxFrameBytes: number
  /**
   * Maximum size of the messages that wait to be sent. If there are more, messages are dropped and the core is told.
   */
  readonly maxQueueBytes: number
  readonly dialTimeoutMs: number
  /** time between pings on an open connection, which detect a peer that does not answer */
  readonly pingMs: number
  readonly minBackoffMs: number
  readonly maxBackoffMs: number
}

export interface LinkEvents {
  readonly onUnreachable: () => void
  readonly onLost: (refused: boolean) => void
  readonly onForbidden: () => void
}

export interface LinkOptions {
  readonly peer: RaftId
  readonly address: string
  readonly path: string
  readonly nodeId: string | undefined
  readonly hello: () => Hello
  readonly dialer: Dialer
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly limits: LinkLimits
  readonly events: LinkEvents
}

/** After a connection has lasted this long, earlier failures no longer delay the next dial. */
const STABLE_MS = 1_000

/**
 * After this many unanswered pings, the connection is closed, because TCP needs minutes to notice a broken network.
 * Pings are counted, because a time limit would also expire while this process itself is suspended.
 */
const MAX_UNANSWERED = 3
/** While messages arrive from the peer, most pings are skipped: only this outgoing connection could be broken, which is rare. */
const MAX_SKIPPED_PINGS = 9
const PING = encodeFrame({ kind: 'ping' })

type State =
  | { readonly kind: 'idle' }
  | { readonly kind: 'dialing' }
  | { readonly kind: 'open'; readonly connection: Connection; readonly sinceMs: number }
  | { readonly kind: 'waiting'; readonly timer: Timer }
  | { readonly kind: 'closed' }

export class PeerLink {
  readonly #options: LinkOptions
  readonly #abort = new AbortController()
  #state: State = { kind: 'idle' }
  #queue: Message[] = []
  #queueBytes = 0
  /** number of failed dials in a row; a connection that closes early counts as failed */
  #failures = 0
  /** True if the last connection has closed and it is not known yet whether the peer's process still runs. */
  #lost = false
  #unanswered = 0
  #skippedPings = 0
  #hasHeard = false
  /** identifies the peer's process, so that a restart is noticed; undefined before the first answer */
  #session: number | undefined
  #pinging: Timer | undefined

  constructor(options: LinkOptions) {
    this.#options = options
  }

  get address(): string {
    return this.#options.address
  }

  /** True after two or more failures in a row. A lost connection alone says nothing about the address. */
  get isFailing(): boolean {
    return this.#state.kind !== 'open' && this.#failures >= 2
  }

  /** Call this when a message from the peer has arrived on the connection that the peer has dialed. Most pings are then skipped. */
  heard(): void {
    this.#hasHeard = true
  }

  send(messages: readonly Message[]): void {
    switch (this.#state.kind) {
      case 'open':
        this.#transmit(this.#state.connection, messages)
        return
      case 'idle':
        this.#enqueue(messages)
        this.#dial()
        return
      case 'dialing':
        this.#enqueue(messages)
        return
      case 'waiting':
        // While the link waits before the next dial, messages are dropped: Raft repeats them if necessary, and old ones
        // are useless.
        this.#options.events.onUnreachable()
        return
      case 'closed':
    }
  }

  /** Dials at once instead of waiting, because the peer has shown that it runs. */
  wake(): void {
    if (this.#state.kind !== 'waiting') return
    this.#state.timer.cancel()
    this.#failures = 0
    this.#dial()
  }

  close(code?: number, reason?: string): void {
    const state = this.#state
    this.#state = { kind: 'closed' }
    this.#pinging?.cancel()
    if (state.kind === 'open') state.connection.close(code, reason)
    if (state.kind === 'waiting') state.timer.cancel()
    this.#abort.abort()
    this.#queue = []
  }

  #enqueue(messages: readonly Message[]): void {
    for (const message of messages) this.#queueBytes += messageBytes(message)
    if (this.#queueBytes > this.#options.limits.maxQueueBytes) this.#drop()
    else this.#queue.push(...messages)
  }

  #drop(): void {
    this.#queue = []
    this.#queueBytes = 0
    this.#options.events.onUnreachable()
  }

  #transmit(connection: Connection, messages: readonly Message[]): void {
    const { limits, events, log, peer } = this.#options
    if (connection.bufferedBytes > limits.maxQueueBytes) {
      events.onUnreachable()
      return
    }
    try {
      let frame: Message[] = []
      let frameBytes = 0
      const flush = () => {
        if (frame.length > 0) connection.send(encodeMessages(frame))
        frame = []
        frameBytes = 0
      }
      for (const whole of messages)
        for (const message of splitMessage(whole, limits.maxFrameBytes)) {
          const bytes = messageBytes(message)
          if (frameBytes + bytes > limits.maxFrameBytes) flush()
          frame.push(message)
          frameBytes += bytes
        }
      flush()
    } catch (error) {
      if (!(error instanceof CodedError)) throw error
      log.debug({ peer, code: error.code }, 'dropped Raft messages: the queue for this peer is full')
      events.onUnreachable()
    }
  }

  #dial(): void {
    this.#state = { kind: 'dialing' }
    const { dialer, address, path, nodeId, limits } = this.#options
    const attempt = dialer.dial({
      address,
      path,
      ...(nodeId === undefined ? {} : { nodeId }),
      timeoutMs: limits.dialTimeoutMs,
      signal: this.#abort.signal,
    })
    attempt.then(
      (connection) => this.#opened(connection),
      (error: unknown) => this.#failed(error),
    )
  }

  #opened(connection: Connection): void {
    if (this.#state.kind === 'closed') {
      connection.close()
      return
    }
    this.#state = { kind: 'open', connection, sinceMs: this.#options.clock.nowMs() }
    this.#lost = false
    connection.listen({
      onMessage: (bytes) => this.#onAnswer(connection, bytes),
      onClose: (info) => this.#onClose(connection, info),
    })
    const queue = this.#queue
    this.#queue = []
    this.#queueBytes = 0
    try {
      connection.send(encodeFrame(this.#options.hello()))
    } catch {
      // The connection has closed already; `onClose` is called next.
      return
    }
    if (queue.length > 0) this.#transmit(connection, queue)
    this.#unanswered = 0
    this.#pingLater(connection)
  }

  /** Answers to hello and ping arrive here. The peer sends its own messages over its own connection. */
  #onAnswer(connection: Connection, bytes: Uint8Array): void {
    const { peer, hello, events, log } = this.#options
    try {
      const frame = decodeFrame(bytes, peer, hello().from)
      if (frame.kind !== 'pong') throw malformed(frame.kind)
      this.#unanswered = 0
      const restarted = this.#session !== undefined && this.#session !== frame.session
      this.#session = frame.session
      // The peer has restarted so quickly that no dial was refused. Its old process has ended, so report the loss.
      if (restarted) events.onLost(true)
    } catch (error) {
      if (!(error instanceof CodedError)) throw error
      log.warn({ peer, reason: error.message }, 'refused a Raft peer')
      connection.close(CLOSE_MALFORMED, 'malformed')
    }
  }

  #pingLater(connection: Connection): void {
    const { clock, limits, log, peer } = this.#options
    this.#hasHeard = false
    this.#pinging = clock.setTimer(untilMultipleMs(clock.nowMs(), limits.pingMs), () => {
      if (this.#unanswered >= MAX_UNANSWERED) {
        log.info({ peer }, 'a Raft peer does not answer')
        connection.destroy()
        return
      }
      if (this.#hasHeard && this.#unanswered === 0 && this.#skippedPings < MAX_SKIPPED_PINGS) this.#skippedPings++
      else this.#ping(connection)
      this.#pingLater(connection)
    })
  }

  #ping(connection: Connection): void {
    this.#skippedPings = 0
    this.#unanswered++
    try {
      connection.send(PING)
    } catch {
      // If the send buffer is full, the ping counts as unanswered. If the connection has closed, `onClose` is called
      // next.
    }
  }

  #onClose(connection: Connection, info: CloseInfo): void {
    const state = this.#state
    if (state.kind !== 'open' || state.connection !== connection) return
    this.#pinging?.cancel()
    const { clock, events, log, peer } = this.#options
    log.debug({ peer, code: info.code, reason: info.reason }, 'a Raft connection has closed')
    if (clock.nowMs() - state.sinceMs >= STABLE_MS) this.#failures = 0
    this.#lost = true
    if (this.#failures === 0) {
      this.#failures = 1 // a peer that closes each new connection must not be dialed in a tight loop
      this.#dial()
    } else this.#backOff()
    events.onUnreachable()
    if (info.code === CLOSE_REMOVED) events.onForbidden()
  }

  #failed(error: unknown): void {
    if (this.#state.kind === 'closed') return
    const { events, log, peer, address } = this.#options
    const code = errorCode(error)
    log.debug({ peer, address, code, reason: errorMessage(error) }, 'could not connect to a Raft peer')
    this.#backOff()
    this.#drop()
    if (code === 'CONNECTION_FORBIDDEN') events.onForbidden()
    if (!this.#lost) return
    this.#lost = false
    events.onLost(error instanceof CodedError && error.details.refused === true)
  }

  #backOff(): void {
    const { clock, random, limits } = this.#options
    const fullMs = backoffMs({ first: limits.minBackoffMs, max: limits.maxBackoffMs }, this.#failures++)
    const timer = clock.setTimer(jitteredMs(fullMs, random), () => this.#dial())
    this.#state = { kind: 'waiting', timer }
  }
}
