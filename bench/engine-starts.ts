/**
 * Waits for containers to start without asking the cluster. The engines keep every core busy in a deployment, so polling
 * the cluster would lengthen the time that it measures.
 */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { createInterface } from 'node:readline'
import type { Lab } from '../lab/lab.ts'

const STARTS = `/events?filters=${encodeURIComponent(JSON.stringify({ type: ['container'], event: ['start'] }))}`

/**
 * Resolves when all engines are watched, which lasts until `signal` aborts.
 * @returns `ended` resolves when the engines have started `count` containers, or when an engine is no longer watched
 */
export async function watchStarts(
  lab: Lab,
  count: number,
  signal: AbortSignal,
): Promise<{ readonly ended: Promise<void> }> {
  const streams = await Promise.all(
    lab.hosts.map(async ({ paths }) => {
      const request = get({ socketPath: paths.engineSocket, path: STARTS, agent: false, signal })
      request.on('error', () => {}) // `once` or the stream reports it
      const [stream] = await once(request, 'response')
      return stream as IncomingMessage
    }),
  )
  let left = count
  const ended = new Promise<void>((resolve) => {
    for (const input of streams) {
      createInterface({ input })
        .on('line', () => --left === 0 && resolve())
        .on('error', () => resolve())
        .on('close', resolve)
    }
  })
  return { ended }
}
