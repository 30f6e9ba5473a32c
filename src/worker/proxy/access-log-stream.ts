// Streams one proxy's access log to a manager: either its entries, or counts of the responses and errors of one service's tasks. The leader
// uses these counts to evaluate a release.

import { type AccessQuery, matchesQuery } from '../../api/http/access-log.ts'
import { type AnswerQuery, type Answers, addressKey, EARLIER, NO_ANSWERS, sumOf } from '../../api/http/answer-counts.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { accessEntry, parseLogLine } from './access-log.ts'
import { RollingLog } from './rolling-log.ts'

export interface AccessLogSource {
  readonly folder: string
  readonly isRunning: () => boolean
  readonly clock: Clock
}

const POLL_MS = 250
/** A safety margin for skipping old log files: a file's modification time can be a little earlier than the time of its last line. */
const FILE_TIME_MS = 2_000

/**
 * Yields one AccessEntry per line, as JSON. An empty line follows the past requests. Without `follow` the stream ends there; otherwise it
 * continues until the proxy stops or `signal` aborts.
 */
export async function* accessLogStream(
  { folder, isRunning, clock }: AccessLogSource,
  query: AccessQuery,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const { sinceMs, tail, follow } = query
  const log = new RollingLog(folder, clock)
  const matching = (lines: readonly string[]): readonly string[] =>
    lines.flatMap((line) => {
      const logged = parseLogLine(line)
      const entry = logged && logged.ts * 1e3 >= sinceMs && accessEntry(logged)
      return entry && matchesQuery(entry, query) ? [`${JSON.stringify(entry)}\n`] : []
    })
  async function* news(): AsyncIterable<Uint8Array> {
    for await (const lines of log.read(signal)) {
      const text = matching(lines).join('')
      if (text !== '') yield Buffer.from(text)
    }
  }
  try {
    await log.skipUntil(tail === 0 ? Infinity : sinceMs - FILE_TIME_MS)
    if (tail === undefined) yield* news()
    else if (tail > 0) {
      let last: readonly string[] = []
      for await (const lines of log.read(signal)) last = [...last, ...matching(lines)].slice(-tail)
      for (const line of last) yield Buffer.from(line)
    }
    yield Buffer.from('\n')
    for (let goesOn = follow; goesOn && !signal.aborted; ) {
      await sleep(clock, POLL_MS, signal)
      goesOn = isRunning()
      yield* news()
    }
  } finally {
    await log.close()
  }
}

const COUNT_POLL_MS = 1_000

/** Yields one AnswerCounts per line; the first covers past requests. The stream ends when the proxy stops or `signal` aborts. */
export async function* answerCountStream(
  { folder, isRunning, clock }: AccessLogSource,
  { service, sinceMs, beganMs }: AnswerQuery,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const log = new RollingLog(folder, clock)
  try {
    await log.skipUntil(sinceMs)
    while (!signal.aborted) {
      const counts = new Map<string, Answers>()
      for await (const lines of log.read(signal)) {
        for (const logged of lines.map(parseLogLine)) {
          if (logged?.service !== service || logged.external || logged.ts * 1e3 < sinceMs) continue
          // Skip responses from the proxy itself, such as redirects: no task was involved.
          const address = typeof logged.upstream === 'string' ? addressKey(logged.upstream) : undefined
          if (address === undefined) continue
          const key = logged.ts * 1e3 < beganMs ? EARLIER : address
          counts.set(key, sumOf(counts.get(key) ?? NO_ANSWERS, { requests: 1, errors: Number(logged.status >= 500) }))
        }
      }
      yield Buffer.from(`${JSON.stringify(Object.fromEntries(counts))}\n`)
      if (!isRunning()) return
      await sleep(clock, COUNT_POLL_MS, signal)
    }
  } finally {
    await log.close()
  }
}
