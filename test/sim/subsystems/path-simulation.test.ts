// Runs the simulator of paths, and its data planes in clusters of several sizes.

import t from 'tap'
import { SeededRandom } from '../../../src/lib/random.ts'
import { encodeNotice } from '../../../src/overlay/probe/path-messages.ts'
import { quickOrFull } from '../../support/soak.ts'
import { runUntraced } from '../../support/untraced.ts'
import { simulatePaths } from './path-simulation.ts'
import { SimulatedPaths } from './simulated-paths.ts'

const SEEDS = quickOrFull([1, 2], [56, 151])

runUntraced(t)

/** Nodes 1 and 2 have a task of each service. */
async function settled(nodes: number): Promise<SimulatedPaths> {
  const paths = new SimulatedPaths({ nodes, placement: [1, 2], random: new SeededRandom(1) })
  await paths.clock.advance(4_000)
  return paths
}

/** The most datagrams that one node sends. */
async function mostSent({ nodes, clock }: SimulatedPaths, durationMs: number): Promise<number> {
  for (const node of nodes) node.sent = 0
  await clock.advance(durationMs)
  return Math.max(...nodes.map(({ sent }) => sent))
}

t.test('without a leader, what is dead is bypassed within 10 s, and nothing else', async (t) => {
  for (const seed of SEEDS) {
    const { failure, bypassed, replicas } = await simulatePaths({ seed })
    t.equal(failure?.message, undefined, `node build/test/sim/main.js paths:${seed}`)
    t.equal(bypassed > 0, replicas > 1, 'the run bypasses a task, unless each service has only one')
  }
})

for (const size of quickOrFull([40, 120], [1_000])) {
  t.test(`each of ${size} nodes sends a bounded number of datagrams, and yet avoids a dead one in time`, async (t) => {
    const paths = await settled(size)
    const [dying, ...others] = paths.nodes
    t.ok((await mostSent(paths, 4_000)) <= 2 * (10 + 2), 'two rounds to ten peers, two of them over WireGuard too')
    paths.powerOff(dying!)
    const sent = await mostSent(paths, 10_000)
    t.ok(sent <= 320, `${sent} datagrams`)
    t.same(
      new Set(others.flatMap((node) => paths.chosen(node, 'plain').map(({ nodeNumber }) => nodeNumber))),
      new Set([2]),
    )
  })
}

t.test(
  'a broken path is reported only when it has lasted, with the size that passes, and ends with its cause',
  async (t) => {
    const paths = await settled(3)
    const [one, two, three] = paths.nodes
    paths.obstacles.add({ from: two!, to: one!, mtu: 1337 }).add({ from: one!, to: three!, mtu: 0 })
    await paths.clock.advance(15_000)
    t.same(one!.watch!.report, [])
    await paths.clock.advance(30_000)
    const report = [
      { nodeId: 'node2', encrypted: false, mtu: 1337 },
      { nodeId: 'node2', encrypted: true, mtu: 1337 },
      { nodeId: 'node3', encrypted: false, mtu: 0 },
    ]
    t.same(one!.watch!.report, report)
    paths.stop(one!)
    paths.start(one!)
    t.same(one!.watch!.report, report, 'also after a restart')
    paths.obstacles.clear()
    await paths.clock.advance(4_000)
    t.same(one!.watch!.report, [])
  },
)

t.test('a node with outdated records avoids a task that is gone, and stops asking once it has caught up', async (t) => {
  const paths = await settled(5)
  const [one, , stale] = paths.nodes
  const used = () => paths.chosen(stale!, 'plain').map(({ nodeNumber }) => nodeNumber)
  paths.removeUnnoticed(paths.chosen(stale!, 'plain')[0]!)
  await paths.clock.advance(10_000)
  t.same(used(), [2])
  paths.setDead(paths.chosen(stale!, 'small')[0]!, true)
  await paths.clock.advance(10_000)
  t.same(used(), [2], 'also after a notice about another task')
  stale!.state = { ...stale!.state, endpoints: one!.state.endpoints }
  stale!.watch!.changed()
  await paths.clock.advance(4_000)
  t.same(stale!.watch!.findings.deadTasks, [{ nodeId: 'node1', taskIds: ['small.0'] }])
})

t.test('a node that was cut off never returns to a task that went meanwhile', async (t) => {
  const paths = await settled(20)
  const stale = paths.nodes[1]!
  const [gone] = paths.chosen(stale, 'plain')
  paths.obstacles.add({ to: stale, mtu: 0 }).add({ from: stale, mtu: 0 })
  await paths.clock.advance(10_000)
  paths.removeUnnoticed(gone!)
  await paths.clock.advance(10_000)
  paths.obstacles.clear()
  const used = new Set<number>()
  for (let left = 200; left > 0; left--) {
    await paths.clock.advance(100)
    for (const { nodeNumber } of paths.chosen(stale, 'plain')) used.add(nodeNumber)
  }
  t.same([[...used], paths.chosen(stale, 'small').length], [[2], 2])
})

t.test('a task that has just started does not count as gone', async (t) => {
  const paths = await settled(2)
  const [one, two] = paths.nodes
  const [task] = paths.chosen(two!, 'plain')
  const { state } = one!
  paths.removeUnnoticed(task!)
  paths.stop(one!)
  paths.start(one!)
  one!.state = state
  paths.setDead(task!, false)
  const servingTaskIds = [task!.taskId]
  one!.watch!.receive(encodeNotice({ nodeId: 'node2', deadTaskIds: [], suspects: [], asks: true, servingTaskIds }))
  await paths.clock.advance(10)
  t.equal(paths.chosen(two!, 'plain').length, 2)
})

t.test('a node that dies behind a narrow path is avoided in time, also on a network whose packets fit', async (t) => {
  const paths = await settled(2)
  const [one, two] = paths.nodes
  paths.obstacles.add({ to: two!, mtu: 1400 })
  await paths.clock.advance(20_000)
  t.equal(paths.chosen(one!, 'small').length, 2)
  paths.powerOff(two!)
  await paths.clock.advance(10_000)
  t.equal(paths.chosen(one!, 'small').length, 1)
})

t.test('a slow path that loses a twentieth of its packets is used', async (t) => {
  const paths = await settled(2)
  Object.assign(paths, { lossRate: 0.05, latencyMs: 700 })
  const counts = new Set<number>()
  for (let left = 600; left > 0; left--) {
    await paths.clock.advance(500)
    counts.add(paths.chosen(paths.nodes[0]!, 'plain').length)
  }
  t.same([...counts], [2])
})
