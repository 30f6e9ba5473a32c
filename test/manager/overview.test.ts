// The lines of the overview: what they say, and that applying them gives a fresh snapshot.

import { deepStrictEqual } from 'node:assert'
import fc from 'fast-check'
import t from 'tap'
import type { Rights } from '../../src/api/rbac/rights.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { Overview } from '../../src/manager/control/overview.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { aNetwork } from '../support/objects.ts'
import { OverviewReader } from '../support/overview-reader.ts'
import { quickOrFull } from '../support/soak.ts'
import { SmallCluster } from './support/small-cluster.ts'

const VIEWER: Rights = { role: 'viewer', stacks: ['shop'] }

function spec(stack: string, Mode: ServiceSpec['Mode'] = { Replicated: { Replicas: 2 } }): ServiceSpec {
  return { Labels: { [STACK_LABEL]: stack }, Mode, TaskTemplate: { ContainerSpec: { Image: 'ok' } } }
}

t.test('an overview has the running tasks, and none of the history', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  t.teardown(() => cluster.stop())
  await cluster.write([{ kind: 'create', object: aNetwork('net', { spec: { Name: 'shop_front' } }) }])
  await cluster.create('web', {
    ...spec('shop'),
    TaskTemplate: { ContainerSpec: { Image: 'ok' }, Networks: [{ Target: 'net' }] },
  })
  await cluster.create(
    'once',
    {
      ...spec('shop', { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } }),
      TaskTemplate: { ContainerSpec: { Image: 'exit=100' }, RestartPolicy: { Condition: 'none' } },
    },
    { jobStatus: { iteration: 0, lastExecution: '' } },
  )
  await cluster.untilRunning('web', 2)
  await cluster.kill(cluster.running('web')[0]!)
  await cluster.untilRunning('web', 2)
  const { Complete, Nodes, Services, Tasks } = new Overview(cluster.store).nextLine('n2')
  t.equal(Complete, true)
  t.match(Nodes, [
    { Name: 'n1', State: 'ready', Availability: 'active', Cores: 4, MemoryBytes: 8e9 },
    { Role: 'leader' },
  ])
  t.match(Services, [
    { Name: 'once', Mode: 'job', Completed: 1 },
    { Name: 'web', Stack: 'shop', Mode: 'replicated', Image: 'ok', Running: 2, Desired: 2, Networks: ['shop_front'] },
  ])
  t.same([cluster.tasks('web').length, cluster.tasks('once').length], [3, 1])
  t.same(
    Tasks.map(({ ID }) => ID),
    cluster.running('web').map(({ id }) => id),
  )
  t.same(
    Tasks.flatMap(({ Failures }) => Failures ?? []),
    [1],
  )
})

t.test('a service says whether it is stopped, and how many replicas have completed for good', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 2 })
  t.teardown(() => cluster.stop())
  const exits = (Condition: 'none' | 'any', Image = 'exit=100') => ({
    TaskTemplate: { ContainerSpec: { Image }, RestartPolicy: { Condition } },
  })
  await cluster.create('again', { ...spec('shop'), ...exits('any') })
  await cluster.create('each', { ...spec('shop', { Global: {} }), ...exits('none') })
  await cluster.create('failed', { ...spec('shop'), ...exits('none', 'crash=100') })
  await cluster.create('long', { ...spec('shop'), ...exits('none', 'exit=500000') })
  await cluster.create('stopped', spec('shop'), { stopped: { since: '2026-01-01T00:00:00Z', index: 1 } })
  await cluster.clock.advance(600_000)
  t.match(new Overview(scopedView(cluster.store, VIEWER)).nextLine('n1').Services, [
    { Name: 'again', Completed: 0, Stopped: false },
    { Name: 'each', Completed: 2, Running: 0, Desired: 0 },
    { Name: 'failed', Completed: 0 },
    { Name: 'long', Completed: 2, Running: 0, Desired: 2 },
    { Name: 'stopped', Stopped: true, Desired: 0 },
  ])
})

t.test('a viewer sees that a task is outdated, also by a variable whose value is hidden from him', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 1 })
  t.teardown(() => cluster.stop())
  const withKey = (key: string): ServiceSpec => ({
    ...spec('shop'),
    Name: 'web',
    TaskTemplate: { ContainerSpec: { Image: 'ok', Env: [`KEY=${key}`] } },
  })
  await cluster.create('web', withKey('old'))
  await cluster.untilRunning('web', 2)
  const outdated = () =>
    new Overview(scopedView(cluster.store, VIEWER)).nextLine('n1').Tasks.filter((task) => task.Outdated)
  t.equal(outdated().length, 0)
  await cluster.update('web', () => withKey('new'))
  t.equal(outdated().length, 2)
})

type Step = (cluster: SmallCluster, service: string, node: string) => Promise<unknown>

const STEPS: Readonly<Record<string, Step>> = {
  scale: (cluster, service) =>
    cluster.update(service, (old) => ({
      ...old,
      Mode: old.Mode?.Global ? old.Mode : { Replicated: { Replicas: ((old.Mode?.Replicated?.Replicas ?? 0) + 1) % 4 } },
    })),
  restart: (cluster, service) => cluster.force(service),
  crash: (cluster, service) => cluster.setImage(service, 'crash=500'),
  'change stack': (cluster, service) =>
    cluster.update(service, (old) => ({
      ...old,
      Labels: { [STACK_LABEL]: old.Labels?.[STACK_LABEL] === 'shop' ? 'blog' : 'shop' },
    })),
  remove: (cluster, id) => cluster.write([{ kind: 'remove', objectKind: 'service', id }]),
  'lose node': (cluster, _, node) => cluster.takeDown(node),
  'return node': (cluster, _, node) => cluster.bringBack(node),
  drain: (cluster, _, node) => cluster.setAvailability(node, 'drain'),
  activate: (cluster, _, node) => cluster.setAvailability(node, 'active'),
}

t.test('applying the lines gives a fresh snapshot, for an admin and for the viewer of one stack', async (t) => {
  const step = fc.record({
    name: fc.constantFrom(...Object.keys(STEPS)),
    service: fc.constantFrom('web', 'agent', 'blog'),
    node: fc.constantFrom('n1', 'n2'),
    thenMs: fc.constantFrom(0, 3, 50, 6_000),
    isRead: fc.boolean(),
  })
  const property = fc.asyncProperty(fc.array(step, { minLength: 5, maxLength: 15 }), async (steps) => {
    const cluster = await SmallCluster.start({ nodes: 2 })
    const readers = [{ role: 'admin' } as const, VIEWER].map((rights) => {
      const view = scopedView(cluster.store, rights)
      const overview = new Overview(view)
      cluster.store.subscribe((events) => {
        for (const event of events) overview.observe(event)
      })
      return { view, overview, reader: new OverviewReader() }
    })
    await cluster.create('web', spec('shop'))
    await cluster.create('agent', spec('shop', { Global: {} }))
    await cluster.create('blog', spec('blog'))
    for (const { name, service, node, thenMs, isRead } of steps) {
      if (cluster.store.get('service', service)) await STEPS[name]!(cluster, service, node)
      await cluster.clock.advance(thenMs)
      for (const { view, overview, reader } of isRead ? readers : []) {
        const fresh = new OverviewReader().read(new Overview(view).nextLine(node))
        deepStrictEqual(reader.read(overview.nextLine(node)).snapshot, fresh.snapshot)
      }
    }
    await cluster.stop()
  })
  await t.resolves(fc.assert(property, { numRuns: quickOrFull(10, 1_000), seed: 26 }))
})
