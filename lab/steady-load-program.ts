// The client of lab/steady-load.ts. Each line on stdin lists the URLs to use from then on, and is answered with the counts so far. The
// end of stdin is its end.

import http from 'node:http'
import https from 'node:https'
import { createInterface } from 'node:readline'
import { createSecureContext } from 'node:tls'
import type { LoadCounts, LoadOptions, LostRequest } from './steady-load.ts'

const EVERY_MS = 50
const LATE_MS = 2_000
const ANSWER_MS = 20_000

const { site, keepAlive = false } = JSON.parse(process.argv[2] ?? '') as LoadOptions
const pools = { http: new http.Agent({ keepAlive }), https: new https.Agent({ keepAlive }) }
// The proxy would repeat a failed GET, and so hide the loss.
const toSite = {
  method: 'POST',
  headers: { host: site?.host },
  secureContext: createSecureContext({ ca: site?.ca }),
}
const counts = { answered: 0, lost: [] as LostRequest[], lastLateMs: 0 } satisfies LoadCounts
const open = new Set<Promise<unknown>>()
let urls: readonly string[] = []
let sent = 0

function send(url: string, reuses: boolean): Promise<void> {
  const [client, options, pool] = url.startsWith('https:') ? [https, toSite, pools.https] : [http, {}, pools.http]
  const startMs = Date.now()
  return new Promise((resolve, reject) => {
    const request = client.request(url, { ...options, agent: reuses && pool, timeout: ANSWER_MS }, (answer) => {
      answer.on('error', reject).resume()
      answer.on('end', () => (answer.statusCode === 200 ? resolve() : reject(new Error(`status ${answer.statusCode}`))))
    })
    request.on('timeout', () => request.destroy(new Error('no answer')))
    // A server may close an idle connection while a request is on its way. Browsers send that one again.
    request.on('error', (error) =>
      request.reusedSocket && Date.now() - startMs < LATE_MS ? resolve(send(url, false)) : reject(error),
    )
    request.end()
  })
}

setInterval(() => {
  const reuses = keepAlive && Math.floor(sent / urls.length) % 2 === 0
  const url = urls[sent++ % urls.length]
  if (url === undefined) return
  const sentAt = new Date().toISOString()
  const request: Promise<unknown> = send(url, reuses)
    .then(
      () => {
        counts.answered++
        if (Date.now() - Date.parse(sentAt) > LATE_MS) counts.lastLateMs = Date.now()
      },
      (why: unknown) => counts.lost.push({ sentAt, url, why: String(why) }),
    )
    .finally(() => open.delete(request))
  open.add(request)
}, EVERY_MS)

for await (const line of createInterface(process.stdin)) {
  urls = line.split(' ').filter((url) => url !== '')
  if (urls.length === 0) await Promise.all(open)
  process.stdout.write(`${JSON.stringify(counts)}\n`)
}
process.exit()
