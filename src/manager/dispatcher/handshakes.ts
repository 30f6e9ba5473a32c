// Takes a worker's connection from its first message to a session: queues its `hello`, and lets the clone guard check it. Serves those
// connections that never become a session, such as a witness's. All later messages go to the dispatcher.

import { SESSION_CLOSE, type WorkerMessage } from '../../api/messages/dispatcher.ts'
import { TIMES } from '../../api/times.ts'
import { SlicedQueue } from '../../lib/async/slices.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Connection } from '../../lib/net/connection.ts'
import type { AwakeClock } from '../../lib/time/awake-clock.ts'
import type { StoreView } from '../store/types.ts'
import type { CloneGuard } from './clone-guard.ts'
import type { Departures } from './departures.ts'
import { sendRedirect } from './redirect.ts'
import type { RefusedNodes } from './refused-nodes.ts'
import type { Session } from './session.ts'
import { parseWorkerMessage } from './worker-message.ts'

/**
 * A `hello` takes some milliseconds to handle, and hundreds may arrive at once. So they are queued and handled in slices of `sliceMs`.
 * While more than `crowdedAbove` are queued, the session gate admits no further workers.
 */
const HELLOS = { sliceMs: 30, crowdedAbove: 32 } as const

export type Hello = Extract<WorkerMessage, { kind: 'hello' }>
export type Goodbye = Extract<WorkerMessage, { kind: 'goodbye' }>
export type SessionMessage = Exclude<
  WorkerMessage,
  { kind: 'hello' | 'goodbye' | 'witness' | 'present' | 'clone' | 'managers' }
>

export interface HandshakesOptions {
  readonly view: StoreView
  readonly refused: Pick<RefusedNodes, 'refuses'>
  readonly clones: Pick<CloneGuard, 'evaluate' | 'answered' | 'reported' | 'closed'>
  readonly departures: Pick<Departures, 'witnessReported' | 'closed'>
  readonly clock: AwakeClock
  readonly log: Log
}

/** The dispatcher's side of one connection. */
export interface SessionHost {
  /** false once the leadership has ended in which the connection came, or once `session` is no longer the node's session */
  isCurrent(session: Session | undefined): boolean
  /** Begins a write that must be applied before the node gets its session; undefined if there is none. */
  prepare(hello: Hello): Promise<unknown> | undefined
  register(hello: Hello): Session
  receive(session: Session, message: SessionMessage): void
  ended(session: Session, goodbye: Goodbye | undefined): void
}

export class Handshakes {
  readonly #options: HandshakesOptions
  /** connections whose `hello` is not answered yet */
  readonly #awaitingWelcome = new Set<Connection>()
  readonly #hellos: SlicedQueue

  constructor(options: HandshakesOptions) {
    this.#options = options
    this.#hellos = new SlicedQueue(options.clock, HELLOS.sliceMs)
  }

  /** Whether further workers should wait before they connect. */
  get isCrowded(): boolean {
    return this.#hellos.size > HELLOS.crowdedAbove
  }

  /** Closes the connections that have no session yet. Call this when the leadership ends. */
  closeAll(reason: string): void {
    for (const connection of this.#awaitingWelcome) connection.close(SESSION_CLOSE.leadershipLost, reason)
    this.#awaitingWelcome.clear()
  }

  /** @param first a message that the caller has already read from the connection */
  accept(nodeId: string, connection: Connection, host: SessionHost, first?: Uint8Array): void {
    const { view, refused, clones, departures, clock, log } = this.#options
    let session: Session | undefined
    let hello: Hello | undefined
    let goodbye: Goodbye | undefined
    let ended = false
    let isFirst = true
    const helloTimer = clock.setTimer(TIMES.helloMs, () => connection.close(SESSION_CLOSE.malformed, 'no hello came'))
    this.#awaitingWelcome.add(connection)
    const handle = (work: () => void): void => {
      // A closed connection may still deliver messages.
      if (ended || !host.isCurrent(session)) return
      try {
        work()
      } catch (error) {
        log.warn({ nodeId, error: errorMessage(error) }, 'session refused')
        connection.close(SESSION_CLOSE.malformed, errorMessage(error).slice(0, 100))
      }
    }
    const addressOr = (given: string): string => given || hostOf(connection.remoteAddress)
    const admit = (): void =>
      handle(() => {
        const writing = hello && host.prepare(hello)
        if (writing)
          return void writing.then(admit, () => connection.close(SESSION_CLOSE.expired, 'a write has failed'))
        this.#awaitingWelcome.delete(connection)
        if (hello) session ??= host.register(hello)
        hello = undefined
      })
    const register = (): void =>
      handle(() => {
        if (hello && !session)
          clones.evaluate({ nodeId, connection, runId: hello.runId, address: addressOr(hello.address), admit })
      })
    const receive = (message: WorkerMessage): void => {
      if (message.kind === 'hello') {
        helloTimer.cancel()
        hello ??= message
        this.#hellos.add(register)
      } else if (message.kind === 'witness') {
        helloTimer.cancel()
        this.#awaitingWelcome.delete(connection)
        departures.witnessReported(nodeId, connection, message.sequence, message.testimony)
      } else if (message.kind === 'present') clones.answered(connection, message)
      else if (message.kind === 'clone') {
        // A clone behind a NAT advertises the original machine's address. In that case, record the address that its connection comes from.
        const isOwn = message.address !== view.get('node', nodeId)?.status.address
        clones.reported(nodeId, addressOr(isOwn ? message.address : ''))
      } else if (message.kind === 'managers') sendRedirect(connection, undefined, view)
      else if (!session) throw new CodedError('MALFORMED', 'a session begins with hello')
      else if (message.kind === 'goodbye') goodbye = message
      else host.receive(session, message)
    }
    const onMessage = (bytes: Uint8Array): void => {
      if (this.#hellos.delete(register)) register()
      handle(() => {
        if (isFirst && refused.refuses(nodeId, connection, bytes)) ended = true
        else receive(parseWorkerMessage(bytes))
        isFirst = false
      })
    }
    connection.listen({
      onMessage,
      onClose: () => {
        ended = true
        this.#hellos.delete(register)
        helloTimer.cancel()
        this.#awaitingWelcome.delete(connection)
        departures.closed(nodeId, connection)
        if (session) host.ended(session, goodbye)
        clones.closed(nodeId, connection)
      },
    })
    if (first) onMessage(first)
  }
}

export function hostOf(remoteAddress: string): string {
  return remoteAddress.slice(0, remoteAddress.lastIndexOf(':'))
}
