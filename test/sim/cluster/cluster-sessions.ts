// Checks the start of each session: whatever the leader has left out, the worker then has exactly what the leader's store implied.
// A worker below the floor gets no session at all.

import { isDeepStrictEqual } from 'node:util'
import { OLDEST_LEVEL } from '../../../src/api/feature-levels.ts'
import type { Assigned, ManagerMessage, STANDBY_CALL } from '../../../src/api/messages/dispatcher.ts'
import { OBJECTS } from '../../../src/api/messages/resumption.ts'
import { decode } from '../../../src/lib/encoding/codec.ts'
import type { Connection } from '../../../src/lib/net/connection.ts'
import { AssignmentSet } from '../../../src/manager/dispatcher/assignment-set.ts'
import type { Store } from '../../../src/manager/store/store.ts'
import { EMPTY_STATE } from '../../../src/overlay/records/desired-state.ts'
import type { Agent } from '../../../src/worker/agent.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { expectedRecords, recordsOf } from './cluster-data-plane.ts'

export interface SessionWatchOptions {
  mark(branch: string): void
  fail(error: unknown): void
}

export class SessionWatch {
  readonly #cluster: SessionWatchOptions
  /** by session */
  readonly #expected = new Map<string, readonly Assigned[]>()

  constructor(cluster: SessionWatchOptions) {
    this.#cluster = cluster
  }

  /** Call this before the manager gets the connection. */
  onManager(connection: Connection, store: Store): void {
    const nodeId = connection.peer?.nodeId ?? ''
    const send = connection.send.bind(connection)
    let isCalled = false
    let welcome: { readonly sessionId: string; readonly index: number } | undefined
    connection.send = (bytes) => {
      const message = messageOf<ManagerMessage | typeof STANDBY_CALL>(bytes)
      if (message.kind === 'leads') isCalled = true
      if (message.kind === 'welcome') welcome = { sessionId: message.sessionId, index: store.index }
      if (message.kind === 'assignments' && welcome) {
        connection.send = send
        if (isCalled) this.#cluster.mark('a standby connection becomes a session')
        if (store.index > welcome.index) this.#cluster.mark('the store changes between welcome and assignments')
        const { set } = new AssignmentSet(nodeId, { get: () => undefined }).complete(store)
        this.#expected.set(welcome.sessionId, [...set, ...expectedRecords(store, nodeId)])
      }
      send(bytes)
    }
  }

  /** Call this before the agent gets the connection. */
  onWorker(connection: Connection, agent: Agent, featureLevel: number): void {
    let sessionId = ''
    afterMessages<ManagerMessage>(connection, (message) => {
      if (message.kind === 'welcome') sessionId = message.sessionId
      if (message.kind === 'welcome' && featureLevel < OLDEST_LEVEL)
        this.#cluster.fail(new ClusterViolation('a node below the floor gets no session', `level ${featureLevel}`))
      if (message.kind !== 'assignments' || message.more) return 'more'
      const expected = this.#expected.get(sessionId) ?? []
      this.#expected.delete(sessionId)
      const { kept = [], digests = [] } = message.summary ?? {}
      if (kept.length > 0) this.#cluster.mark(`a session resumes ${digests.length > 0 ? 'in part' : 'whole'}`)
      if (kept.length > 0 && !kept.includes(OBJECTS)) this.#cluster.mark('a session resumes without its objects')
      if (agent.connectedTo) this.#compare(expected, [...agent.objects(), ...recordsOf(agent.records() ?? EMPTY_STATE)])
      return 'done'
    })
  }

  #compare(expected: readonly Assigned[], found: readonly Assigned[]): void {
    const [ours, theirs] = [expected.flatMap(comparable), found.flatMap(comparable)]
    const firstOnlyIn = (some: readonly unknown[], others: readonly unknown[]) =>
      JSON.stringify(some.find((one) => !others.some((other) => isDeepStrictEqual(one, other))))
    const [missing, left] = [firstOnlyIn(ours, theirs), firstOnlyIn(theirs, ours)]
    if (missing || left)
      this.#cluster.fail(new ClusterViolation('a resumed session is complete', `missing: ${missing}; left: ${left}`))
  }
}

/**
 * Statuses travel the other way, secrets of drivers are not in the store, and holds depend on the time too (cluster-holds.ts). The marks
 * of a database and of a copy matter only until a task runs, and are not withdrawn then.
 */
function comparable(one: Assigned): readonly unknown[] {
  if (one.kind === 'secret' && one.secret.id.includes('.')) return []
  if (one.kind === 'overlay-service') return [JSON.parse(JSON.stringify({ ...one.service, hold: undefined }))]
  const ignored = { status: 0, statusVersion: 0, keepsDatabase: 0, hasRunElsewhere: 0, isOfCopy: 0 }
  const plain = one.kind === 'task' ? { ...one.task, ...ignored, meta: one.task.meta.version } : one
  return [JSON.parse(JSON.stringify(plain))]
}

function messageOf<Message>(bytes: Uint8Array): Message {
  return (decode(bytes) as [number, Message])[1]
}

/** Calls `handled` after the connection's owner has handled each message, until it has seen enough. */
function afterMessages<Message>(connection: Connection, handled: (message: Message) => 'more' | 'done'): void {
  const listen = connection.listen.bind(connection)
  let wants = true
  connection.listen = ({ onMessage, onClose }) =>
    listen({
      onMessage: (bytes) => {
        onMessage(bytes)
        if (wants) wants = handled(messageOf(bytes)) === 'more'
      },
      onClose,
    })
}
