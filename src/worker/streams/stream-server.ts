// Serves the node streams that managers request: logs of tasks and of proxies, usage, probes, tunnels to this node's API, and commands.

import type { Duplex } from 'node:stream'
import type { LogOptions } from '../../api/logs/log-options.ts'
import { LogSearch } from '../../api/logs/log-search.ts'
import type { ManagerMessage, StreamRequest } from '../../api/messages/dispatcher.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { PROXY_SERVICE } from '../../api/routes/route.ts'
import { encode } from '../../lib/encoding/codec.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Connection, type Dialer, isUnreachable } from '../../lib/net/connection.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import { engineAnswer } from '../docker/container-logs.ts'
import type { Executor } from '../executor.ts'
import { keptLogStream, type LogStreamOptions, taskLogStream } from '../logs/log-streams.ts'
import { accessLogStream, answerCountStream } from '../proxy/access-log-stream.ts'
import { dialManager, type ManagerRoute } from '../session/dial-manager.ts'
import type { TaskManager } from '../tasks/task-manager.ts'
import type { UsageMonitor } from '../usage/usage-monitor.ts'
import { serveStream, serveTunnel, spliced } from './node-stream.ts'
import { type CommandParts, serveCommand } from './serve-command.ts'

export interface StreamServerOptions extends Omit<StreamSourceOptions, 'search'>, CommandParts {
  readonly executor: StreamSourceOptions['executor'] & Pick<Executor, 'fetchImage'>
  readonly dialer: Dialer
  readonly localApi: (() => Promise<Duplex>) | undefined
  readonly log: Log
}

type OpenStream = Extract<ManagerMessage, { kind: 'open-stream' }>

const STREAMS_MAX = 128

export class StreamServer {
  readonly #options: StreamServerOptions & StreamSourceOptions
  #streams = 0

  constructor(options: StreamServerOptions) {
    this.#options = { ...options, search: new LogSearch(options.clock) }
  }

