// Idle connections that workers keep with each follower. The winner of an election calls its workers on them, and each then opens its
// session there. So nobody has to look for the leader, and the leader need not make a handshake with all workers at once.

import { DISPATCHER_PROTOCOL_VERSION, SESSION_CLOSE, STANDBY_CALL } from '../api/dispatcher.ts'
import { isFenced } from '../api/object-facts.ts'
import { encode } from '../lib/encoding/codec.ts'
import { CodedError } from '../lib/errors.ts'
import type { Connection, Gate } from '../lib/net/connection.ts'
import type { StoreView } from './store/types.ts'

export interface StandbysOptions {
  readonly view: Pick<StoreView, 'tasksOfNode'>
  /** Calls take their turns with the workers that dial. */
  readonly gate: Gate
  /** Takes over the connection, whose first message has arrived. */
  readonly acceptSession: (connection: Connection, first: Uint8Array) => void
}

export class Standbys {
  readonly #options: StandbysOptions
  /** by node */
  readonly #connections = new Map<string, Connection>()
  /** A second call might arrive within the session that the first one has caused. */
  readonly #called = new WeakSet<Connection>()

  constructor(options: StandbysOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#connections.size
  }

  /** Accepts a worker's `/standby` connection. The caller has checked the worker's certificate and node record. */
  accept(connection: Connection, isLeader: boolean): void {
    const nodeId = connection.peer?.nodeId ?? ''
    this.#connections.get(nodeId)?.close(SESSION_CLOSE.replaced, 'the node opened another standby connection')
    this.#connections.set(nodeId, connection)
    const release = (): boolean => this.#connections.get(nodeId) === connection && this.#connections.delete(nodeId)
    connection.listen({
      onMessage: (first) => {
        if (release()) this.#options.acceptSession(connection, first)
      },
      onClose: release,
    })
    if (isLeader) this.#call(connection)
  }

  /** Call this when this manager becomes the leader. Nodes come first whose tasks would stop without a leader. */
  callAll(): void {
    const { view } = this.#options
    const others: Connection[] = []
    for (const [nodeId, connection] of this.#connections) {
      if (view.tasksOfNode(nodeId).some(isFenced)) this.#call(connection)
      else others.push(connection)
    }
    for (const connection of others) this.#call(connection)
  }

  /** Call this when the trusted roots have changed: a later session must not rely on the old check of a certificate. */
  closeAll(): void {
    for (const connection of this.#connections.values()) connection.close(1000, 'the root certificates have changed')
    this.#connections.clear()
  }

  #call(connection: Connection): void {
    this.#options.gate((isAdmitted) => {
      const isWaiting = this.#connections.get(connection.peer?.nodeId ?? '') === connection
      if (!isAdmitted || !isWaiting || this.#called.has(connection)) return
      this.#called.add(connection)
      try {
        connection.send(encode([DISPATCHER_PROTOCOL_VERSION, STANDBY_CALL]))
      } catch (error) {
        // The connection is closing, and its worker will dial.
        if (!(error instanceof CodedError)) throw error
      }
    })
  }
}
