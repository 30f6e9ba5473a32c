// Provides the data of streams that managers can request from this node: logs of tasks and of proxies, usage, and results of network probes.

import type { StreamRequest } from '../../api/dispatcher.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import { PROXY_SERVICE } from '../../api/routes/route.ts'
import { encode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import { engineAnswer } from '../docker/engine-answer.ts'
import type { Executor } from '../executor.ts'
import { keptLogStream, type LogStreamOptions, taskLogStream } from '../logs/log-streams.ts'
import { accessLogStream } from '../proxy/access-log-stream.ts'
import { answerCountStream } from '../proxy/answer-count-stream.ts'
import type { ProxyKeeper } from '../proxy/proxy-keeper.ts'
import type { TaskManager } from '../tasks/task-manager.ts'
import type { UsageMonitor } from '../usage/usage-monitor.ts'

export interface StreamSourceOptions extends LogStreamOptions {
  readonly executor: Pick<Executor, 'logs' | 'accessLogFolder'>
  readonly dataPlane: Pick<DataPlane, 'probe'> | undefined
  readonly tasks: Pick<TaskManager, 'container' | 'waitForContainer'>
  readonly proxies: Pick<ProxyKeeper, 'lacksTable'> | undefined
  readonly usage?: Pick<UsageMonitor, 'report'> | undefined
  readonly clock: Clock
}

/** @throws {CodedError} DATA_PLANE_UNAVAILABLE, STREAM_UNKNOWN, and errors of the source */
export async function* streamSource(
  options: StreamSourceOptions,
  request: StreamRequest,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const { executor, dataPlane, tasks, proxies, logs, search, clock } = options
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
      yield Buffer.from(String(await logs.delete(request.serviceName)))
      return
    case 'access-log': {
      const { taskId, query } = request
      const container = await containerOf(tasks, { taskId, options: query }, signal)
      const findFolder = async () => container && (await executor.accessLogFolder?.(container))
      const folder = await (query.follow ? findFolder() : engineAnswer(clock, signal, findFolder))
      const isRunning = (): boolean => ['created', 'running'].includes(tasks.container(taskId)?.state ?? '')
      if (folder && proxies?.lacksTable(taskId))
        throw new CodedError(
          'NO_ACCESS_LOG',
          'its proxy runs a Caddy before 2.9, which writes no access log: see the cluster label io.swarmctl.http.image',
        )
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
  return options.follow ? await tasks.waitForContainer(taskId, signal) : tasks.container(taskId)
}
