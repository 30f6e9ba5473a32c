// What the leader tells a channel, and when. test/sim/subsystems/notify-simulation.ts mixes these cases with faults.

import t, { type Test } from 'tap'
import { allObjects } from '../../src/api/kinds/kinds.ts'
import { LIMITS } from '../../src/api/limits.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { muteChannel, removeChannel } from '../../src/manager/control/cluster/channels.ts'
import type { AlertmanagerBody } from '../../src/manager/notify/channel-request.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { DELIVERED, NotifiedCluster } from '../sim/subsystems/notified-cluster.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

async function start(t: Test, spec: Parameters<NotifiedCluster['create']>[1] = {}) {
  const cluster = new NotifiedCluster()
  t.teardown(() => cluster.stop())
  await cluster.create('ops', spec)
  /** Returns the messages of this time, each as its alerts. */
  const pass = async (durationMs: number): Promise<readonly string[]> => {
    const before = cluster.attempts.length
    await cluster.clock.advance(durationMs)
    return cluster.attempts.slice(before).map(({ body }) => {
      const { alerts = [] } = JSON.parse(body || '{}') as Partial<AlertmanagerBody>
      return alerts.map(({ status, labels }) => `${labels.service ?? labels.channel} ${status}`).join()
    })
  }
  return { cluster, pass }
}

t.test('a problem is told after half a minute, again after four hours, and then its end', async (t) => {
  const { cluster, pass } = await start(t)
  cluster.begin('short')
  t.same(await pass(25_000), [])
  cluster.end('short')
  cluster.begin('web')
  t.same(await pass(3_000), [])
  cluster.begin('db')
  t.same(await pass(27_000), [])
  t.same(await pass(15_000), ['web firing,db firing'])
  const { index } = cluster.store
  t.same(await pass(4 * HOUR_MS - MINUTE_MS), [])
  t.equal(cluster.store.index, index, 'nothing is written meanwhile')
  t.same(await pass(2 * MINUTE_MS), ['web firing,db firing'])
  cluster.end('web')
  t.same(await pass(45_000), ['web resolved,db firing'])
  cluster.begin('db', { Severity: 'critical' })
  t.same(await pass(MINUTE_MS), ['db firing'], 'a warning has turned critical')
})

t.test('without a channel for problems the leader makes no list, and in a calm cluster two in a minute', async (t) => {
  const { cluster, pass } = await start(t, { Type: 'heartbeat' })
  await pass(10 * MINUTE_MS)
  t.equal(cluster.lists, 0)
  await cluster.create('chat')
  await pass(10 * MINUTE_MS)
  t.ok(cluster.lists <= 22)
  for (const name of ['ops', 'chat']) await cluster.request((context) => removeChannel(context, name))
  t.same(await pass(10 * MINUTE_MS), [])
})

t.test('a problem that flaps for an hour costs a few messages, and one with short gaps is told', async (t) => {
  const { cluster, pass } = await start(t)
  const flap = async (name: string, onMs: number, offMs: number): Promise<readonly string[]> => {
    const told: string[] = []
    for (let passedMs = 0; passedMs < HOUR_MS; passedMs += onMs + offMs) {
      cluster.begin(name)
      told.push(...(await pass(onMs)))
      cluster.end(name)
      told.push(...(await pass(offMs)))
    }
    return [...told, ...(await pass(20 * MINUTE_MS))]
  }
  t.same(await flap('web', 50_000, 50_000), ['web firing', 'web resolved', 'web firing', 'web resolved'])
  t.same(await flap('db', 20_000, 10_000), ['db firing', 'db resolved'])
})

t.test('the most problems with the longest texts are one message and one write; the rest waits for room', async (t) => {
  const { cluster, pass } = await start(t)
  const long = '語'.repeat(500)
  const over = { Summary: long, Stack: long, Object: { Type: 'service', ID: '', Name: long } } as const
  for (let at = 0; at < LIMITS.channelAlerts; at++) cluster.begin(`p${at}`, over)
  cluster.begin('last')
  t.equal((await pass(MINUTE_MS)).length, 1)
  t.match(JSON.parse(cluster.attempts[0]!.body), { alerts: { length: LIMITS.channelAlerts }, truncatedAlerts: 1 })
  t.ok(cluster.largestWriteBytes < 900_000, `${cluster.largestWriteBytes} bytes`)
  cluster.end('p0')
  t.match((await pass(MINUTE_MS)).at(-1), /last firing$/)
})

t.test('a new leader repeats nothing, and tells an end only when it knows its nodes', async (t) => {
  const { cluster, pass } = await start(t)
  for (const name of ['web', 'db']) cluster.begin(name)
  await pass(MINUTE_MS)
  cluster.end('db')
  cluster.elect()
  cluster.setNodeState('unknown')
  t.same(await pass(5 * MINUTE_MS), [])
  cluster.setNodeState('ready')
  t.same(await pass(10 * MINUTE_MS), ['web firing,db resolved'])
})

