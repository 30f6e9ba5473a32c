// When the leader wants the next heartbeat.

import t from 'tap'
import { heartbeatPace } from '../../src/manager/dispatcher/heartbeat-pace.ts'
import { Dispatched, node } from './support/dispatched.ts'

function nextHeartbeatMs(nowMs: number, periodMs: number, workers: number): number | undefined {
  return heartbeatPace(nowMs, periodMs, workers, false)?.nextMs
}

t.test('workers beat in groups of a hundred: every 2 s, and every 2.5 s in a large cluster', async (t) => {
  for (const [workers, pauseMs] of [
    [5, 2_000],
    [500, 2_000],
    [1_000, 2_500],
    [5_000, 2_500],
  ] as const) {
    const next = (nowMs: number): number => nextHeartbeatMs(nowMs, 5_000, workers)!
    const arrivals = Array.from({ length: workers }, (_, at) => 10_000 + (pauseMs * at) / workers)
    t.ok(Math.max(...arrivals.map(next)) <= pauseMs + 5)
    const groups = new Set(arrivals.map((nowMs) => (10 * Math.round((nowMs + next(nowMs)) / 10)) % pauseMs))
    t.equal(groups.size, Math.ceil(workers / 100))
    t.same([...new Set([...groups].map((atMs) => next(atMs + 5)))], [pauseMs - 5], 'a group stays together')
  }
})

t.test('a long period does not slow heartbeats, and a short one leaves their pace to the workers', async (t) => {
  t.equal(nextHeartbeatMs(0, 60_000, 5), 2_000)
  t.equal(nextHeartbeatMs(0, 4_000, 5), undefined)
})

t.test('with a long period, thousands of workers cost the leader no more than one thousand', async (t) => {
  t.strictSame(
    [501, 1_003, 5_003, 8_000].map((workers) => Math.round(nextHeartbeatMs(0, 30_000, workers)! / 100)),
    [25, 25, 125, 150],
  )
})

t.test('the answer to a heartbeat names the next one, which may be 4 s late', async (t) => {
  const cluster = await Dispatched.start(node('n1'))
  const worker = await cluster.session('n1')
  worker.silence()
  await cluster.clock.advance(2_100 - (cluster.clock.nowMs() % 2_000))
  worker.say({ kind: 'heartbeat', sequence: 1, wallMs: cluster.clock.wallMs() })
  await cluster.clock.advance(100)
  worker.say({ kind: 'programmed', sequence: 1 })
  await cluster.clock.advance(5_790)
  t.equal(Math.round(worker.heardOf('heartbeat-ack').at(-1)!.nextMs! / 100), 19)
  t.equal(cluster.state('n1'), 'ready', 'another message does not end the pause')
  await cluster.clock.advance(150)
  t.equal(cluster.state('n1'), 'down')
})
