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

/** Whether the node with this number is heard in this second. */
type Story = (node: number, second: number) => boolean

/** For 1,000 nodes: the second in which each goes down, and how many are bypassed. */
function told(seconds: number, isHeard: Story, also = (_liveness: Liveness, _second: number): void => {}) {
  const liveness = new Liveness(() => 5_000)
  const living = new Map(Array.from({ length: 1_000 }, (_, at) => [`${at}`, at]))
  const downS: number[] = []
  let bypassed = 0
  for (let second = 0; second <= seconds; second++) {
    for (const [id, node] of living) if (second === 0 || isHeard(node, second)) liveness.heard(id, 1000 * second)
    also(liveness, second)
    bypassed += liveness.spare(1000 * second, 50, () => false).bypassed.length
    for (const id of liveness.expire(1000 * second)) if (living.delete(id)) downS.push(second)
  }
  return { downS, bypassed }
}

const times = (count: number, second: number): readonly number[] => Array.from({ length: count }, () => second)

t.test('a tenth of a large cluster is down in the usual time, and another tenth a minute later', async (t) => {
  const { downS } = told(80, (node, second) => node >= (second <= 62 ? 100 : 190))
  t.same(downS, [...times(100, 5), ...times(90, 67)])
})

t.test('a lost zone is bypassed, and is down after two minutes and a minute for each tenth', async (t) => {
  const { downS, bypassed } = told(320, (node) => node >= 300)
  t.same([bypassed, downS.length, downS[0]], [300, 300, 125])
  t.same([downS[100], downS[200], downS[299]], [184, 244, 304])
})

t.test('nodes that fall silent one after another, and return, cost a tenth at most', async (t) => {
  // Each second, four nodes begin a pause of 20 s. So fewer than a tenth are silent at any time.
  const { downS } = told(280, (node, second) => second < node / 4 || second >= node / 4 + 20)
  t.ok(downS.length > 80 && downS.length <= 100, `${downS.length}`)
  t.ok(downS.every((second) => second <= 30))
})

t.test('a silent majority is not bypassed; when it returns, the others have the time of a crash', async (t) => {
  t.same(
    told(100, (node, second) => node > 0 && second >= 80),
    { downS: [89], bypassed: 0 },
  )
})

t.test(
  'a zone that stays silent after a silent majority is bypassed, ten seconds after the others return',
  async (t) => {
    const story: Story = (node, second) => node >= 300 && second >= 40
    t.equal(told(48, story).bypassed, 0)
    t.equal(told(50, story).bypassed, 300)
  },
)

t.test('a node that has announced its stop is not spared, and does not count', async (t) => {
  const stop = (liveness: Liveness, second: number): void => {
    for (let node = 0; second === 0 && node < 300; node++)
      if (node % 2) liveness.closed(`${node}`, 0, 5_000)
      else liveness.witnessed(`${node}`, 0, 5_000)
  }
  t.same(told(6, (node) => node > 300, stop).downS, times(301, 5))
  t.same(told(6, (node) => node > 600, stop).downS, times(300, 5))
})

t.test('the wait of a spared node does not begin again when its connection closes', async (t) => {
  const close = (liveness: Liveness, second: number): void => {
    for (let node = 0; second === 120 && node < 50; node++) liveness.closed(`${node}`, 120_000, undefined)
  }
  const { downS } = told(246, (node) => node >= 200, close)
  t.same([downS.length, downS[0]], [200, 125])
})
