/**
 * Sends HTTP requests at a fixed rate until its input ends, each on a new connection to the next URL. It prints "ready"
 * first, and `Requests` as JSON last.
 *   request-program.js PER_SECOND ANSWER_MS URL...
 */
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { get } from 'node:http'
import { isIP } from 'node:net'
import type { Requests } from './request-stream.ts'

const CONTAINERS_NAME_SERVER = '127.0.0.11'

/** One of the name's addresses at this moment, as a load balancer would choose it; undefined if it has none. */
async function addressOf(host: string): Promise<string | undefined> {
  if (isIP(host)) return host
  const resolver = new Resolver({ timeout: 1000, tries: 2 })
  resolver.setServers([CONTAINERS_NAME_SERVER])
  const addresses = await resolver.resolve4(host).catch(() => [])
  return addresses.toSorted((a, b) => a.localeCompare(b))[sent.length % addresses.length]
}

async function isAnswered(url: string): Promise<boolean> {
  const hostname = await addressOf(new URL(url).hostname)
  if (!hostname) return false
  return new Promise((resolve) => {
    const request = get(url, { hostname, agent: false, signal: AbortSignal.timeout(Number(answerMs)) }, (answer) => {
      answer.on('close', () => resolve(answer.complete && answer.statusCode === 200)).resume()
    })
    request.on('error', () => resolve(false))
  })
}

const [perSecond = '', answerMs = '', ...urls] = process.argv.slice(2)
const lostAtMs: number[] = []
const answeredAtMs: number[] = []
const sent: Promise<void>[] = []

async function send(url: string): Promise<void> {
  const atMs = Date.now()
  if (await isAnswered(url)) answeredAtMs.push(Date.now())
  else lostAtMs.push(atMs)
}

const timer = setInterval(() => sent.push(send(urls[sent.length % urls.length] ?? '')), 1000 / Number(perSecond))
process.stdout.write('ready\n')
await once(process.stdin.resume(), 'end')
clearInterval(timer)
await Promise.all(sent)
process.stdout.write(`${JSON.stringify({ sent: sent.length, lostAtMs, answeredAtMs } satisfies Requests)}\n`)
