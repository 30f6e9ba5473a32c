// A leader does not count its own stall against nodes and tasks.

import t from 'tap'
import { parseTime } from '../../src/lib/time/clock.ts'
import { endOfWatch } from '../../src/manager/loop/waits.ts'
import { Dispatched, node } from './support/dispatched.ts'
import { nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

async function stall({ machine, clock }: Dispatched | SmallCluster, durationMs: number): Promise<void> {
  machine.stall()
  await clock.advance(durationMs)
  machine.resume()
}

t.test('after a stall of the leader, nodes have as long to connect as after an election', async (t) => {
  const cluster = await Dispatched.start(node('n1'), node('dead'))
  for (const id of ['n1', 'dead']) (await cluster.session(id)).silence()
  await stall(cluster, 7_000)
  await cluster.clock.advance(9_000)
  t.same([cluster.state('n1'), cluster.state('dead')], ['ready', 'ready'])
  await cluster.session('n1')
  await cluster.clock.advance(1_500)
  t.same([cluster.state('n1'), cluster.state('dead')], ['ready', 'down'])
})

t.test('a leader that stalls again and again still finds a dead node', async (t) => {
  const cluster = await Dispatched.start(node('dead'))
  ;(await cluster.session('dead')).silence()
  for (let round = 0; round < 4; round++) {
    await stall(cluster, 3_000)
    await cluster.clock.advance(3_000)
  }
  t.equal(cluster.state('dead'), 'down')
})

t.test('a node is ready since its session began, or since the leader ran again', async (t) => {
  const cluster = await Dispatched.start(node('n1'))
  const agoMs = (): number => cluster.clock.wallMs() - parseTime(cluster.store.get('node', 'n1')?.readySince ?? '')
  await cluster.session('n1')
  await cluster.clock.advance(20_000)
  t.ok(agoMs() >= 20_000 && agoMs() < 20_100)
  await stall(cluster, 7_000)
  await cluster.clock.advance(1_000)
  t.ok(agoMs() <= 1_000)
})

t.test('a watch is longer by the stalls in it, and by the time that workers then need to report', async (t) => {
  const after = (endMs: number, durationMs: number): number =>
    endOfWatch(100_000, 5_000, { nowMs: 200_000, stalls: [{ endMs, durationMs }] })
  t.equal(after(99_000, 60_000), 105_000, 'a stall before it')
  t.equal(after(104_000, 2_000), 109_000)
  t.equal(after(164_000, 60_000), 175_000)
  t.equal(after(170_000, 60_000), 105_000, 'a stall after it')
})

t.test('a stall of the leader does not use up the progress deadline or the monitor period', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1, seed: 1, stalls: true })
  const Labels = { 'io.swarmctl.update.progress-deadline': '10s' }
  await cluster.create('web', replicatedSpec(1, { Labels, UpdateConfig: { Monitor: nanos(5_000) }, image: 'ok:v=1' }))
  await cluster.untilRunning('web', 1)
  const state = () => cluster.service('web').updateStatus?.State
  await cluster.setImage('web', 'ok:v=2:start=33000')
  await cluster.clock.advance(1_000)
  await stall(cluster, 30_000)
  await cluster.untilRunning('web', 1, 'ok:v=2:start=33000')
  await cluster.clock.advance(1_000)
  t.equal(state(), 'updating')
  await stall(cluster, 30_000)
  await cluster.clock.advance(3_000)
  t.equal(state(), 'updating', 'a failure during the stall could still be reported')
  await cluster.untilUpdate('web', 'completed')
  await cluster.stop()
})
