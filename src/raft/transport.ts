// The interface between a RaftNode and the other members. ConnectionRaftTransport implements it over connections to
// their control ports; the simulator runs the same class over a simulated network.

import type { Member, Message, RaftId } from './types.ts'

export interface TransportHandlers {
  /** Delivers well-formed messages in the order in which they were sent. `from` is the id that the sender claims to have. */
  readonly onMessages: (from: RaftId, messages: readonly Message[]) => void
  /** Messages to `peer` were dropped or may be lost. */
  readonly onUnreachable: (peer: RaftId) => void
  /**
   * The connection to `peer` has closed, and an immediate reconnect has failed or has reached a new process. `refused`
   * is true if the old process has certainly ended.
   */
  readonly onConnectionLost: (peer: RaftId, refused: boolean) => void
  /** `peer` refuses this node, because this node was removed or demoted, or its certificate is not valid. */
  readonly onForbidden: (peer: RaftId) => void
  /**
   * Receives a snapshot. The sender sends more chunks as the iterable is read. The promise must resolve when the
   * snapshot is installed or not needed. If it rejects, the sender is told.
   */
  readonly onSnapshot: (message: SnapshotMessage, chunks: AsyncIterable<Uint8Array>) => Promise<void>
}

export type SnapshotMessage = Extract<Message, { readonly kind: 'install-snapshot' }>

export interface RaftTransport {
  /** Called once, before all other methods. Messages can arrive from this call on. */
  start(handlers: TransportHandlers): void
  /** Sets the addresses of all members. Closes connections to removed members and to old addresses. */
  setMembers(members: readonly Member[]): void
  /** Queues messages and never throws. Messages that cannot be sent are dropped and reported with `onUnreachable`. */
  send(to: RaftId, messages: readonly Message[]): void
  /**
   * Sends a snapshot over its own connection. Resolves when the peer has installed it.
   * @throws {CodedError} RAFT_SNAPSHOT_FAILED (retryable)
   */
  sendSnapshot(message: SnapshotMessage, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>
  /** Closes all connections. No handler is called afterwards. */
  close(): void
}
