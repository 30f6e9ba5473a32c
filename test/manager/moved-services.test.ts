// Services that have moved in from Docker Compose, beside a leader's real loops.

import t, { type Test } from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { obstacleOf } from '../../src/manager/rebalance/rebalance-rules.ts'
import { isLive } from '../../src/manager/tasks/slots.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

async function started(t: Test): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes: 3 })
  t.teardown(() => c.stop())
  await c.changeNode('n2', ({ description }) => ({ description: { ...description, Hostname: 'old' } }))
  return c
}

const liveTasks = (c: SmallCluster) => c.store.list('task').filter(isLive)

t.test('tasks start on the former node, are not rebalanced, and leave it for a drain', async (t) => {
  const c = await started(t)
  await c.create('radio', replicatedSpec(2, { Labels: { 'io.swarmctl.former-node': 'old' } }))
  await c.untilRunning('radio', 2)
  t.same(
    liveTasks(c).map(({ nodeId }) => nodeId),
    ['n2', 'n2'],
  )
  t.match(obstacleOf(c.store, c.store.byName('service', 'radio')!, false), { kind: 'never' })
  await c.changeNode('n2', ({ spec }) => ({ spec: { ...spec, Availability: 'drain' } }))
  await c.clock.advance(60_000)
  t.same(
    liveTasks(c)
      .map(({ nodeId }) => nodeId)
      .sort(),
    ['n1', 'n3'],
  )
})

t.test('no task is replaced for `expose`', async (t) => {
  const c = await started(t)
  await c.create('web', replicatedSpec(1))
  await c.untilRunning('web', 1)
  const before = liveTasks(c).map(({ id }) => id)
  await c.update('web', (spec) => ({ ...spec, Labels: { 'io.swarmctl.expose': '80' } }))
  await c.clock.advance(60_000)
  t.same(
    liveTasks(c).map(({ id }) => id),
    before,
  )
})

t.test('a second writer from Compose is a critical problem for those who see the service', async (t) => {
  const c = await started(t)
  await c.create('shop_db', replicatedSpec(1, { Labels: { [STACK_LABEL]: 'shop' } }))
  await c.untilRunning('shop_db', 1)
  const ComposeWriters = [1, 2].map((n) => ({ Container: `shop-db-${n}`, Service: 'shop_db', Data: 'shop_rows' }))
  await c.changeNode('n2', ({ description }) => ({ description: { ...description, ComposeWriters } }))
  const viewOf = (stack: string) => scopedView(c.store, { role: 'viewer', stacks: [stack] })
  const seenBy = (stack: string) => {
    const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
    return atOnce(findProblems(viewOf(stack), facts)).filter(({ Kind }) => Kind === 'volume')
  }
  t.same(
    seenBy('shop').map(({ Severity, Command }) => [Severity, Command]),
    [['critical', 'docker kill shop-db-1 shop-db-2']],
  )
  t.match(seenBy('shop'), [{ Cause: /on node old .* shop_rows/ }])
  t.notMatch(JSON.stringify([seenBy('blog'), viewOf('blog').list('node')]), /shop/)
  await c.takeDown('n2')
  t.same(seenBy('shop'), [], 'what a lost node has said is outdated')
})
