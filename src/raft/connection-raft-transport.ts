// Sends Raft messages between members over connections to their control ports. A member dials one connection to each
// peer for its messages, and another one for each snapshot, so that a snapshot never delays a heartbeat.

import { assert, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Connection, Dialer } from '../lib/net/connection.ts'
import type { Random } from '../lib/random.ts'
import type { Clock } from '../lib/time/clock.ts'
import { malformed } from './message-codec.ts'
import { type LinkLimits, PeerLink } from './peer-link.ts'
import { SnapshotReceiver, sendSnapshotStream, snapshotFailed } from './snapshot-stream.ts'
import type { RaftTransport, SnapshotMessage, TransportHandlers } from './transport.ts'
import {
  CLOSE_FORMAT,
  CLOSE_MALFORMED,
  CLOSE_REMOVED,
  CLOSE_WRONG_MEMBER,
  decodeFrame,
  encodeFrame,
  type Frame,
  type Hello,
} from './transport-frames.ts'
import type { Member, Message, RaftId } from './types.ts'

/**
 * The paths of Raft's connections. This transport dials peers with these paths. The control port passes incoming
 * connections with these paths to `accept`.
 */
export const RAFT_PATH = '/raft'
export const RAFT_SNAPSHOT_PATH = '/raft-snapshot'

export interface TransportLimits extends LinkLimits {
  /** how long a peer may take to process one chunk of a snapshot, or to install the snapshot after the last chunk */
  readonly snapshotIdleTimeoutMs: number
}

/**
 * `maxFrameBytes` has room for any single entry (at most 1 MiB) and is far below the 32 MiB that a connection accepts
 * as one message.
 */
const DEFAULT_TRANSPORT_LIMITS: TransportLimits = {
  maxFrameBytes: 2 * 1024 * 1024,
  maxQueueBytes: 16 * 1024 * 1024,
  dialTimeoutMs: 2_000,
  pingMs: 1_000,
  minBackoffMs: 50,
  maxBackoffMs: 1_000,
  snapshotIdleTimeoutMs: 20_000,
}

/** Decides with which members this one exchanges messages, by the level that each announces when it dials. */
export interface PeerLevels {
  readonly own: number
  /** Asked for every message. @param announced undefined if the member has announced none, or has not dialed yet */
  admits(member: RaftId, announced: number | undefined): boolean
  /** Called when a message of a member that is not admitted has been dropped. */
  ignored(member: RaftId): void
}

export interface ConnectionRaftTransportOptions {
  readonly id: RaftId
  /** where this member listens now; default: its address in the configuration */
  readonly address?: string
  readonly dialer: Dialer
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly limits?: Partial<TransportLimits>
  /** returns the node id that the member's certificate must contain; undefined if it is not known */
  readonly nodeIdOf?: (member: RaftId) => string | undefined
  /** undefined: every member is admitted */
  readonly levels?: PeerLevels
}

interface Incoming {
  readonly connection: Connection
  readonly snapshot: boolean
  from: RaftId | undefined
}

export class ConnectionRaftTransport implements RaftTransport {
  readonly #options: ConnectionRaftTransportOptions
  readonly #limits: TransportLimits
  readonly #links = new Map<RaftId, PeerLink>()
  readonly #incoming = new Set<Incoming>()
  readonly #abort = new AbortController()
  readonly #pong: Uint8Array
  #members = new Map<RaftId, string>()
  /**
   * Addresses that peers announced when they connected. They take precedence over the configuration: a new member has no configuration yet,
   * and a lagging member could otherwise not answer a leader whose address has changed.
   */
  readonly #hints = new Map<RaftId, string>()
  /** The peers whose announced address is not used now, because the configuration has replaced it since, or because it has failed. */
  readonly #doubted = new Set<RaftId>()
  readonly #removed = new Set<RaftId>()
  readonly #announced = new Map<RaftId, number | undefined>()
  #handlers: TransportHandlers | undefined

