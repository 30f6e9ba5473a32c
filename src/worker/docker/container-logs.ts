// Reads the logs of a task's container as log frames (see log-frames.ts). Each frame holds one message with its timestamp.

import { DETAILS_FRAME } from '../../api/dispatcher.ts'
import { encodeFrame, STREAM } from '../../api/logs/log-frames.ts'
import type { LogOptions } from '../../api/logs/log-options.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { engineAnswer } from './engine-answer.ts'
import type { EngineClient } from './engine-client.ts'
import { ttyMessages } from './tty-messages.ts'
import { withoutRepeats } from './without-repeats.ts'

/** Ends when the log ends or `signal` aborts. With `follow`, the log ends when the container ends. Throws the errors of EngineClient. */
export async function* containerLogs(
  { engine, clock }: { readonly engine: EngineClient; readonly clock: Clock },
  containerId: string,
  { follow, stdout, stderr, tail, since, until, details = false }: LogOptions,
  signal: AbortSignal,
): AsyncIterable<Uint8Array> {
  const query = {
    follow,
    stdout,
    stderr,
    timestamps: true,
    details,
    ...(tail !== undefined && { tail }),
    ...(since !== '' && { since }),
    ...(until !== '' && { until }),
  }
  const open = async (limited: AbortSignal) => {
    const { Config: config } = await engine.docker(limited).getContainer(containerId).inspect()
    return { config, body: await engine.logs(containerId, query, limited) }
  }
  // With `follow`, opening the log has no time limit: if the engine hangs, the request keeps waiting.
  const { config, body } = await (follow ? open(signal) : engineAnswer(clock, signal, open))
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
  for await (const message of ttyMessages(body)) yield encodeFrame(STREAM.stdout, message)
}
