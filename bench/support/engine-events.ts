/** Follows the events of containers on the engines of all hosts. */
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { createInterface, type Interface } from 'node:readline'
import type { Lab } from '../../lab/lab.ts'

/** Resolves when all engines are watched, which lasts until `signal` aborts. @returns for each engine, a line of JSON for each event */
export async function engineEvents(lab: Lab, event: string, signal: AbortSignal): Promise<readonly Interface[]> {
  const path = `/events?filters=${encodeURIComponent(JSON.stringify({ type: ['container'], event: [event] }))}`
  const streams = await Promise.all(
    lab.hosts.map(async ({ paths }) => {
      const request = get({ socketPath: paths.engineSocket, path, agent: false, signal })
      request.on('error', () => {}) // `once` or the stream reports it
      const [stream] = await once(request, 'response')
      return stream as IncomingMessage
    }),
  )
  return streams.map((input) => createInterface({ input }))
}
