// Counts the responses and errors of one service's tasks in a proxy's access log. The leader uses them to evaluate a release.

import { type AnswerQuery, type Answers, addressKey, EARLIER, NO_ANSWERS, sumOf } from '../../api/http/answer-counts.ts'
import { sleep } from '../../lib/time/clock.ts'
import type { AccessLogSource } from './access-log-stream.ts'
import { parseLogLine } from './caddy-access-log.ts'
import { RollingLog } from './rolling-log.ts'

const POLL_MS = 1_000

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
          if (logged?.service !== service || logged.ts * 1e3 < sinceMs) continue
          // Skip responses from the proxy itself, such as redirects: no task was involved.
          const address = typeof logged.upstream === 'string' ? addressKey(logged.upstream) : undefined
          if (address === undefined) continue
          const key = logged.ts * 1e3 < beganMs ? EARLIER : address
          counts.set(key, sumOf(counts.get(key) ?? NO_ANSWERS, { requests: 1, errors: Number(logged.status >= 500) }))
        }
      }
      yield Buffer.from(`${JSON.stringify(Object.fromEntries(counts))}\n`)
      if (!isRunning()) return
      await sleep(clock, POLL_MS, signal)
    }
  } finally {
    await log.close()
  }
}
