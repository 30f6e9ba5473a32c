// Streams from other nodes: logs, usage, and tunnels to their APIs.

import type { Duplex } from 'node:stream'
import type { KeptLogsRequest, ManagerAddress } from '../../../api/dispatcher.ts'
import type { AccessQuery } from '../../../api/http/access-log.ts'
import type { LogOptions } from '../../../api/logs/log-options.ts'
import type { Task } from '../../../api/objects.ts'
import type { UsageQuery } from '../../../api/observe/usage-report.ts'

export interface StreamAccess {
  /**
   * On the leader: the logs of one task, as the engine's multiplexed frames, until `signal` aborts. Each frame's payload begins with the
   * engine's RFC 3339 timestamp and a space; the API server removes the timestamp if the client did not ask for it.
   */
  taskLogs(task: Task, options: LogOptions, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** On the leader: asks a node to send or delete the task logs that it keeps, and returns its answer. Throws like `taskLogs`. */
  keptLogs(nodeId: string, request: KeptLogsRequest, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** On the leader: the requests that a proxy's task has served. Throws like `taskLogs`. */
  accessLog(task: Task, query: AccessQuery, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** On the leader: a node's UsageReport, encoded. Throws like `taskLogs`. */
  usage(nodeId: string, query: UsageQuery, signal: AbortSignal): AsyncIterable<Uint8Array>
  /**
   * On a manager: connects to the Docker API of swarmd on any node, including this one.
   * @throws {CodedError} NODE_UNREACHABLE, NO_LEADER, STREAM_TIMEOUT, NOT_MANAGER
   */
  dialNode(nodeId: string): Promise<Duplex>
  /**
   * On the leader: tells a node to open a tunnel to `manager`, which waits for the tunnel.
   * @throws {CodedError} NODE_UNREACHABLE
   */
  requestTunnel(nodeId: string, streamId: string, manager: ManagerAddress): void
}
