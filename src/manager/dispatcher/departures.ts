// The leader's side of a planned stop of swarmd. The machine may be about to shut down, so new connections go to tasks on other nodes where
// possible. While swarmd is stopped, a process on the node (the witness, api/messages/witness.ts) reports whether the containers are still running.

import { DISPATCHER_PROTOCOL_VERSION, type ManagerMessage, SESSION_CLOSE } from '../../api/messages/dispatcher.ts'
import type { WitnessReport } from '../../api/messages/witness.ts'
import type { Node, Task } from '../../api/objects.ts'
import { hasClientAffinity } from '../../api/services/service-labels.ts'
import { TIMES, timesAt } from '../../api/times.ts'
import { encode } from '../../lib/encoding/codec.ts'
import type { Connection } from '../../lib/net/connection.ts'
import { type Clock, formatTime, type Timer } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { isBypassed } from '../tasks/missing-node.ts'
import { getsTraffic } from '../tasks/serving.ts'
import type { DataPlaneDispatch } from './data-plane-dispatch.ts'
import type { Liveness } from './liveness.ts'
import type { Session } from './session.ts'

export interface DeparturesOptions {
  readonly view: StoreView
  readonly sessions: ReadonlyMap<string, Session>
  readonly liveness: Liveness
  readonly dataPlane: Pick<DataPlaneDispatch, 'bypass' | 'gone'>
  readonly heartbeatMs: () => number
  /** Changes the node's record. Never rejects. */
  readonly write: (nodeId: string, change: (node: Node) => Node | undefined) => Promise<void>
  readonly clock: Clock
}

interface WitnessState {
  readonly connection: Connection
  readonly report: WitnessReport
  readonly silence: Timer
  readonly heardMs: number
  isConnected: boolean
}

export class Departures {
  readonly #options: DeparturesOptions
  readonly #leaving = new WeakSet<Session>()
  readonly #witnesses = new Map<string, WitnessState>()

  constructor(options: DeparturesOptions) {
    this.#options = options
  }

