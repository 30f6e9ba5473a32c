// `service logs --grep`: the lines that a worker finds.

import t, { type Test } from 'tap'
import { encodeFrame, framesOf, messageOf, STREAM } from '../../src/api/logs/log-frames.ts'
import type { LogOptions } from '../../src/api/logs/log-options.ts'
import { compileGrep, LogSearch } from '../../src/api/logs/log-search.ts'
import { DETAILS_FRAME } from '../../src/api/messages/dispatcher.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { replicatedSpec } from '../manager/support/small-cluster.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ServedCluster } from '../support/served-cluster.ts'

const { signal } = new AbortController()
const ALL: LogOptions = { follow: false, tail: undefined, since: '', until: '', stdout: true, stderr: true }

/** An engine's log whose lines are given with their second. It knows no `grep`. */
function engineLog(lines: readonly (readonly [number, string])[]) {
  return async function* ({ tail = Infinity, since, until, details }: LogOptions): AsyncIterable<Uint8Array> {
    if (details) yield DETAILS_FRAME
    for (const [second, text] of lines.slice(Math.max(0, lines.length - tail))) {
      const line = `1970-01-01T00:00:0${second}.000000000Z ${details ? 'env=error ' : ''}${text}\n`
      if (second >= Number(since) && second <= Number(until || 9)) yield encodeFrame(STREAM.stdout, Buffer.from(line))
    }
  }
}

async function messages(chunks: AsyncIterable<Uint8Array>): Promise<string[]> {
  const all: string[] = []
  for await (const frames of framesOf(chunks)) all.push(...frames.map(({ payload }) => messageOf(payload, false)))
  return all
}

async function serve(t: Test): Promise<ServedCluster> {
  const served = await ServedCluster.start(t)
  await served.cluster.create('web', replicatedSpec(1))
  await served.cluster.untilRunning('web', 1)
  const log = engineLog(['error 1', 'fine', 'ERROR 2', 'error 3', 'fine'].map((text, at) => [at + 1, text]))
  served.access.logs = (_, options) => new LogSearch(new SystemClock()).read(log, options, signal)
  return served
}

t.test('--grep comes before --tail and sees only the message', async (t) => {
  const served = await serve(t)
  const found = async (...flags: string[]): Promise<string> =>
    (await served.swarmctl(['service', 'logs', ...flags, 'web'])).stdout.replace(/^.*\| /gm, '')
  t.equal(await found('--grep', 'error'), 'error 1\nerror 3\n')
  t.equal(await found('--grep', '^error \\d$', '--ignore-case', '--tail', '2'), 'ERROR 2\nerror 3\n')
  t.equal(await found('--grep', 'error', '--until', '3'), 'error 1\n')
  t.equal(await found('--grep', '1970'), '')
})

t.test('a bad pattern is refused with its cause', async (t) => {
  const served = await serve(t)
  const refusal = async (...flags: string[]) => (await served.swarmctl(['service', 'logs', ...flags, 'web'])).stderr
  t.match(await refusal('--grep', 'a('), 'invalid pattern "a(": missing closing )')
  t.match(await refusal('--grep', '(a)\\1'), 'invalid escape sequence')
  t.match(await refusal('--grep', '.{999}'.repeat(80)), 'more than 200 steps')
  t.match(await refusal('--grep', 'a'.repeat(501)), 'more than 500 characters')
  t.match(await refusal('-i'), '--ignore-case needs --grep')
})

t.test('a pattern ends at which JavaScript’s own expressions never would', async (t) => {
  const pattern = await compileGrep({ pattern: '^(a+)+$', ignoreCase: false })
  t.same([pattern.test(`${'a'.repeat(16_000)}b`), pattern.test('aaa')], [false, true])
})

t.test('a followed search goes on after its tail without a gap or a repetition', async (t) => {
  const past = [1, 2, 2].map((second, at) => [second, `hit ${at}`] as const)
  const open = (options: LogOptions) =>
    engineLog(options.follow ? [...past, [2, 'hit 3'], [3, 'hit 4']] : past)(options)
  const options = { ...ALL, follow: true, tail: 1, grep: { pattern: 'hit', ignoreCase: false } }
  t.same(await messages(new LogSearch(new SystemClock()).read(open, options, signal)), ['hit 2', 'hit 3', 'hit 4'])
})

t.test('a tail that does not fit into memory is an error, not a shorter tail', async (t) => {
  const open = engineLog(Array.from({ length: 17 }, () => [1, 'x'.repeat(2 ** 20)]))
  const options = { ...ALL, tail: 17, grep: { pattern: 'x', ignoreCase: false } }
  await t.rejects(messages(new LogSearch(new SystemClock()).read(open, options, signal)), { code: 'TAIL_TOO_LARGE' })
})

t.test('searches together pause as long as they have worked', async (t) => {
  const clock = new VirtualClock()
  let workedMs = 0
  const search = new LogSearch({
    nowMs: () => clock.nowMs() + workedMs,
    wallMs: () => 0,
    setTimer: (delayMs, fire) => clock.setTimer(delayMs, fire),
  })
  const startMs = clock.nowMs()
  const work = (): boolean => {
    workedMs += 10
    return true
  }
  const slow = () => search.filter(Array.from({ length: 10 }), work, signal)
  await clock.wait(Promise.all([slow(), slow()]), 1_000, 'the searches')
  t.equal(clock.nowMs() - startMs, workedMs - 10)
})
