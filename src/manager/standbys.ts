// Idle connections that workers keep with each follower. A follower that becomes the leader sends a message (a "call") on each connection,
// and the worker then opens its session on that connection. So workers need not search for the leader, and the leader avoids a TLS
// handshake with all workers at once.

import { DISPATCHER_PROTOCOL_VERSION, SESSION_CLOSE, STANDBY_CALL } from '../api/messages/dispatcher.ts'
import { isFenced } from '../api/object-facts.ts'
import { encode } from '../lib/encoding/codec.ts'
import { CodedError } from '../lib/errors.ts'
import type { Connection, Gate } from '../lib/net/connection.ts'
import type { StoreView } from './store/types.ts'

export interface StandbysOptions {
  readonly view: Pick<StoreView, 'tasksOfNode'>
  /** Limits the rate at which workers are told to open their session. The same gate admits the workers that open a new connection. */
  readonly gate: Gate
  /** Takes over the connection, whose first message has arrived. */
  readonly acceptSession: (connection: Connection, first: Uint8Array) => void
}

export class Standbys {
  readonly #options: StandbysOptions
  /** the standby connections, by node id */
  readonly #connections = new Map<string, Connection>()
  /** Each connection is called only once: a second call could arrive after the worker has opened its session on it. */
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

  /** Call this when this manager becomes the leader. Nodes with tasks that stop when they lose contact with the leader are called first. */
  callAll(): void {
    const { view } = this.#options
    const others: Connection[] = []
    for (const [nodeId, connection] of this.#connections) {
      if (view.tasksOfNode(nodeId).some(isFenced)) this.#call(connection)
      else others.push(connection)
    }
    for (const connection of others) this.#call(connection)
  }

  /** Call this when the trusted roots have changed: these connections were verified with the old roots, so no session may use them. */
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
        // The connection is closing. The worker will open a new one.
        if (!(error instanceof CodedError)) throw error
      }
    })
  }
}
