// Keeps a session with the leader. It uses the standby connection on which a new leader has announced itself (a "call"), or dials one
// manager after another and follows redirects. Starts again when a session ends. While a heartbeat is overdue, it keeps the session and
// looks for another way to the leader (find-way.ts); whichever answers first is used.

import { OLDEST_VERSION, TWO_WAYS } from '../../api/cluster/oldest-version.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { TIMES } from '../../api/times.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Dialer, isUnreachable } from '../../lib/net/connection.ts'
import type { Random } from '../../lib/random.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { cloneError } from './clone-checks.ts'
import { dialManager, type ManagerRoute } from './dial-manager.ts'
import { findWay } from './find-way.ts'
import type { ManagerPicker } from './manager-picker.ts'
import { type AgentMessage, Session, type SessionEnd, type SessionOptions, type Welcome } from './session.ts'
import { type ManagerConnection, StandbyKeeper } from './standby-keeper.ts'

export interface SessionKeeperOptions extends Pick<SessionOptions, 'contact' | 'goodbye' | 'isFenced'> {
  readonly nodeId: string
  readonly dialer: Dialer
  readonly picker: ManagerPicker
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly onHeartbeat: (latencyMs: number) => void
}

export interface ManagerSession extends ManagerRoute {
  readonly session: Session
}

export interface SessionListener {
  /** Called when a connection is open. Returns the session's first message. */
  onConnected(): Omit<ReturnType<SessionOptions['hello']>, 'runId'>
  onWelcome(welcome: Welcome, from: ManagerSession): void
  onMessage(message: AgentMessage, from: ManagerSession): void
  /** Called when the worker stops, while the session can still send. */
  onStopping(): void
  /** Called only for a session that a manager has accepted. */
  onEnded(): void
}

const REPLACED_PAUSE_MS = 2_000
/** Short enough to reach the first leader of this version before it marks the node as down. */
const OLD_LEADER_PAUSE_MS = 2_000
const OLD_LEADER = `the leader runs a swarmd older than ${OLDEST_VERSION}, so this node takes no orders from it, and its containers keep running. ${TWO_WAYS}`

export class SessionKeeper {
  readonly #options: SessionKeeperOptions
  readonly #standbys: StandbyKeeper
  readonly #runId: string
  readonly #startMs: number
  /** by address: why a manager has refused the last connection to it, or could not be trusted */
  readonly #refusals = new Map<string, string>()
  #hasOldLeader = false
  #current: ManagerSession | undefined
  /** the connection for which the last session was dropped */
  #found: ManagerConnection | undefined
  /** Called when a manager announces on its standby connection that it is the leader. Ends the current wait, dial or session. */
  #onCall: (leader: ManagerAddress) => void = () => {}

  constructor(options: SessionKeeperOptions) {
    this.#options = options
    this.#runId = options.random.id()
    this.#startMs = realClock(options.clock).nowMs()
    this.#standbys = new StandbyKeeper({ ...options, onCall: (leader) => this.#onCall(leader) })
  }

  /** The session that a manager has accepted, until it ends. */
  get current(): ManagerSession | undefined {
    return this.#current
  }

  /** Why a manager and this node do not accept each other. It holds until that manager accepts a connection, or a session begins. */
  get refusal(): string | undefined {
    return this.oldLeader ?? this.#refusals.values().next().value
  }

  /** If the last leader that answered was too old for this worker: a text for users with the ways out. */
  get oldLeader(): string | undefined {
    return this.#hasOldLeader ? OLD_LEADER : undefined
  }

  /** @throws {CodedError} NODE_REMOVED, NODE_CLONED */
  async run(listener: SessionListener, signal: AbortSignal): Promise<void> {
    try {
      while (!signal.aborted) {
        const opened = this.#found ?? this.#standbys.take() ?? (await this.#dial(signal))
        if (opened) await this.#ended(await this.#runSession(opened, listener, signal), opened.manager, signal)
      }
    } finally {
      this.#found?.connection.destroy()
      this.#standbys.keep([])
    }
  }

