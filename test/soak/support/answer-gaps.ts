/**
 * Asks for pages without a pause, and tells for how long at most nobody answered. Run on the lab's client; each argument is one page, as the
 * URLs that lead to it, separated by commas. For each line on stdin, the longest times in ms since the last one are a line on stdout; the end
 * of stdin is its end.
 *   node answer-gaps.js URL,URL... URL...
 */
import { get } from 'node:http'
import { createInterface } from 'node:readline'

const EVERY_MS = 50
const ANSWER_MS = 1_000
/** What the result page of the voting app says while it has no database. */
const NO_ANSWER = 'Waiting for the database'

interface Page {
  readonly urls: readonly string[]
  answeredMs: number
  longestMs: number
}

const startMs = performance.now()
const pages = process.argv.slice(2).map((urls): Page => ({ urls: urls.split(','), answeredMs: startMs, longestMs: 0 }))

const timer = setInterval(() => {
  for (const page of pages) for (const url of page.urls) ask(url, page)
}, EVERY_MS)

for await (const _line of createInterface(process.stdin)) {
  const nowMs = performance.now()
  process.stdout.write(
    `${JSON.stringify(pages.map(({ answeredMs, longestMs }) => Math.round(Math.max(longestMs, nowMs - answeredMs))))}\n`,
  )
  for (const page of pages) page.longestMs = 0
}
clearInterval(timer)
process.exit()

function ask(url: string, page: Page): void {
  const request = get(url, { agent: false, timeout: ANSWER_MS }, (answer) => {
    let text = ''
    answer.on('data', (chunk: Buffer) => {
      text += chunk.toString()
    })
    answer.on('error', () => {})
    answer.on('end', () => {
      if (answer.statusCode !== 200 || text.includes(NO_ANSWER)) return
      const nowMs = performance.now()
      page.longestMs = Math.max(page.longestMs, nowMs - page.answeredMs)
      page.answeredMs = nowMs
    })
  })
  request.on('timeout', () => request.destroy())
  request.on('error', () => {}) // no answer: that is what is measured
}
