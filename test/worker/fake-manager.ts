// A manager for tests of the worker, on the simulated network. It answers as the test says, and records the messages.

import {
  type Assigned,
  type AssignedKey,
  DISPATCHER_PROTOCOL_VERSION,
  type HeartbeatPace,
  type ManagerMessage,
  type StreamFrame,
  type WorkerMessage,
} from '../../src/api/messages/dispatcher.ts'
import type { ManagerAddress } from '../../src/api/networks/manager-address.ts'
import { DEFAULT_NODE_RANGES } from '../../src/api/networks/node-ranges.ts'
import type { TaskStatus } from '../../src/api/objects.ts'
import { cleanUpOf, keptLogSettings, taskSocketOf } from '../../src/api/settings/cluster-settings.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../src/api/validation/defaults.ts'
import { decode, encode } from '../../src/lib/encoding/codec.ts'
import { type CloseInfo, type Connection, RELAY_PATH } from '../../src/lib/net/connection.ts'
import { Standbys } from '../../src/manager/standbys.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import type { ClusterMessage } from '../../src/worker/agent.ts'
import type { SimulatedNetwork } from '../sim/world/network.ts'

type Mode = { readonly kind: 'leads' } | { readonly kind: 'redirects'; readonly leader: ManagerAddress | undefined }

export class FakeManager {
  readonly address: ManagerAddress
  readonly heard: WorkerMessage[] = []
  readonly statuses = new Map<string, TaskStatus>()
  readonly closes: CloseInfo[] = []
  sessions = 0
  /** of all kinds, since the start */
  connections = 0
  pace: Partial<HeartbeatPace> = {}
  readonly standbys = new Standbys({
    view: { tasksOfNode: () => [] },
    gate: (decided) => decided(true),
    acceptSession: (connection, first) => {
      this.#accept(connection)
      this.#hear(messageOf(first), connection)
    },
  })
  mode: Mode = { kind: 'leads' }
  acknowledges = true
  periodMs = 5_000
  answersHeartbeats = true
  parts = 1
  managers: readonly ManagerAddress[]
  /** the content of a complete set */
  assigned: readonly Assigned[] = []
  /** frames of the streams that workers have opened */
  readonly frames: StreamFrame[] = []
  bulk: Connection | undefined
  /** the last one that a worker has opened */
  standby: Connection | undefined
  #session: Connection | undefined
  #sequence = 0

  constructor(network: SimulatedNetwork, name: string) {
    this.address = { nodeId: name, address: `${name}:2377` }
    this.managers = [this.address]
    const identity = { nodeId: name, clusterId: 'cluster1', role: 'manager' } as const
    network.listen(
      this.address.address,
      (connection, path) => {
        this.connections++
        if (path.startsWith(RELAY_PATH)) return `${path.slice(RELAY_PATH.length)}:2377`
        if (path === '/standby') this.standby = connection
        if (path === '/session') this.#accept(connection)
        else if (path === '/standby') this.standbys.accept(connection, this.mode.kind === 'leads')
        else this.#acceptBulk(connection)
        return undefined
      },
      identity,
    )
  }

  heardOf<K extends WorkerMessage['kind']>(kind: K): readonly Extract<WorkerMessage, { kind: K }>[] {
    return this.heard.filter((message): message is Extract<WorkerMessage, { kind: K }> => message.kind === kind)
  }

  lead(): void {
    this.mode = { kind: 'leads' }
    this.standbys.callAll()
  }

  state(taskId: string): string | undefined {
    return this.statuses.get(taskId)?.state
  }

