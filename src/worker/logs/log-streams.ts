// The log streams that a node sends to the leader: one task's log (from its container or the store), or a query's kept logs.

import { KEPT_LIMITS, KEPT_STREAM, type KeptQuery, selectLogs } from '../../api/logs/kept-logs.ts'
import { type Frame, joinFrames, withoutDetails } from '../../api/logs/log-frames.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import type { LogSearch } from '../../api/logs/log-search.ts'
import { DETAILS_FRAME } from '../../api/messages/dispatcher.ts'
import { errorCode } from '../../lib/errors.ts'
import { isEngineError } from '../docker/docker-over.ts'
import type { Executor, ObservedContainer } from '../executor.ts'
import { KeptLines } from './kept-lines.ts'
import type { LogKeeper } from './log-keeper.ts'

export interface LogStreamOptions {
  readonly executor: Pick<Executor, 'logs'>
  /** keeps the logs of ended tasks; undefined if the node keeps none */
  readonly logs?: LogKeeper | undefined
  readonly search: LogSearch
}

/** Streams one task's log from its container, or else from the log store. `container` is undefined if the task has none any more. */
export async function* taskLogStream(
  { executor, logs: keeper, search }: LogStreamOptions,
  { taskId, container }: { readonly taskId: string; readonly container: ObservedContainer | undefined },
  options: LogOptions,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  let refusal: Error | undefined
  if (container) {
    let hasBegun = false
    try {
      for await (const chunk of search.read((asked) => executor.logs(container, asked, signal), options, signal)) {
        hasBegun = true
        yield chunk
      }
      return
    } catch (error) {
      if (hasBegun || errorCode(error) !== 'ENGINE_ERROR') throw error
      // 404 and 409 mean that the container is being removed. Do not report them: a task that printed nothing has no kept log either.
      if (!isEngineError(error, 404) && !isEngineError(error, 409)) refusal = error as Error
    }
  }
  await keeper?.settled((coming) => coming.filter(({ origin }) => origin.taskId === taskId), signal)
  const log = keeper?.store.logs.get(taskId)
  if (!log && refusal) throw refusal
  if (!keeper || !log) return
  const lines = await KeptLines.open({ store: keeper.store, search, logs: [log], options, signal })
  if (options.details) yield DETAILS_FRAME
  for await (const portion of lines.read(options.tail === undefined ? undefined : await lines.tail(options.tail)))
    yield joinFrames(portion.map((line) => styled(line, options)))
}

/** Streams the kept logs that the query selects, merged by time. KEPT_STREAM describes the frames with metadata. */
export async function* keptLogStream(
  keeper: LogKeeper,
  search: LogSearch,
  { query, options }: { readonly query: KeptQuery; readonly options: LogOptions },
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  await keeper.settled((coming) => selectLogs(coming, query), signal)
  const logs = selectLogs(keeper.store.logs.values(), query)
  const origins = logs.map(({ origin }) => origin)
  yield joinFrames([jsonFrame(KEPT_STREAM.origins, origins)])
  const lines = await KeptLines.open({ store: keeper.store, search, logs, options, signal })
  const { tail: count = Infinity } = options
  const tail = count <= KEPT_LIMITS.tailLines ? await lines.tail(count) : undefined
  yield joinFrames([jsonFrame(KEPT_STREAM.times, tail?.timesUs ?? [])])
  let from = -1
  for await (const portion of lines.read(tail)) {
    const frames: Frame[] = []
    for (const line of portion) {
      if (line.from !== from) frames.push(jsonFrame(KEPT_STREAM.turn, line.from))
      from = line.from
      frames.push(styled(line, options))
    }
    yield joinFrames(frames)
  }
}

function styled(line: Frame, { details }: LogOptions): Frame {
  return details ? line : { stream: line.stream, payload: withoutDetails(line.payload) }
}

function jsonFrame(stream: number, value: unknown): Frame {
  return { stream, payload: Buffer.from(JSON.stringify(value)) }
}
