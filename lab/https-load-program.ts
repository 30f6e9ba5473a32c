// The clients of lab/https-load.ts. They send requests until stdin closes or the time is up, and never repeat one.

import { Agent, request } from 'node:https'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSecureContext } from 'node:tls'
import type { HttpsLoad, HttpsLoadResult } from './https-load.ts'

const TIMEOUT_MS = 20_000

const load = JSON.parse(process.argv[2] ?? '') as HttpsLoad
const agent = new Agent({ keepAlive: load.keepAlive, secureContext: createSecureContext({ ca: load.ca }) })
const stop = new AbortController()
const endMs = performance.now() + load.maxMs
const result = { answered: 0, failures: {} as Record<string, number> } satisfies HttpsLoadResult
process.stdin.resume().on('end', () => stop.abort())

/** Resolves with the failure; empty for a good answer. */
function send(address: string): Promise<string> {
  const { host } = load
  return new Promise((resolve) => {
    // The proxy would repeat a failed GET, and so hide the loss.
    const options = {
      host: address,
      method: 'POST',
      servername: host,
      headers: { host },
      agent,
      timeout: TIMEOUT_MS,
    }
    const sent = request(options, (answer) => {
      answer
        .resume()
        .on('close', () => resolve(answer.statusCode === 200 && answer.complete ? '' : `status ${answer.statusCode}`))
    })
    sent.on('timeout', () => sent.destroy(new Error('timeout')))
    sent.on('error', ({ message }) => resolve(`${message}${sent.reusedSocket ? ' (reused connection)' : ''}`))
    sent.end('x')
  })
}

await Promise.all(
  load.addresses.map(async (address) => {
    while (!stop.signal.aborted && performance.now() < endMs) {
      const failure = await send(address)
      if (failure === '') result.answered++
      else result.failures[failure] = (result.failures[failure] ?? 0) + 1
      if (load.pauseMs > 0) await sleep(load.pauseMs)
    }
  }),
)
process.stdout.write(JSON.stringify(result), () => process.exit(0))