  /**
   * Waits until the next attempt is due, and dials a manager.
   * @returns the connection; undefined if the attempt has failed, or if a new leader has announced itself meanwhile
   */
  async #dial(signal: AbortSignal): Promise<ManagerConnection | undefined> {
    const { dialer, picker, clock } = this.#options
    const attempt = picker.next(this.#standbys.managers)
    const over = new AbortController()
    const end = (): void => over.abort()
    this.#onCall = end
    signal.addEventListener('abort', end, { once: true })
    await sleep(clock, attempt?.delayMs ?? TIMES.dialMs, over.signal)
    const isDue = attempt && !over.signal.aborted
    const connection = isDue && (await dialManager(dialer, { ...attempt, path: '/session', signal: over.signal }))
    signal.removeEventListener('abort', end)
    if (!connection) return undefined
    const { manager, via } = attempt
    if (connection instanceof CodedError) {
      if (connection.code === 'CONNECTION_FORBIDDEN' || connection.code === 'CONNECTION_UNTRUSTED')
        this.#refusals.set(manager.address, connection.message)
      if (isUnreachable(connection))
        picker.unreachable(attempt, connection.code === 'CONNECTION_TIMEOUT', this.#standbys.managers)
      const kind = connection.code === 'NODE_REMOVED' ? 'removed' : 'lost'
      // A follower refuses a `leaderOnly` attempt in the middle of the handshake.
      const mayFollow = attempt.leaderOnly && connection.details.refused === true && !isUnreachable(connection)
      const reason = mayFollow ? `${manager.address} is not the leader, or does not run` : connection.message
      if (!over.signal.aborted) await this.#ended({ kind, reason }, manager, signal)
    } else if (over.signal.aborted) connection.destroy()
    else return { manager, via, connection }
    return undefined
  }

  async #ended(end: SessionEnd, manager: ManagerAddress, signal: AbortSignal): Promise<void> {
    const { picker, clock, random, log } = this.#options
    const { address } = manager
    switch (end.kind) {
      case 'redirected':
        picker.update(end.managers)
        picker.redirected(end.leader, manager)
        return
      case 'lost':
        log.info({ manager: address, reason: end.reason }, 'no session with this manager')
        return
      case 'replaced':
        log.warn(
          { manager: address },
          'another session of this node has replaced this one: is a second swarmd running with the same identity?',
        )
        await sleep(clock, REPLACED_PAUSE_MS * (0.5 + random.float()), signal)
        return
      case 'old-leader':
        if (!this.#hasOldLeader)
          log.error({ manager: address, reason: OLD_LEADER }, 'the cluster is too old for this node')
        this.#hasOldLeader = true
        await sleep(clock, OLD_LEADER_PAUSE_MS, signal)
        return
      case 'clone':
        throw cloneError(this.#options.nodeId)
      case 'removed':
        throw new CodedError('NODE_REMOVED', end.reason || 'this node was removed from the cluster')
      case 'stopped':
        return
    }
  }

  async #runSession(opened: ManagerConnection, listener: SessionListener, signal: AbortSignal): Promise<SessionEnd> {
    const { manager, via, connection } = opened
    const { dialer, picker, contact, clock, goodbye, isFenced, onHeartbeat } = this.#options
    // On a slow line, the first answer waits behind the assignments, and each new session would begin them again. So a session that has
    // replaced an overdue one is not replaced in turn before it has had an answer.
    let mayReplace = opened !== this.#found
    this.#found = undefined
    // Standby connections go to all managers but the session's own. If the session is relayed, one goes to the leader too: once that direct
    // connection succeeds, the leader announces itself on it, and the relayed session ends.
    const isOther = ({ nodeId }: ManagerAddress): boolean => via !== undefined || nodeId !== connection.peer?.nodeId
    picker.reached(opened)
    this.#refusals.delete(manager.address)
    let welcome: Welcome | undefined
    const keepStandbys = (managers: readonly ManagerAddress[]): void =>
      this.#standbys.keep(welcome ? managers.filter(isOther) : [], welcome?.nodes)
    const session: Session = new Session({
      connection,
      contact,
      clock,
      hello: () => ({ ...listener.onConnected(), runId: this.#runId }),
      runsMs: () => realClock(clock).nowMs() - this.#startMs,
      answerMs: () => picker.timeoutMs,
      goodbye,
      isFenced,
      hasAllStandbys: () => this.#standbys.isComplete,
      onWelcome: (message) => {
        welcome = message
        this.#refusals.clear()
        this.#hasOldLeader = false
        this.#current = { session, manager, via }
        keepStandbys(message.managers)
        listener.onWelcome(message, this.#current)
      },
      onMessage: (message) => {
        if (message.kind === 'cluster') keepStandbys(message.managers)
        listener.onMessage(message, { session, manager, via })
      },
      onHeartbeat: (latencyMs) => {
        mayReplace = true
        onHeartbeat(latencyMs)
      },
      onOverdue: ({ beatMs }, overdue) => {
        const leader = { ...manager, nodeId: connection.peer?.nodeId ?? manager.nodeId }
        const onFound = (found: ManagerConnection): void => {
          this.#found = found
          session.drop('a heartbeat is overdue, and a new connection has opened')
        }
        if (mayReplace)
          void findWay({ dialer, clock, leader, managers: picker.managers, everyMs: beatMs, onFound }, overdue)
      },
    })
    // Switch to the new leader at once. An old leader that is cut off closes no connection, so its loss would show only
    // after a heartbeat period.
    this.#onCall = (leader) => {
      if (isOther(leader)) session.drop(`${leader.address} ${via ? 'leads, and needs no relay' : 'leads now'}`)
    }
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