t.test('a list that cannot be made ends neither the leader nor a problem', async (t) => {
  const { cluster, pass } = await start(t)
  cluster.begin('web')
  await pass(MINUTE_MS)
  cluster.problems.values = () => {
    throw new TypeError('a defect')
  }
  t.same(await pass(5 * MINUTE_MS), [])
  Reflect.deleteProperty(cluster.problems, 'values')
  cluster.end('web')
  t.same(await pass(MINUTE_MS), ['web resolved'])
})

t.test('a restored cluster goes on from what its backup had told', async (t) => {
  const { cluster, pass } = await start(t)
  for (const name of ['web', 'db']) cluster.begin(name)
  await pass(MINUTE_MS)
  const backup = allObjects(cluster.store)
  cluster.end('db')
  cluster.begin('cache')
  await pass(MINUTE_MS)
  cluster.store.restore(cluster.store.index + 1, backup)
  cluster.elect()
  t.same(await pass(MINUTE_MS), ['web firing,db resolved,cache firing'])
})

t.test('a muted channel then hears what still lasts, and the ends that it has missed', async (t) => {
  const { cluster, pass } = await start(t)
  cluster.begin('old')
  await pass(MINUTE_MS)
  await cluster.request((context) => muteChannel(context, 'ops', 3_600))
  cluster.end('old')
  for (const name of ['planned', 'left']) cluster.begin(name)
  t.same(await pass(30 * MINUTE_MS), [])
  cluster.end('planned')
  t.same(await pass(31 * MINUTE_MS), ['old resolved,left firing'])
})

t.test('a failing channel waits longer each time, becomes a problem for the others, and loses nothing', async (t) => {
  const { cluster, pass } = await start(t)
  const failing = () =>
    atOnce(
      findProblems(cluster.store, { nowMs: cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }),
    )
  cluster.receiver = () => ({ kind: 'failed', error: 'the receiver answered 503', retryAfterMs: 0 })
  cluster.begin('web')
  await pass(2 * MINUTE_MS)
  t.same(failing(), [])
  await pass(2 * MINUTE_MS)
  t.match(failing(), [
    { Kind: 'notification', Cause: 'the receiver answered 503', Command: 'swarmctl notify test ops' },
  ])
  const { index } = cluster.store
  await pass(5 * MINUTE_MS)
  t.equal(cluster.store.index, index, 'the same failure is not written again')
  const times = cluster.attempts.map(({ atMs }) => atMs)
  t.same(
    times.slice(1).map((atMs, at) => Math.round((atMs - times[at]!) / 1_000)),
    [10, 20, 40, 80, 160, 160],
  )
  cluster.begin('own', failing()[0])
  cluster.end('web')
  await pass(MINUTE_MS)
  cluster.receiver = () => DELIVERED
  t.same(await pass(10 * MINUTE_MS), ['web resolved'])
  t.same(failing(), [])
})

t.test('the next leader keeps to Retry-After too', async (t) => {
  const { cluster, pass } = await start(t)
  cluster.receiver = () => ({ kind: 'failed', error: 'the receiver answered 429', retryAfterMs: 10 * MINUTE_MS })
  cluster.begin('web')
  await pass(MINUTE_MS)
  cluster.receiver = () => DELIVERED
  cluster.elect()
  t.same(await pass(9 * MINUTE_MS), [])
  t.same(await pass(MINUTE_MS), ['web firing'])
})

t.test('a problem that begins and ends while the channel waits for its turn arrives as resolved', async (t) => {
  const { cluster, pass } = await start(t)
  const lasts = async (name: string): Promise<readonly string[]> => {
    cluster.begin(name)
    const told = await pass(45_000)
    cluster.end(name)
    return [...told, ...(await pass(45_000))]
  }
  const names = Array.from({ length: 12 }, (_, n) => `s${n}`)
  const told: string[] = []
  for (const name of names) told.push(...(await lasts(name)))
  for (const name of ['db', 'cache']) {
    cluster.begin(name, { Severity: 'critical' })
    const urgent = await pass(70_000)
    t.match(urgent.join(), `${name} firing`, 'a critical problem does not wait')
    told.push(...urgent)
  }
  told.push(...(await pass(10 * MINUTE_MS)))
  t.ok(told.length < 2 * names.length, 'the channel has had to wait')
  for (const name of names) t.match(told.join(), `${name} resolved`)
})

t.test('a clock that was a year ahead does not silence a channel', async (t) => {
  const { cluster, pass } = await start(t)
  cluster.clock.setAhead(365 * 24 * HOUR_MS)
  cluster.begin('web')
  await pass(MINUTE_MS)
  cluster.clock.setAhead(-365 * 24 * HOUR_MS)
  cluster.end('web')
  t.same(await pass(MINUTE_MS), ['web resolved'])
})

t.test('a heartbeat keeps its period without writes, and stops with the quorum', async (t) => {
  const { cluster, pass } = await start(t, { Type: 'heartbeat', PeriodSeconds: 7 })
  await pass(1_000)
  const { index } = cluster.store
  t.equal((await pass(700_000)).length, 100)
  t.equal(cluster.store.index, index)
  cluster.loseQuorum(10 * MINUTE_MS)
  t.same(await pass(5 * MINUTE_MS), [])
})