  /** Call this when a worker announces its stop. Marks its node as away, and routes new connections around the node. */
  async leaves(session: Session): Promise<void> {
    const { view, dataPlane, write } = this.#options
    const { nodeId } = session
    if (this.#leaving.has(session)) return
    this.#leaving.add(session)
    await write(nodeId, (node) => this.#away(node, TIMES.plannedStopMs))
    const tasks = view.tasksOfNode(nodeId).filter((task) => hasOtherServingTask(view, task))
    dataPlane.bypass(nodeId, tasks, () => session.send({ kind: 'bypassed', taskIds: tasks.map(({ id }) => id) }))
  }

  /**
   * Call this for each heartbeat. After a planned stop, a node counts as back only at its first heartbeat, and not at its `hello`, because
   * only then has it reported which containers have ended.
   */
  beats(session: Session): void {
    const { view, write, clock } = this.#options
    if (view.get('node', session.nodeId)?.awayUntil === undefined || this.#leaving.has(session)) return
    void write(session.nodeId, ({ awayUntil: _until, stoppingTaskIds: _ids, ...node }) =>
      node.manager ? { ...node, returnedAt: formatTime(clock.wallMs()) } : node,
    )
  }

  witnessReported(nodeId: string, connection: Connection, sequence: number, report: WitnessReport): void {
    const { heartbeatMs, clock } = this.#options
    const before = this.#witnesses.get(nodeId)
    before?.silence.cancel()
    const silence = clock.setTimer(timesAt(heartbeatMs()).downMs, () => this.#silent(nodeId, connection))
    this.#witnesses.set(nodeId, { connection, report, silence, heardMs: clock.nowMs(), isConnected: true })
    if (before && before.connection !== connection) before.connection.destroy()
    const answer: ManagerMessage = { kind: 'heartbeat-ack', sequence }
    connection.send(encode([DISPATCHER_PROTOCOL_VERSION, answer]))
    if (!this.#options.sessions.has(nodeId)) this.#applyReport(nodeId, report)
  }

  #applyReport(nodeId: string, report: WitnessReport): void {
    const { liveness, dataPlane, clock } = this.#options
    if (report.state === 'shut-down') {
      dataPlane.gone(nodeId)
      this.#writeAbsent(nodeId, (node) => this.#shutDown(node, report.stoppingTaskIds))
    } else if (this.#isAwaited(nodeId)) {
      liveness.witnessed(nodeId, clock.nowMs(), Math.min(report.graceMs, report.silenceMs))
      this.#writeAbsent(nodeId, (node) => (node.awayUntil ? undefined : this.#away(node, report.graceMs)))
    }
  }

  /** Call this when a session has ended and its worker has left a witness running. The witness's last report takes effect now. */
  sessionEnded(nodeId: string): void {
    const witness = this.#witnesses.get(nodeId)
    if (witness && (witness.isConnected || witness.report.state === 'shut-down'))
      this.#applyReport(nodeId, witness.report)
  }

  /**
   * Call this when any connection has closed. If it was the connection of a node's witness and was closed from that side, the node's
   * machine is still running, so swarmd gets the rest of its grace period to return.
   */
  closed(nodeId: string, connection: Connection): void {
    const { liveness, clock } = this.#options
    const witness = this.#witnesses.get(nodeId)
    if (witness?.connection !== connection) return
    witness.isConnected = false
    const { report, heardMs } = witness
    if (report.state === 'running' && clock.nowMs() - heardMs <= TIMES.witnessClosedMs && this.#isAwaited(nodeId))
      liveness.closed(nodeId, heardMs, report.graceMs)
  }

  clear(): void {
    const witnesses = [...this.#witnesses.values()]
    this.#witnesses.clear()
    for (const { connection, silence } of witnesses) {
      silence.cancel()
      connection.close(SESSION_CLOSE.leadershipLost, 'this manager is no longer the leader')
    }
  }

  #isAwaited(nodeId: string): boolean {
    const node = this.#options.view.get('node', nodeId)
    return node !== undefined && node.status.state !== 'down' && !this.#options.sessions.has(nodeId)
  }

  #silent(nodeId: string, connection: Connection): void {
    this.#witnesses.delete(nodeId)
    connection.destroy()
    this.#writeAbsent(nodeId, ({ stoppingTaskIds: _ids, ...node }) => node)
  }

  #writeAbsent(nodeId: string, change: (node: Node) => Node | undefined): void {
    const { sessions, write } = this.#options
    void write(nodeId, (node) => (sessions.has(nodeId) ? undefined : change(node)))
  }

  #away(node: Node, graceMs: number): Node {
    return { ...node, awayUntil: formatTime(this.#options.clock.wallMs() + Math.min(graceMs, TIMES.plannedStopMs)) }
  }

  #shutDown(node: Node, stoppingTaskIds: readonly string[]): Node | undefined {
    if (node.status.state === 'down') return node.stoppingTaskIds && { ...node, stoppingTaskIds }
    return {
      ...(node.awayUntil ? node : this.#away(node, TIMES.plannedStopMs)),
      status: { ...node.status, state: 'down', message: 'node has shut down' },
      downSince: formatTime(this.#options.clock.wallMs()),
      stoppingTaskIds,
    }
  }
}

/** Whether a task on another node can take over this task's new connections. */
function hasOtherServingTask(view: StoreView, task: Task): boolean {
  const service = view.get('service', task.serviceId)
  if (!service || hasClientAffinity(service.spec.Labels) || !getsTraffic(task) || task.attachments.length === 0)
    return false
  return view.tasksOfService(service.id).some((other) => {
    const node = view.get('node', other.nodeId)
    return getsTraffic(other) && node?.status.state !== 'down' && !(node && isBypassed(node))
  })
}
