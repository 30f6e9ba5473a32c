// The logs of several tasks in the order of time, on a virtual clock.

import t from 'tap'
import { type Log, type MergeOptions, mergeLogs, type TimedLine } from '../../src/daemon/api/cluster/logs/merge-logs.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const line = (timeUs: number, text = String(timeUs)): TimedLine => ({ timeUs, bytes: Buffer.from(`${text}\n`) })

/** A log that takes these steps: a number is a pause in milliseconds. */
function logOf(clock: VirtualClock, ...steps: readonly (number | readonly TimedLine[])[]): Log {
  return async function* () {
    for (const step of steps) {
      if (typeof step === 'number') await sleep(clock, step)
      else yield step
    }
  }
}

/** Each line with the time at which it came out. */
async function merged(clock: VirtualClock, logs: readonly Log[], options: Partial<MergeOptions> = {}) {
  const startMs = clock.nowMs()
  const shown: { readonly text: string; readonly atMs: number }[] = []
  const all = async () => {
    for await (const chunk of mergeLogs(logs, {
      clock,
      timeoutMs: 1_000,
      openingMax: 8,
      liveFromUs: Infinity,
      ...options,
    })) {
      for (const text of chunk.toString().trimEnd().split('\n')) shown.push({ text, atMs: clock.nowMs() - startMs })
    }
  }
  await clock.wait(all(), 600_000)
  return shown
}

t.test('logs that arrive in any order and in any pieces come out sorted', async (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    const [clock, random] = [new VirtualClock(), new SeededRandom(seed)]
    const times: number[] = []
    const logs = Array.from({ length: 1 + random.below(30) }, () => {
      let timeUs = 0
      const next = () => {
        timeUs += 1 + random.below(50)
        times.push(timeUs)
        return timeUs
      }
      const piece = () => [random.below(900), Array.from({ length: random.below(5) }, () => line(next()))]
      return logOf(clock, ...Array.from({ length: random.below(6) }, piece).flat())
    })
    const shown = (await merged(clock, logs)).map(({ text }) => Number(text))
    t.same(
      shown,
      times.toSorted((a, b) => a - b),
      `seed ${seed}`,
    )
  }
})

t.test('the lines of one log keep their order', async (t) => {
  const clock = new VirtualClock()
  const logs = [logOf(clock, [line(5), line(2), line(Number.NaN, 'bare'), line(9)]), logOf(clock, [line(3), line(7)])]
  t.equal((await merged(clock, logs)).map(({ text }) => text).join(), '3,5,2,bare,7,9')
})

t.test('a silent log holds the others back only for a while, and loses nothing', async (t) => {
  const clock = new VirtualClock()
  const logs = [logOf(clock, 60_000, [line(1)]), logOf(clock, [line(2)])]
  t.same(await merged(clock, logs, { openingMax: 1 }), [
    { text: '2', atMs: 1_000 },
    { text: '1', atMs: 60_000 },
  ])
})

t.test('new lines of followed logs wait for nothing', async (t) => {
  const clock = new VirtualClock()
  const logs = [logOf(clock, [line(101)], 900, [line(103)]), logOf(clock, 100, [line(102)])]
  t.same(
    (await merged(clock, logs, { liveFromUs: 100 })).map(({ atMs }) => atMs),
    [100, 100, 900],
  )
})

t.test('a long log is read only as far as the others have come, and is closed with its reader', async (t) => {
  const clock = new VirtualClock()
  let [read, isClosed] = [0, false]
  const endless: Log = async function* () {
    try {
      for (;;) yield [line(10 + read++, 'x'.repeat(1023))]
    } finally {
      isClosed = true
    }
  }
  const options = { clock, timeoutMs: 1_000, openingMax: 8, liveFromUs: Infinity }
  const reader = mergeLogs([endless, logOf(clock, 500, [line(1)], 500)], options)[Symbol.asyncIterator]()
  t.equal(String((await clock.wait(reader.next(), 600)).value), '1\n')
  t.equal(read, 65, 'KiB')
  await reader.return?.()
  await clock.settle()
  t.ok(isClosed)
})
