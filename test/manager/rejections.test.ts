// A node that has rejected a task comes after all others, and the attempts on untried nodes come to an end.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import type { TaskSpec } from '../../src/api/spec.ts'
import { hasUntriedNode } from '../../src/manager/scheduler/successor-placement.ts'
import { VOLUME_TIES } from '../../src/manager/volumes/volume-ties.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const HOURS_MS = 4 * 3_600_000

interface Rejection {
  readonly nodeId: string
  readonly hasUntried: boolean
}

/** All nodes reject all tasks. */
async function start(test: Pick<typeof t, 'teardown'>, nodes: number, TaskHistoryRetentionLimit = 5) {
  const spec = { Name: 'default', Orchestration: { TaskHistoryRetentionLimit } }
  const c = await SmallCluster.start({ nodes, cluster: { spec } })
  test.teardown(() => c.stop())
  for (const { id } of c.store.list('node')) c.rejecting.add(id)
  const rejections: Rejection[] = []
  c.store.subscribe((events) => {
    for (const { old, new: next } of events) {
      if (old?.kind !== 'task' || next?.kind !== 'task' || old.status.state === next.status.state) continue
      if (next.status.state === 'rejected')
        rejections.push({ nodeId: next.nodeId, hasUntried: hasUntriedNode(c.store, next, VOLUME_TIES) })
    }
  })
  return { c, rejections }
}

const places = (tasks: readonly Task[]): readonly string[] => tasks.map(({ nodeId }) => nodeId).sort()

t.test('a rejected task reaches the one node that can run it, although that is the fullest', async (t) => {
  const Preferences = [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }]
  for (const Placement of [{}, { Preferences }]) {
    const { c, rejections } = await start(t, 3)
    c.rejecting.delete('n1')
    await c.changeNode('n1', ({ spec }) => ({ spec: { ...spec, Labels: { zone: 'z' } } }))
    await c.create('other', replicatedSpec(3, { TaskTemplate: { Placement: { Constraints: ['node.id==n1'] } } }))
    await c.untilRunning('other', 3)
    await c.create('web', replicatedSpec(1, { TaskTemplate: { Placement } }))
    await c.untilRunning('web', 1)
    t.same(rejections, [
      { nodeId: 'n2', hasUntried: true },
      { nodeId: 'n3', hasUntried: true },
    ])
    await c.clock.advance(3_600_000)
    c.elect()
    await c.kill(c.running('web')[0]!)
    await c.untilRunning('web', 1)
    t.equal(rejections.length, 2, 'an hour later, a new leader still avoids the others')
  }
})

t.test('each of 20 nodes is tried once, whatever the history limit', async (t) => {
  for (const history of [0, 1, 5]) {
    const { c, rejections } = await start(t, 20, history)
    await c.create('web', replicatedSpec(1))
    await c.until(() => rejections.length === 23, '23 rejections', HOURS_MS)
    t.equal(new Set(rejections.slice(0, 20).map(({ nodeId }) => nodeId)).size, 20)
    t.same(
      rejections.map(({ hasUntried }) => hasUntried),
      rejections.map((_, at) => at < 19),
    )
  }
})

t.test('a node that the slot cannot use is not an untried one', async (t) => {
  const cases: readonly (readonly [TaskSpec, boolean])[] = [
    [{ Placement: { Constraints: ['node.id==n1'] } }, false],
    [{ ContainerSpec: { Image: 'ok', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } }, false],
    [{}, true],
  ]
  for (const [TaskTemplate, isGlobal] of cases) {
    const { c, rejections } = await start(t, 3)
    await c.create('web', { ...replicatedSpec(1, { TaskTemplate }), ...(isGlobal && { Mode: { Global: {} } }) })
    await c.until(() => rejections.length > 0, 'a rejection')
    t.equal(rejections[0]?.hasUntried, false)
  }
})

t.test('after all nodes have rejected a task, it finds the one that has been repaired', async (t) => {
  for (const repaired of ['n1', 'n2', 'n3']) {
    const { c, rejections } = await start(t, 3)
    await c.create('web', replicatedSpec(1))
    await c.until(() => rejections.length === 4, '4 rejections', HOURS_MS)
    c.rejecting.delete(repaired)
    await c.until(() => c.running('web').length === 1, 'a running task', HOURS_MS)
    t.ok(rejections.length <= 4 + 4, `${repaired} after ${rejections.length} rejections`)
  }
})

t.test('when a cause that all nodes had is gone, the replicas are spread as ever', async (t) => {
  const { c, rejections } = await start(t, 3)
  await c.create('web', replicatedSpec(3))
  await c.until(() => rejections.length === 3, '3 rejections')
  c.rejecting.clear()
  await c.untilRunning('web', 3)
  t.same(places(c.running('web')), ['n1', 'n2', 'n3'])
  await c.addNode('n4')
  for (const task of c.running('web')) await c.kill(task)
  await c.untilRunning('web', 3)
  t.equal(new Set(places(c.running('web'))).size, 3, 'a node that came later does not get them all')
})