  /**
   * Connects to the manager that wants the stream, and serves the stream until it ends.
   * @param leader the address of the session's leader, and the follower that relays to it, if any
   */
  async serve({ streamId, request, manager }: OpenStream, leader: ManagerRoute, signal: AbortSignal): Promise<void> {
    const { localApi, volumes, log } = this.#options
    const connection = await this.#dial(manager, leader, signal)
    if (connection instanceof CodedError) {
      log.warn({ streamId, err: connection.message }, 'could not open a node stream')
      return
    }
    // Links do not count here: they have their own limit, and a transfer also works without a link.
    const weight = request.kind === 'volume' && request.order.kind === 'link' ? 0 : 1
    const full = this.#streams >= STREAMS_MAX
    const source = (inner: AbortSignal) => (full ? exhausted() : streamSource(this.#options, request, inner))
    this.#streams += weight
    try {
      if (request.kind === 'tunnel' && localApi && !full) {
        await serveTunnel(connection, streamId, async (tunnel) => spliced(tunnel, await localApi(), signal))
      } else if (request.kind === 'volume' && volumes && !full) {
        await serveTunnel(connection, streamId, (tunnel) => serveCommand(this.#options, request.order, tunnel, signal))
      } else await serveStream(connection, streamId, source, signal)
    } finally {
      this.#streams -= weight
    }
  }

  async #dial(
    follower: ManagerAddress | undefined,
    leader: ManagerRoute,
    signal: AbortSignal,
  ): Promise<Connection | CodedError> {
    const dial = (route: ManagerRoute, isBusy: boolean) =>
      dialManager(this.#options.dialer, { ...route, path: '/bulk', isBusy, signal })
    // The last attempt gets the long timeout. All attempts together fit into the time for which a manager waits.
    if (!follower) return dial(leader, true)
    const direct = await dial({ manager: follower }, false)
    if (isUnreachable(direct)) return dial({ manager: follower, via: leader.via ?? leader.manager }, true)
    return errorCode(direct) === 'CONNECTION_TIMEOUT' ? dial({ manager: follower }, true) : direct
  }
}

/** A stream that only reports to the manager that this node serves too many streams. */
async function* exhausted(): AsyncIterable<Uint8Array> {
  yield* []
  throw new CodedError('STREAMS_EXHAUSTED', `this node already serves ${STREAMS_MAX} streams`)
}

export interface StreamSourceOptions extends LogStreamOptions {
  readonly executor: Pick<Executor, 'logs' | 'accessLogFolder'>
  readonly dataPlane: Pick<DataPlane, 'probe'> | undefined
  readonly tasks: Pick<TaskManager, 'container' | 'isUnseen' | 'waitForContainer'>
  readonly usage?: Pick<UsageMonitor, 'report'> | undefined
  readonly clock: Clock
}

/** @throws {CodedError} DATA_PLANE_UNAVAILABLE, STREAM_UNKNOWN, and errors of the source */
export async function* streamSource(
  options: StreamSourceOptions,
  request: StreamRequest,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const { executor, dataPlane, tasks, logs, search, clock } = options
  switch (request.kind) {
    case 'task-logs': {
      const container = await containerOf(tasks, request, signal)
      if (!signal.aborted) yield* taskLogStream(options, { taskId: request.taskId, container }, request.options, signal)
      return
    }
    case 'kept-logs':
      if (!logs) break
      return yield* keptLogStream(logs, search, request, signal)
    case 'delete-logs':
      if (!logs) break
      yield Buffer.from(
        String(await (request.stack ? logs.deleteStack(request.stack) : logs.delete(request.serviceName))),
      )
      return
    case 'access-log': {
      const { taskId, query } = request
      const container = await containerOf(tasks, { taskId, options: query }, signal)
      const findFolder = async () => container && (await executor.accessLogFolder?.(container))
      const folder = await (query.follow ? findFolder() : engineAnswer(clock, signal, findFolder))
      const isRunning = (): boolean => ['created', 'running'].includes(tasks.container(taskId)?.state ?? '')
      if (folder) yield* accessLogStream({ folder, isRunning, clock }, query, signal)
      else if (isRunning())
        throw new CodedError(
          'NO_ACCESS_LOG',
          `an older swarmd has started its proxy: run "swarmctl service update --force ${PROXY_SERVICE}"`,
        )
      return
    }
    case 'answer-counts': {
      const container = tasks.container(request.taskId)
      const folder = container && (await executor.accessLogFolder?.(container))
      const isRunning = (): boolean => tasks.container(request.taskId)?.state === 'running'
      if (container && !folder) throw new CodedError('NO_ACCESS_LOG', 'its proxy writes no access log')
      if (folder) yield* answerCountStream({ folder, isRunning, clock }, request.query, signal)
      return
    }
    case 'usage':
      if (!options.usage) break
      yield encode(await options.usage.report(request.query, signal))
      return
    case 'probe':
      if (!dataPlane) throw new CodedError('DATA_PLANE_UNAVAILABLE', 'this node has no data plane')
      yield Buffer.from(JSON.stringify(await dataPlane.probe(request.request, signal)))
      return
    case 'volume':
    case 'tunnel': // a tunnel carries data in both directions: see `serveTunnel`
      break
  }
  // A newer manager may request a kind of stream that this version does not know.
  throw new CodedError('STREAM_UNKNOWN', 'this node does not know this kind of stream')
}

async function containerOf(
  tasks: StreamSourceOptions['tasks'],
  { taskId, options }: { readonly taskId: string; readonly options: Pick<LogOptions, 'follow'> },
  signal: AbortSignal,
) {
  if (options.follow) return await tasks.waitForContainer(taskId, signal)
  if (tasks.isUnseen(taskId)) throw new CodedError('ENGINE_UNAVAILABLE', 'the Docker Engine does not answer')
  return tasks.container(taskId)
}
