// Two workers with the identity of one node, in the orders that the simulator's scenario does not reach.

import t from 'tap'
import { SESSION_CLOSE } from '../../src/api/messages/dispatcher.ts'
import { Dispatched, type FakeWorker, node } from './support/dispatched.ts'

/** @param runsMs undefined: it answers no call */
async function arrives(d: Dispatched, address: string, runsMs?: number, runId = address): Promise<FakeWorker> {
  const worker = await d.dial('n1')
  worker.onMessage = (message) => {
    if (message.kind === 'roll-call' && runsMs !== undefined)
      worker.say({ kind: 'present', call: message.call, runsMs })
  }
  worker.say({ ...d.hello('n1'), address, runId })
  await d.clock.advance(50)
  return worker
}

const hasSession = (worker: FakeWorker): boolean => worker.heardOf('welcome').length === 1 && !worker.closed
const addresses = (d: Dispatched) => [
  d.store.get('node', 'n1')?.status.address,
  d.store.get('node', 'n1')?.clone?.address,
]

t.test('a machine with a new address follows its silent session within two seconds, and is never down', async (t) => {
  const d = await Dispatched.start(node('n1'))
  await arrives(d, 'old')
  await d.clock.advance(4_500)
  const moved = await arrives(d, 'new', 0)
  for (let waitedMs = 0; waitedMs < 2_000; waitedMs += 100) {
    await d.clock.advance(100)
    if (d.state('n1') !== 'ready') t.fail('the node is down')
  }
  t.same([hasSession(moved), ...addresses(d)], [true, 'new', undefined])
})

t.test('neither the same worker nor one whose predecessor has closed its connection waits', async (t) => {
  const d = await Dispatched.start(node('n1'))
  await arrives(d, 'here')
  const again = await arrives(d, 'here')
  t.ok(hasSession(again))
  const restarted = await arrives(d, 'here', 0, 'next run')
  again.hangUp()
  await d.clock.advance(50)
  t.same([hasSession(restarted), ...addresses(d)], [true, 'here', undefined])
})

t.test('the first machine takes its session back from a clone that came while it was silent', async (t) => {
  const d = await Dispatched.start(node('n1'))
  const clone = await arrives(d, 'clone', 5_000)
  const first = await arrives(d, 'first', 3_600_000)
  t.same([hasSession(first), clone.closed?.code, ...addresses(d)], [true, SESSION_CLOSE.clone, 'first', 'clone'])
})

t.test('the late hello of a worker that has ended costs its successor nothing', async (t) => {
  const d = await Dispatched.start(node('n1'))
  const successor = await arrives(d, 'here', 100)
  await arrives(d, 'here', undefined, 'earlier run')
  await d.clock.advance(2_000)
  t.same([hasSession(successor), ...addresses(d)], [true, 'here', undefined])
})

t.test('a clone that reaches a new leader first does not get the session', async (t) => {
  const d = await Dispatched.start(node('n1'))
  await arrives(d, 'first')
  await d.stopLeading()
  d.lead()
  const clone = await arrives(d, 'clone', 5_000)
  await d.clock.advance(800)
  const first = await arrives(d, 'first', 3_600_000)
  await d.clock.advance(1_000)
  t.same([hasSession(first), clone.heardOf('welcome'), clone.closed?.code], [true, [], SESSION_CLOSE.clone])
})
