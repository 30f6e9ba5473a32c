// A message connection between two nodes, and the interface to open one. In production, these are WebSockets over mutual TLS
// (ws-connection.ts); the simulator implements them on virtual time.

import { CodedError } from '../errors.ts'

export interface CloseInfo {
  /** true if one side has closed the connection with `close`; false after a crash, a network failure or a kill */
  readonly clean: boolean
  readonly code: number
  readonly reason: string
}

/** The other end's identity, from its certificate. */
export interface PeerIdentity {
  readonly nodeId: string
  readonly clusterId: string
  readonly role: 'manager' | 'worker'
}

/**
 * An open, ordered and reliable message connection. After `listen`, messages arrive in order, one at a time. `onClose` is called exactly
 * once, even if this side closes the connection.
 */
export interface Connection {
  readonly peer: PeerIdentity | undefined
  readonly remoteAddress: string
  /** number of bytes that wait to be sent */
  readonly bufferedBytes: number
  /**
   * Queues one message. The caller must not change the message's bytes afterwards.
   * @throws {CodedError} CONNECTION_CLOSED; CONNECTION_FULL (retryable) if too many bytes are waiting; MESSAGE_TOO_LARGE
   */
  send(message: Uint8Array): void
  listen(handlers: {
    readonly onMessage: (message: Uint8Array) => void
    readonly onClose: (info: CloseInfo) => void
  }): void
  /**
   * Closes the connection after sending the queued messages. `code` is a WebSocket close code: 1000, or one of swarmd's
   * own codes from 4000 to 4999.
   */
  close(code?: number, reason?: string): void
  /** Drops the connection and all queued messages at once. */
  destroy(): void
}

/** A dial option: connect only if the other node is the leader. A follower refuses such a connection. */
export interface LeaderOnly {
  /** A longer timeout that applies once the other machine has accepted the TCP connection, because a leader may queue its connections. */
  readonly timeoutMs: number
}

/** Decides on the server whether to admit a `LeaderOnly` connection, and calls `decided` with the result. */
export type Gate = (decided: (isAdmitted: boolean) => void) => void

/** Path prefix for a relayed connection. The manager that receives it forwards it to the manager whose node id follows. */
export const RELAY_PATH = '/relay/'

export interface DialOptions {
  /** `host:port` of the other node's control port */
  readonly address: string
  /** kind of connection: `/raft`, `/session`, `/bulk` … */
  readonly path: string
  /** the node id that the other node's certificate must contain; otherwise the connection attempt fails */
  readonly nodeId?: string
  readonly timeoutMs: number
  /** how long `close` waits for the other side before it drops what is unsent; default: 5 s */
  readonly closeTimeoutMs?: number
  readonly leaderOnly?: LeaderOnly | undefined
  /** A manager that relays the connection to `nodeId`. The timeout applies to each of the two hops. */
  readonly via?: { readonly address: string; readonly nodeId: string } | undefined
  readonly signal?: AbortSignal
}

export interface Dialer {
  /**
   * @throws {CodedError} CONNECTION_REFUSED (details.refused is true if nobody listens at the address), CONNECTION_TIMEOUT,
   *   CONNECTION_UNTRUSTED (invalid certificate), CONNECTION_FORBIDDEN (the other node refuses this node, for example because it was
   *   removed)
   */
  dial(options: DialOptions): Promise<Connection>
}

/** Whether a dial failed before the other machine accepted the TCP connection. A manager that is only busy never fails this way. */
export function isUnreachable(failure: unknown): boolean {
  return failure instanceof CodedError && failure.details.unreachable === true
}