  constructor(options: ConnectionRaftTransportOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_TRANSPORT_LIMITS, ...options.limits }
    this.#pong = encodeFrame({ kind: 'pong', session: options.random.below(2 ** 31) })
  }

  start(handlers: TransportHandlers): void {
    assert(!this.#handlers, 'a transport is started once')
    this.#handlers = handlers
  }

  setMembers(members: readonly Member[]): void {
    const before = this.#members
    this.#members = new Map(members.map(({ id, address }) => [id, address]))
    for (const [id, address] of before) {
      if (this.#members.get(id) !== address && this.#hints.get(id) === address) this.#doubted.add(id)
      if (this.#members.has(id)) continue
      this.#removed.add(id)
      for (const incoming of this.#incoming)
        if (incoming.from === id) incoming.connection.close(CLOSE_REMOVED, 'removed from the cluster')
    }
    for (const id of this.#members.keys()) this.#removed.delete(id)
    this.#closeOutdatedLinks()
  }

  #closeOutdatedLinks(): void {
    for (const [id, link] of this.#links) {
      if (this.#addressOf(id) === link.address && !this.#removed.has(id)) continue
      this.#links.delete(id)
      link.close()
    }
  }

  send(to: RaftId, messages: readonly Message[]): void {
    if (this.#links.get(to)?.isFailing) this.#tryOtherAddress(to)
    // The link is dialed even without messages, because its hello tells the peer this member's level.
    this.#link(to)?.send(this.#admits(to) ? messages : [])
  }

  #admits(id: RaftId): boolean {
    return this.#options.levels?.admits(id, this.#announced.get(id)) ?? true
  }

  /**
   * Alternates between a peer's announced and configured address. Either can be outdated, and only a leader can correct the configuration,
   * which may not be electable without this peer.
   */
  #tryOtherAddress(id: RaftId): void {
    if (!this.#doubted.delete(id)) this.#doubted.add(id)
    this.#closeOutdatedLinks()
  }

  async sendSnapshot(message: SnapshotMessage, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const address = this.#addressOf(message.to)
    if (address === undefined) throw snapshotFailed(`${message.to} has no address`)
    if (!this.#admits(message.to)) throw snapshotFailed(`${message.to} is not admitted`)
    const either = AbortSignal.any([signal, this.#abort.signal])
    let connection: Connection
    try {
      connection = await this.#options.dialer.dial({
        ...this.#target(message.to, address),
        path: RAFT_SNAPSHOT_PATH,
        timeoutMs: this.#limits.dialTimeoutMs,
        signal: either,
      })
    } catch (error) {
      throw snapshotFailed(errorMessage(error), error)
    }
    await sendSnapshotStream({
      connection,
      hello: this.#hello(message.to),
      message,
      chunks,
      clock: this.#options.clock,
      idleTimeoutMs: this.#limits.snapshotIdleTimeoutMs,
      signal: either,
    })
  }

  /**
   * Accepts a connection that a peer has dialed with RAFT_PATH or RAFT_SNAPSHOT_PATH. The caller has verified that the
   * peer is a manager of this cluster.
   * @param from the only member that the peer may be; undefined if it may be any member
   */
  accept(connection: Connection, path: string, from?: RaftId): void {
    if (this.#abort.signal.aborted || !this.#handlers) {
      connection.close()
      return
    }
    const incoming: Incoming = { connection, snapshot: path === RAFT_SNAPSHOT_PATH, from: undefined }
    this.#incoming.add(incoming)
    let receiver: SnapshotReceiver | undefined
    connection.listen({
      onMessage: (bytes) => {
        if (!this.#incoming.has(incoming)) return
        try {
          const frame = decodeFrame(bytes, incoming.from ?? '', this.#options.id)
          if (incoming.from === undefined) receiver = this.#greet(incoming, frame, from)
          else if (receiver) receiver.receive(frame)
          else this.#receive(incoming, incoming.from, frame)
        } catch (error) {
          this.#refuse(incoming, error)
          receiver?.closed()
        }
      },
      onClose: () => {
        this.#incoming.delete(incoming)
        receiver?.closed()
      },
    })
  }

  /** Closes all connections with a peer. The peer may reconnect at once if it is still a member. */
  disconnect(id: RaftId): void {
    const link = this.#links.get(id)
    this.#links.delete(id)
    link?.close()
    for (const incoming of this.#incoming) if (incoming.from === id) incoming.connection.close()
  }

  close(): void {
    this.#abort.abort()
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
    for (const { connection } of this.#incoming) connection.close()
    this.#incoming.clear()
  }

  /**
   * Checks the first frame of a connection and closes the connection if the peer may not use it. Returns a receiver if
   * the connection transfers a snapshot.
   * @throws {CodedError} RAFT_MALFORMED
   */
  #greet(incoming: Incoming, frame: Frame, expected: RaftId | undefined): SnapshotReceiver | undefined {
    if (frame.kind !== 'hello' || frame.from === this.#options.id) throw malformed('no hello')
    if (frame.to !== this.#options.id || (expected !== undefined && frame.from !== expected)) {
      this.#close(incoming, CLOSE_WRONG_MEMBER, `this is ${this.#options.id}`)
      return undefined
    }
    if (this.#removed.has(frame.from)) {
      this.#close(incoming, CLOSE_REMOVED, 'removed from the cluster')
      return undefined
    }
    this.#announced.set(frame.from, frame.level)
    if (incoming.snapshot && !this.#admits(frame.from)) {
      this.#close(incoming, CLOSE_FORMAT, 'not admitted')
      return undefined
    }
    // A peer keeps at most one connection for messages and one for a snapshot. So an older connection of the same kind is closed: the peer
    // no longer uses it.
    for (const other of this.#incoming)
      if (other.from === frame.from && other.snapshot === incoming.snapshot) this.#close(other, 1000, 'replaced')
    incoming.from = frame.from
    if (frame.address !== '') this.#hints.set(frame.from, frame.address)
    this.#doubted.delete(frame.from)
    this.#closeOutdatedLinks()
    this.#links.get(frame.from)?.wake()
    // The peer may hold its messages back until it knows this member's level.
    if (frame.level !== undefined && !this.#links.has(frame.from)) this.#link(frame.from)?.send([])
    if (!incoming.snapshot) {
      this.#answer(incoming.connection)
      return undefined
    }
    return new SnapshotReceiver(incoming.connection, (message, chunks) => {
      assert(this.#handlers, 'a transport accepts once it is started')
      return this.#handlers.onSnapshot(message, chunks)
    })
  }

  #receive(incoming: Incoming, from: RaftId, frame: Frame): void {
    if (frame.kind === 'ping') {
      this.#answer(incoming.connection)
      return
    }
    if (frame.kind !== 'messages') throw malformed(frame.kind)
    // An install-snapshot message is valid only on a snapshot connection, which also carries the snapshot's content.
    if (frame.messages.some((message) => message.kind === 'install-snapshot'))
      throw malformed('a snapshot frame on the wrong connection')
    this.#links.get(from)?.heard()
    if (this.#admits(from)) this.#handlers?.onMessages(from, frame.messages)
    else this.#options.levels?.ignored(from)
  }

  #answer(connection: Connection): void {
    try {
      connection.send(this.#pong)
    } catch {
      // The connection is closing, or its buffer is full because the peer does not read. The error can be ignored, because the peer notices
      // that no answer arrives.
    }
  }

  #refuse(incoming: Incoming, error: unknown): void {
    const code = errorCode(error)
    // Errors with any other code are bugs of this program, not faults of the peer.
    if (code !== 'RAFT_MALFORMED' && code !== 'RAFT_FORMAT_UNKNOWN') throw error
    const { remoteAddress } = incoming.connection
    this.#options.log.warn(
      { from: incoming.from, remoteAddress, reason: errorMessage(error) },
      'refused a Raft connection',
    )
    if (code === 'RAFT_MALFORMED') this.#close(incoming, CLOSE_MALFORMED, 'malformed')
    else this.#close(incoming, CLOSE_FORMAT, 'unknown format version')
  }

  #close(incoming: Incoming, code: number, reason: string): void {
    this.#incoming.delete(incoming)
    incoming.connection.close(code, reason)
  }

  #addressOf(id: RaftId): string | undefined {
    const hint = this.#hints.get(id)
    return hint === undefined || this.#doubted.has(id) ? (this.#members.get(id) ?? hint) : hint
  }

  #hello(to: RaftId): Hello {
    const { id, address = this.#members.get(id) ?? '', levels } = this.#options
    return { kind: 'hello', from: id, to, address, ...(levels && { level: levels.own }) }
  }

  #target(id: RaftId, address: string): { readonly address: string; readonly nodeId?: string } {
    const nodeId = this.#options.nodeIdOf?.(id)
    return nodeId === undefined ? { address } : { address, nodeId }
  }

  #link(to: RaftId): PeerLink | undefined {
    const existing = this.#links.get(to)
    if (existing) return existing
    const address = this.#addressOf(to)
    if (address === undefined || address === '' || this.#removed.has(to) || this.#abort.signal.aborted) return undefined
    const { dialer, clock, random, log } = this.#options
    const link = new PeerLink({
      peer: to,
      path: RAFT_PATH,
      nodeId: undefined,
      ...this.#target(to, address),
      hello: () => this.#hello(to),
      dialer,
      clock,
      random,
      log,
      limits: this.#limits,
      events: {
        onUnreachable: () => this.#handlers?.onUnreachable(to),
        onLost: (refused) => this.#handlers?.onConnectionLost(to, refused),
        onForbidden: () => this.#handlers?.onForbidden(to),
      },
    })
    this.#links.set(to, link)
    return link
  }
}
