// Keeps a session with the leader: dials one manager after another, follows redirects, and starts again when a session ends.

import type { ManagerAddress } from '../api/dispatcher.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import type { Dialer } from '../lib/connection.ts'
import { CodedError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import { DIAL_TIMEOUT_MS, dialManager } from './dial-manager.ts'
import type { Attempt, ManagerPicker } from './manager-picker.ts'
import { type AgentMessage, Session, type SessionEnd, type SessionOptions, type Welcome } from './session.ts'

export interface SessionKeeperOptions extends Pick<SessionOptions, 'contact' | 'goodbye' | 'isFenced'> {
  readonly dialer: Dialer
  readonly picker: ManagerPicker
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly onHeartbeat: (latencyMs: number) => void
}

export interface ManagerSession {
  readonly session: Session
  readonly manager: ManagerAddress
}

export interface SessionListener {
  /** Called when a connection is open. Returns the session's first message. */
  onConnected(): SessionOptions['hello']
  onWelcome(welcome: Welcome, from: ManagerSession): void
  onMessage(message: AgentMessage, from: ManagerSession): void
  /** Called when the worker stops, while the session can still send. */
  onStopping(): void
  /** Called only for a session that a manager has accepted. */
  onEnded(): void
}

const REPLACED_PAUSE_MS = 2_000

export class SessionKeeper {
  readonly #options: SessionKeeperOptions
  #current: ManagerSession | undefined

  constructor(options: SessionKeeperOptions) {
    this.#options = options
  }

  /** The session that a manager has accepted, until it ends. */
  get current(): ManagerSession | undefined {
    return this.#current
  }

  /** @throws {CodedError} NODE_REMOVED */
  async run(listener: SessionListener, signal: AbortSignal): Promise<void> {
    const { picker, clock, random, log } = this.#options
    while (!signal.aborted) {
      const attempt = picker.next()
      await sleep(clock, attempt?.delayMs ?? DIAL_TIMEOUT_MS, signal)
      if (!attempt || signal.aborted) continue
      const end = await this.#runSession(attempt, listener, signal)
      switch (end.kind) {
        case 'redirected':
          picker.update(end.managers)
          picker.redirected(end.leader)
          break
        case 'lost':
          log.info({ manager: attempt.manager.address, reason: end.reason }, 'no session with this manager')
          break
        case 'replaced':
          log.warn(
            { manager: attempt.manager.address },
            'another session of this node has replaced this one: is a second swarmd running with the same identity?',
          )
          await sleep(clock, REPLACED_PAUSE_MS * (0.5 + random.float()), signal)
          break
        case 'removed':
          throw new CodedError('NODE_REMOVED', end.reason || 'this node was removed from the cluster')
        case 'stopped':
          return
      }
    }
  }

  async #runSession(attempt: Attempt, listener: SessionListener, signal: AbortSignal): Promise<SessionEnd> {
    const { manager } = attempt
    const { dialer, picker, contact, clock, goodbye, isFenced, onHeartbeat } = this.#options
    const connection = await dialManager(dialer, { ...attempt, path: '/session', signal })
    if (connection instanceof CodedError)
      return { kind: connection.code === 'NODE_REMOVED' ? 'removed' : 'lost', reason: connection.message }
    const session: Session = new Session({
      connection,
      contact,
      clock,
      hello: listener.onConnected(),
      patienceMs: attempt.leaderOnly?.patienceMs,
      goodbye,
      isFenced,
      onWelcome: (welcome) => {
        this.#current = { session, manager }
        listener.onWelcome(welcome, this.#current)
      },
      onMessage: (message) => listener.onMessage(message, { session, manager }),
      onHeartbeat,
    })
    const stopping = () => listener.onStopping()
    signal.addEventListener('abort', stopping, { once: true })
    const end = await session.run(signal)
    signal.removeEventListener('abort', stopping)
    if (this.#current?.session === session) {
      this.#current = undefined
      listener.onEnded()
      picker.lost(manager.address)
    }
    return end
  }
}
