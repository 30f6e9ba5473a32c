// With the same labels, the real HAProxy gives clients, tasks and auth servers what Traefik 3.7 gives them.
// RECORD=1 asks the real Traefik instead, and stores what it does.

import { readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { enterOwnNetwork } from '../support/own-network.ts'
import { type Asked, ask, realProxy } from '../support/real-proxy.ts'
import type { RecordingTasks } from '../support/recording-tasks.ts'
import { traefikOnLabels } from '../support/traefik-on-labels.ts'
import { LABEL_CASES } from './support/label-cases.ts'

enterOwnNetwork()
t.setTimeout(600_000)

const RECORDED = new URL('../../../test/e2e/support/label-cases.json', import.meta.url)
/** Headers that these labels do not change. */
const UNRELATED =
  /^(date|server|via|alt-svc|connection|keep-alive|content-(length|type)|transfer-encoding|accept-encoding|user-agent|x-forwarded-(server|port|for))$/

const cases = Object.entries(LABEL_CASES)
const services = Object.fromEntries(cases.map(([name, { labels }]) => [name, labels]))

async function start(tasks: RecordingTasks): Promise<void> {
  for (const [name, { application }] of cases) await tasks.start(name, application)
}

function lines(headers: NodeJS.Dict<string | string[]>): readonly string[] {
  return Object.entries(headers)
    .filter(([name, value]) => value !== undefined && !UNRELATED.test(name))
    .map(
      ([name, value = []]) =>
        `${name}: ${[value]
          .flat()
          .filter(Boolean)
          .join(', ')
          .replace(/,(?=Origin)/, ', ')
          .replace(/^lb=\w+/, 'lb=')}`,
    )
    .sort()
}

async function observe(tasks: RecordingTasks, url: string, asked: Asked | undefined): Promise<object> {
  const before = tasks.received.length
  const { status, headers, body } = await ask(url, asked)
  const received = tasks.received
    .slice(before)
    .map((one) => [`${one.task} ${one.method} ${one.url} ${one.body}`.trim(), ...lines(one.headers)].join(' | '))
  // The order of Vary means nothing, and each proxy has its own texts.
  const vary = headers.vary?.split(/, */).sort().join(', ')
  const isOwn = body === '404 page not found\n' || body === 'Bad Host\n'
  const text = /^(from the task|who\?|hidden|no)$/.test(body) ? body : ''
  return {
    url,
    answer: [
      `${status} ${text}`.trim(),
      ...lines({ ...headers, ...(vary && { vary }), ...(isOwn && { 'x-content-type-options': undefined }) }),
    ].join(' | '),
    received,
  }
}

async function observeAll(tasks: RecordingTasks): Promise<Record<string, object[]>> {
  const all: Record<string, object[]> = {}
  for (const [name, { requests }] of cases)
    for (const [path, asked] of requests)
      all[name] = [
        ...(all[name] ?? []),
        await observe(tasks, path.startsWith('/') ? `https://${name}.test${path}` : path, asked),
      ]
  return all
}

if (process.env.RECORD) {
  writeFileSync(RECORDED, `${JSON.stringify(await observeAll(await traefikOnLabels(t, services, start)), null, 2)}\n`)
  t.pass('recorded')
} else {
  const { tasks, serve } = await realProxy(t)
  t.test('labels do what they do in Traefik', async (t) => {
    await start(tasks)
    const problems = await serve(services)
    t.same(problems, [])
    const ours = await observeAll(tasks)
    for (const [name, expected] of Object.entries(JSON.parse(readFileSync(RECORDED, 'utf8')) as object))
      t.strictSame(ours[name], expected, name)
  })
}
t.end()
