// When a node counts as down.

import t from 'tap'
import { Liveness } from '../../src/manager/dispatcher/liveness.ts'

t.test('a node whose connection has closed has ten seconds to return, or a longer heartbeat period', async (t) => {
  for (const [heartbeatMs, returnMs] of [
    [5_000, 10_000],
    [60_000, 60_000],
  ] as const) {
    const liveness = new Liveness(() => heartbeatMs)
    liveness.heard('n1', 0)
    liveness.closed('n1', 1_000, undefined)
    t.same(liveness.expire(1_000 + returnMs - 1), [])
    t.same(liveness.expire(1_000 + returnMs), ['n1'])
  }
})

t.test('after an election, no node of a large cluster is down while others still arrive', async (t) => {
  const liveness = new Liveness(() => 5_000)
  const nodes = Array.from({ length: 200 }, (_, at) => `n${at}`)
  for (const id of [...nodes, 'dead', 'dying']) liveness.expected(id, 0)
  liveness.heard('dying', 0)
  const down: Record<string, number> = {}
  for (let second = 1; second <= 60; second++) {
    for (const id of nodes.slice(0, 5 * second)) liveness.heard(id, 1000 * second)
    for (const id of liveness.expire(1000 * second)) down[id] = second
  }
  t.same(down, { dying: 5, dead: 50 })
})

t.test('after an election in a small cluster, arrivals do not delay the end of a dead node', async (t) => {
  const liveness = new Liveness(() => 5_000)
  for (const id of ['n1', 'n2', 'dead']) liveness.expected(id, 0)
  for (const id of ['n1', 'n2']) liveness.heard(id, 7_000)
  t.same(liveness.expire(10_000), ['dead'])
})

t.test('a node that is waited for after a restore has its time, and then counts as gone', async (t) => {
  const liveness = new Liveness(() => 5_000)
  liveness.expected('n1', 0, 600_000)
  liveness.expected('n2', 0, -1)
  t.same(liveness.expire(10_000), ['n2'])
  t.same(liveness.expire(599_999), [])
  t.same(liveness.expire(600_000), ['n1'])
})

t.test('when a silent majority returns, the others have the time of a crash from then on', async (t) => {
  const liveness = new Liveness(() => 5_000)
  for (const id of ['n1', 'n2', 'late']) liveness.heard(id, 0)
  t.equal(liveness.spareMajority(5_000).length, 3)
  const down: Record<string, number> = {}
  for (let second = 14; second <= 30; second++) {
    for (const id of ['n1', 'n2']) liveness.heard(id, 1000 * second)
    liveness.spareMajority(1000 * second)
    for (const id of liveness.expire(1000 * second)) down[id] = second
  }
  t.same(down, { late: 24 })
})
