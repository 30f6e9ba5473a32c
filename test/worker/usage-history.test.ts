// A node's samples and their history: what is used is counted once, peaks stay, and neither churn, clocks nor the disk can harm it.

import fc from 'fast-check'
import t from 'tap'
import { LIMITS } from '../../src/api/limits.ts'
import { type HistoryRow, USAGE_TIERS, type UsageTier } from '../../src/api/observe/usage-report.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { historyRows } from '../../src/worker/usage/history-rows.ts'
import { NO_COUNTS } from '../../src/worker/usage/meter.ts'
import { stepBefore, Track } from '../../src/worker/usage/track.ts'
import { decodeHistory, encodeHistory, UsageHistory } from '../../src/worker/usage/usage-history.ts'
import { SAMPLE_MS, SAVE_MS } from '../../src/worker/usage/usage-monitor.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { MeteredNode } from '../support/metered-node.ts'
import { aTask } from '../support/objects.ts'
import { quickOrFull } from '../support/soak.ts'

const [FINE, COARSE] = USAGE_TIERS
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const TRACK_BYTES = new Track(0).stored().cells.length
const RUNS = { numRuns: quickOrFull(30, 2_000), seed: Number(process.env.SEED ?? 1) }

const isNear = (a: number, b: number): boolean => Math.abs(a - b) <= 1e-4 * Math.max(1, a, b)
const known = (column: readonly (number | null)[]): readonly number[] => column.filter((value) => value !== null)
const cpuSeconds = ({ mean, livedMs }: HistoryRow): number => Math.round((mean.Cores * livedMs) / 1e3)
const windowOf = ({ stepMs, spanMs }: UsageTier, nowMs: number) => ({ nowMs, stepMs, steps: spanMs / stepMs + 1 })
const durations = fc.oneof(fc.integer({ min: 1, max: 40_000 }), fc.integer({ min: 1, max: 30 * HOUR_MS }))

t.test(
  'each step of a track holds its share of the intervals that touch it, in any order and through any gap',
  async (t) => {
    const interval = fc.record({ pauseMs: durations, backMs: fc.nat(60_000), lengthMs: durations, value: fc.nat(1e9) })
    const property = fc.property(fc.integer(), fc.array(interval, { maxLength: 12 }), (firstMs, drawn) => {
      const track = new Track(firstMs)
      let nowMs = firstMs
      const added = drawn.map(({ pauseMs, backMs, lengthMs, value }) => {
        nowMs += pauseMs
        const [fromMs, toMs] = [nowMs - backMs - lengthMs, nowMs - backMs]
        track.add(fromMs, toMs, { sentBytes: value, peakBytes: value })
        return { fromMs, toMs, value }
      })
      return USAGE_TIERS.every(({ stepMs, spanMs }) =>
        Array.from({ length: spanMs / stepMs + 2 }, (_, back) => stepBefore(nowMs, stepMs) - back).every((step) => {
          let [sum, peak] = [0, 0]
          for (const { fromMs, toMs, value } of added) {
            const overlapMs = Math.min(toMs, (step + 1) * stepMs) - Math.max(fromMs, step * stepMs)
            if (overlapMs > 0) [sum, peak] = [sum + (value * overlapMs) / (toMs - fromMs), Math.max(peak, value)]
          }
          return (
            isNear(track.read('sentBytes', stepMs, step, step), sum) &&
            isNear(track.read('peakBytes', stepMs, step, step), peak)
          )
        }),
      )
    })
    t.doesNotThrow(() => fc.assert(property, RUNS))
  },
)

t.test(
  'a steady load is the same in each step, whenever it was sampled and whatever the clock of the leader says',
  async (t) => {
    const pauses = fc.array(fc.integer({ min: 1, max: 20 * MINUTE_MS }), { minLength: 1, maxLength: 20 })
    const property = fc.property(pauses, fc.nat(), fc.constantFrom(FINE, COARSE), (drawn, leaderMs, tier) => {
      let nowMs = 0
      const before = new UsageHistory(nowMs)
      for (const durationMs of drawn) {
        before.cover(nowMs, nowMs + durationMs)
        nowMs += durationMs
        const use = { ...NO_COUNTS, cpuSeconds: durationMs / 500, memoryBytes: 64, durationMs }
        before.add('t', { serviceId: 's', name: 'web', stack: '' }, use, nowMs, 64)
      }
      const { history } = decodeHistory(encodeHistory({ axisMs: nowMs, wallMs: 0, history: before.stored() }))
      const query = { by: 'service', services: [['s', '']] } as const
      const { columns, mean } = atOnce(
        historyRows(new UsageHistory(nowMs, history), query, windowOf(tier, leaderMs), nowMs),
      )[0]!
      return (
        columns.Cores.at(-1) !== null &&
        [mean.Cores, ...known(columns.Cores)].every((cores) => isNear(cores, 2)) &&
        [mean.MemoryBytes, ...known(columns.PeakMemoryBytes)].every((bytes) => isNear(bytes, 64))
      )
    })
    t.doesNotThrow(() => fc.assert(property, RUNS))
  },
)

