/**
 * Sends 20 requests a second, each on a new connection, and counts those that are not answered. Run on the lab's client. Each line on stdin
 * is a list of URLs to use from then on, and is answered with the counts so far. The end of stdin is its end.
 */
import { get } from 'node:http'
import { createInterface } from 'node:readline'

const EVERY_MS = 50
const ANSWER_MS = 20_000

const counts = { answered: 0, lost: [] as string[] }
let urls: readonly string[] = []
let sent = 0

setInterval(() => {
  const url = urls[sent++ % urls.length]
  if (url === undefined) return
  const at = new Date().toISOString()
  const lose = (why: unknown): void => void counts.lost.push(`${at} ${url}: ${String(why)}`)
  const request = get(url, { agent: false, timeout: ANSWER_MS }, (answer) => {
    answer.on('error', lose).resume()
    answer.on('end', () => (answer.statusCode === 200 ? counts.answered++ : lose(answer.statusCode)))
  })
  request.on('timeout', () => request.destroy(new Error('no answer')))
  request.on('error', lose)
}, EVERY_MS)

for await (const line of createInterface(process.stdin)) {
  urls = line.split(' ').filter((url) => url !== '')
  process.stdout.write(`${JSON.stringify(counts)}\n`)
}
process.exit()
