// Reads the logs of a task's container as log frames (see multiplexed.ts): one message with its timestamp in each.

import { DETAILS_FRAME, type LogOptions } from '../../api/dispatcher.ts'
import type { Clock } from '../../lib/clock.ts'
import { CodedError } from '../../lib/errors.ts'
import { withinTime } from '../../lib/within-time.ts'
import type { EngineClient } from './engine-client.ts'
import { asMultiplexed } from './multiplexed.ts'
import type { InspectedContainer } from './observed.ts'
import { ttyMessages } from './tty-messages.ts'
import { withoutRepeats } from './without-repeats.ts'

/** Only a follower waits longer for an engine that hangs. */
const ANSWER_MS = 10_000

/** Ends when the log ends or `signal` aborts. With `follow`, the log ends when the container ends. Throws the errors of EngineClient. */
export async function* containerLogs(
  { engine, clock }: { readonly engine: EngineClient; readonly clock: Clock },
  containerId: string,
  { follow, stdout, stderr, tail, since, until, details = false }: LogOptions,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const path = `/containers/${containerId}`
  const inspect = (limited: AbortSignal) =>
    engine
      .json<InspectedContainer>({ method: 'GET', path: `${path}/json`, signal: limited })
      .catch((error: unknown) => {
        if (signal.aborted || !limited.aborted) throw error
        throw new CodedError('ENGINE_UNAVAILABLE', 'the Docker Engine does not answer', { retryable: true })
      })
  const { Config: config } = await (follow ? inspect(signal) : withinTime(clock, ANSWER_MS, signal, inspect))
  const body = await engine.stream({
    method: 'GET',
    path: `${path}/logs`,
    query: {
      follow,
      stdout,
      stderr,
      timestamps: true,
      details,
      tail: tail === undefined ? 'all' : String(tail),
      ...(since !== '' && { since }),
      ...(until !== '' && { until }),
    },
    signal,
  })
  const end = () => body.destroy()
  signal.addEventListener('abort', end, { once: true })
  try {
    if (details) yield DETAILS_FRAME
    const frames = config.Tty ? framesOfTerminal(body) : body
    yield* follow ? withoutRepeats(frames) : frames
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    signal.removeEventListener('abort', end)
    body.destroy()
  }
}

async function* framesOfTerminal(body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  for await (const message of ttyMessages(body)) yield asMultiplexed(message)
}