t.test(
  'a flood of services is bounded, and pushes out neither a running service nor one that has run for long',
  async (t) => {
    const history = new UsageHistory(0)
    const add = (id: string, durationMs: number, toMs: number): void =>
      history.add(id, { serviceId: id, name: id, stack: '' }, { ...NO_COUNTS, memoryBytes: 1, durationMs }, toMs, 1)
    add('moved', HOUR_MS, HOUR_MS)
    add('running', 1, HOUR_MS)
    for (let at = 1; at <= LIMITS.usageServices + 20; at++) add(`job${at}`, 1_000, HOUR_MS + at * 1_000)
    history.trim((taskId) => taskId === 'running', 2 * HOUR_MS)
    t.equal(history.services.size, LIMITS.usageServices)
    t.ok(history.services.has('moved') && history.services.has('running'))
    t.same([...history.tasks.keys()], ['running'])
    history.trim(() => false, 26 * HOUR_MS)
    t.equal(history.services.size, 0, 'a day later')
  },
)

function world() {
  const clock = new VirtualClock()
  const node = new MeteredNode(clock)
  const report = (tier: UsageTier = COARSE) =>
    node.report({ by: 'service', services: [['web', '']], window: windowOf(tier, clock.wallMs()) })
  const row = async (tier?: UsageTier): Promise<HistoryRow> => (await report(tier)).history[0]!
  return { clock, node, report, row }
}

t.test('a task has values a moment after its start, and at rest it is read once in 15 s', async (t) => {
  const { clock, node, report } = world()
  await clock.advance(3_000)
  node.run(aTask('t1', 'web'), { Cores: 0.5, MemoryBytes: 10 })
  t.match((await report()).tasks, [{ taskId: 't1', Cores: 0.5, MemoryBytes: 10 }])
  await clock.advance(MINUTE_MS)
  node.reads = 0
  await clock.advance(10 * SAMPLE_MS)
  t.equal(node.reads, 10)
})

t.test('a crash loop stays in the history and the totals of its service, in one track', async (t) => {
  const { clock, node, row } = world()
  for (let at = 0; at < 100; at++) {
    await clock.advance(5_000)
    node.run(aTask(`t${at}`, 'web'), { Cores: 1, MemoryBytes: at === 3 ? 900 : 100 })
    await clock.advance(4_000)
    node.end(`t${at}`)
  }
  const seen = await row()
  t.ok(cpuSeconds(seen) >= 300 && cpuSeconds(seen) <= 400, `${cpuSeconds(seen)} of 400 s`)
  t.equal(seen.taskPeakBytes, 900)
  t.equal(Math.max(...known(seen.columns.PeakMemoryBytes)), 900)
  t.ok(Math.max(...known(seen.columns.MemoryBytes)) < 100)
  t.match(node.monitor.totals(), [{ name: 'web', memoryBytes: 0 }])
  t.equal(Math.round(node.monitor.totals()[0]!.cpuSeconds), cpuSeconds(seen))
  await clock.advance(SAMPLE_MS)
  await node.stop()
  t.ok(node.file!.length < 2.1 * TRACK_BYTES)
})

t.test('the totals of a service last as long as the node has one of its tasks, and for one more scrape', async (t) => {
  const { clock, node } = world()
  const names = (): readonly string[] => node.monitor.totals().map(({ name }) => name)
  node.run(aTask('t1', 'web', { serviceName: 'web' }), { Cores: 1 })
  node.run(aTask('t2', 'job', { serviceName: 'job' }), { Cores: 1 })
  await clock.advance(SAMPLE_MS)
  node.end('t1')
  node.complete('t2')
  await clock.advance(120_000)
  t.same(names(), ['web', 'job'])
  await clock.advance(HOUR_MS)
  t.same(names(), ['job'])
  node.end('t2')
  await clock.advance(300_000)
  t.same(names(), [])
})

