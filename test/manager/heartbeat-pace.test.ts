// When the leader wants the next heartbeat.

import t from 'tap'
import { nextHeartbeatMs } from '../../src/manager/dispatcher/heartbeat-pace.ts'
import { Dispatched, node } from './support/dispatched.ts'

t.test('workers beat every two seconds, in groups of a hundred', async (t) => {
  for (const workers of [5, 1_000, 5_000]) {
    const arrivals = Array.from({ length: workers }, (_, at) => 10_000 + (2_000 * at) / workers)
    const pauses = arrivals.map((nowMs) => nextHeartbeatMs(nowMs, 5_000, workers)!)
    t.ok(Math.max(...pauses) <= 2_005)
    const groups = new Set(arrivals.map((nowMs, at) => Math.round((nowMs + pauses[at]!) / 10) % 200))
    t.equal(groups.size, Math.ceil(workers / 100))
    for (const group of groups)
      t.equal(nextHeartbeatMs(10 * group + 5, 5_000, workers), 1_995, 'a group stays together')
  }
})

t.test('a long period does not slow heartbeats, and a short one leaves their pace to the workers', async (t) => {
  t.equal(nextHeartbeatMs(0, 60_000, 5), 2_000)
  t.equal(nextHeartbeatMs(0, 4_000, 5), undefined)
})

t.test(
  'the answer to a heartbeat names the next one, and a node is down exactly a period after its last',
  async (t) => {
    const cluster = await Dispatched.start(node('n1'))
    const worker = await cluster.session('n1')
    worker.silence()
    await cluster.clock.advance(2_100 - (cluster.clock.nowMs() % 2_000))
    worker.say({ kind: 'heartbeat', sequence: 1 })
    await cluster.clock.advance(4_990)
    t.equal(Math.round(worker.heardOf('heartbeat-ack').at(-1)!.nextMs! / 100), 19)
    t.equal(cluster.state('n1'), 'ready')
    await cluster.clock.advance(100)
    t.equal(cluster.state('n1'), 'down')
  },
)