  assign(set: readonly Assigned[], removed: readonly AssignedKey[] = [], skip = 0): void {
    const kept = this.assigned.filter((one) => !removed.some(({ id }) => one.kind === 'task' && one.task.id === id))
    const ids = new Set(set.flatMap((one) => (one.kind === 'task' ? [one.task.id] : [])))
    this.assigned = [...kept.filter((one) => one.kind !== 'task' || !ids.has(one.task.id)), ...set]
    this.#sequence += 1 + skip
    this.send({ kind: 'assignments', complete: false, more: false, sequence: this.#sequence, set, removed })
  }

  send(message: ManagerMessage): void {
    this.#session?.send(encode([DISPATCHER_PROTOCOL_VERSION, message]))
  }

  /** Sends the message `cluster`, with the default settings. */
  tellCluster(over: Partial<ClusterMessage>): void {
    this.send({
      kind: 'cluster',
      managers: this.managers,
      role: 'worker',
      availability: 'active',
      nodeLabels: {},
      rootDigest: '',
      taskSocket: taskSocketOf(undefined),
      cleanUp: cleanUpOf(undefined),
      keptImages: [],
      keptLogs: keptLogSettings(undefined),
      dataPathPort: DEFAULT_DATA_PATH_PORT,
      nodeRanges: DEFAULT_NODE_RANGES,
      ...over,
    })
  }

  sendRaw(value: unknown): void {
    this.#session?.send(encode(value))
  }

  close(code: number, reason = ''): void {
    this.#session?.close(code, reason)
  }

  frame(frame: StreamFrame): void {
    this.bulk?.send(encode([DISPATCHER_PROTOCOL_VERSION, frame]))
  }

  /** Sends the complete set, in as many parts as requested. */
  complete(): void {
    this.#sequence = 0
    const size = Math.max(1, Math.ceil(this.assigned.length / this.parts))
    for (let at = 0; at === 0 || at < this.assigned.length; at += size) {
      const more = at + size < this.assigned.length
      const set = this.assigned.slice(at, at + size)
      this.#sequence++
      this.send({ kind: 'assignments', complete: at === 0, more, sequence: this.#sequence, set, removed: [] })
    }
  }

  #accept(connection: Connection): void {
    connection.listen({
      onMessage: (bytes) => this.#hear(messageOf(bytes), connection),
      onClose: (info) => this.closes.push(info),
    })
  }

  #acceptBulk(connection: Connection): void {
    this.bulk = connection
    connection.listen({
      onMessage: (bytes) => this.frames.push((decode(bytes) as [number, StreamFrame])[1]),
      onClose: () => {},
    })
  }

  #hear(message: WorkerMessage, connection: Connection): void {
    this.heard.push(message)
    switch (message.kind) {
      case 'hello': {
        this.#session = connection
        const { mode, managers } = this
        if (mode.kind === 'redirects') {
          this.send({ kind: 'redirect', leader: mode.leader, managers })
          return
        }
        this.sessions++
        const sessionId = `${this.address.nodeId}-session-${this.sessions}`
        this.send({
          kind: 'welcome',
          sessionId,
          heartbeatMs: this.periodMs,
          silenceMs: this.periodMs,
          managers,
          featureLevel: OWN_FEATURE_LEVEL,
          nodes: 1,
        })
        this.complete()
        return
      }
      case 'heartbeat':
        if (this.answersHeartbeats && !message.quiet)
          this.send({ kind: 'heartbeat-ack', sequence: message.sequence, ...this.pace })
        return
      case 'status':
        if (!this.acknowledges) return
        for (const { taskId, status } of message.updates) this.statuses.set(taskId, status)
        this.send({ kind: 'status-ack', sequence: message.sequence })
        return
      case 'resync':
        this.complete()
        return
      case 'attach':
      case 'detach':
      case 'data-path':
      case 'programmed':
      case 'describe':
      case 'goodbye':
      case 'leaving':
      case 'witness':
      case 'image-request':
      case 'present':
      case 'clone':
      case 'managers':
      case 'applied':
        return
    }
  }
}

function messageOf(bytes: Uint8Array): WorkerMessage {
  return (decode(bytes) as [number, WorkerMessage])[1]
}