t.test('the peak of a service is that of the sum of its tasks', async (t) => {
  const { clock, node, row } = world()
  node.run(aTask('t1', 'web'), { MemoryBytes: 100 })
  const second = node.run(aTask('t2', 'web'), { MemoryBytes: 100 })
  await clock.advance(MINUTE_MS)
  second.set({ MemoryBytes: 700 })
  await clock.advance(SAMPLE_MS)
  second.set({ MemoryBytes: 100 })
  await clock.advance(10 * MINUTE_MS)
  const { columns, taskPeakBytes } = await row()
  t.same([known(columns.PeakMemoryBytes), taskPeakBytes], [[800, 200, 200], 700])
})

t.test('steps of the wall clock and counters that fall leave no trace', async (t) => {
  const { clock, node, row } = world()
  const load = { Cores: 1, SentBytesPerSecond: 10 }
  const container = node.run(aTask('t1', 'web'), load)
  for (const stepMs of [-3 * HOUR_MS, 100 * HOUR_MS, 7_000]) {
    await clock.advance(MINUTE_MS + 1_000)
    clock.setAhead(stepMs)
    container.set(load, { ...container.read(), sentBytes: 0 })
  }
  const seen = await row(FINE)
  t.equal(cpuSeconds(seen), 183)
  t.ok(known(seen.columns.Cores).every((cores) => isNear(cores, 1)))
  t.ok(known(seen.columns.SentBytesPerSecond).every((rate) => rate >= 0 && rate < 10.01))
})

t.test('a restart keeps the history, and leaves a gap', async (t) => {
  const { clock, node, row } = world()
  node.run(aTask('t1', 'web'), { Cores: 1 })
  await clock.advance(MINUTE_MS)
  await node.stop()
  await clock.advance(10 * MINUTE_MS)
  node.start()
  await clock.advance(MINUTE_MS)
  const seen = await row(FINE)
  t.equal(cpuSeconds(seen), 120)
  t.match(
    seen.columns.Cores.map((cores) => (cores === null ? '.' : Math.round(cores))).join(''),
    /^\.+1{4}\.{40}1{4,5}$/,
  )
  await node.stop()
  clock.setAhead(-24 * HOUR_MS)
  node.start()
  await clock.advance(MINUTE_MS)
  t.equal(cpuSeconds(await row()), 180, 'also with a clock that was set back meanwhile')
})

t.test('a damaged file, or one of a newer format, loses only its samples', async (t) => {
  const damages: readonly ((file: Uint8Array) => Uint8Array)[] = [
    (file) => file.subarray(0, -1),
    (file) => file.subarray(0, 0),
    (file) => file.map((byte, at) => (at === 500 ? byte ^ 1 : byte)),
    (file) => file.map((byte, at) => (at === 0 ? 2 : byte)),
  ]
  const { clock, node, row } = world()
  node.run(aTask('t1', 'web'), { Cores: 1 })
  await clock.advance(MINUTE_MS)
  for (const damage of damages) {
    await node.stop()
    node.file = damage(node.file!)
    node.start()
    await clock.advance(MINUTE_MS)
    t.equal(cpuSeconds(await row()), 60)
  }
})

t.test('nothing is written while the disk is short, and a failed write stops nothing', async (t) => {
  const { clock, node } = world()
  node.run(aTask('t1', 'web'), { Cores: 1 })
  node.isShortOfDisk = true
  await clock.advance(2 * SAVE_MS)
  t.equal(node.file, undefined)
  node.isShortOfDisk = false
  node.diskError = new Error('EIO')
  await clock.advance(2 * SAVE_MS)
  node.diskError = undefined
  await clock.advance(SAVE_MS + SAMPLE_MS)
  t.ok(node.file)
})

t.test('a container that cannot be read is a problem, and the others still count', async (t) => {
  const { clock, node, report } = world()
  node.run(aTask('t1', 'web'), { Cores: 1 })
  const broken = node.run(aTask('t2', 'web'), { Cores: 1 })
  await clock.advance(MINUTE_MS)
  broken.failure = new Error('permission denied')
  await clock.advance(1_000)
  const { tasks, problem } = await report()
  t.same([tasks.map(({ taskId }) => taskId), problem], [['t1'], 'permission denied'])
  broken.failure = new CodedError('CONTAINER_ENDED', 'ended')
  await clock.advance(1_000)
  t.equal((await report()).problem, '', 'unless it has ended, and the engine is slow to say so')
})
