// With all of a leader's loops: tasks that wait for a node take neither room nor addresses from those that have run.

import t from 'tap'
import type { Cluster, Task } from '../../src/api/objects.ts'
import type { NetworkSpec, ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { allocateNetwork } from '../../src/manager/addresses/subnets.ts'
import { aNetwork } from '../support/objects.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const LARGE: TaskSpec = { Resources: { Reservations: { NanoCPUs: 3e9 } } }
const ON_NET: TaskSpec = { Networks: [{ Target: 'net' }] }
const LATER: TaskSpec = { Placement: { Constraints: ['node.id==later'] } }
/** 13 addresses for services and tasks */
const SMALL: NetworkSpec = { Name: 'net', IPAMOptions: { Configs: [{ Subnet: '10.9.0.0/28' }] } }

async function start(test: Pick<typeof t, 'teardown'>, nodes: number, cluster: Partial<Cluster> = {}) {
  const c = await SmallCluster.start({ nodes, cluster })
  test.teardown(() => c.stop())
  return c
}

async function addNetwork(c: SmallCluster, spec: NetworkSpec): Promise<void> {
  const allocation = allocateNetwork(c.store, 'net', spec)
  if (allocation.kind === 'refused') throw new Error(allocation.message)
  await c.write([{ kind: 'create', object: aNetwork('net', { spec, allocated: allocation.allocated }) }])
}

const addressesOf = (tasks: readonly Task[]): readonly string[] =>
  tasks.flatMap(({ attachments }) => attachments.flatMap(({ addresses }) => addresses))

t.test('a neighbour that waits for the room of a database never gets it', async (t) => {
  const setState = (c: SmallCluster, state: 'ready' | 'unknown') =>
    c.changeNode('n1', ({ status }) => ({ status: { ...status, state } }))
  const cases: Readonly<Record<string, (c: SmallCluster) => Promise<void>>> = {
    'a crash': (c) => c.kill(c.running('db')[0]!),
    'an update': (c) => c.force('db'),
    'rejections with back-off': async (c) => {
      c.rejecting.add('n1')
      await c.kill(c.running('db')[0]!)
      await c.clock.advance(60_000)
      c.rejecting.clear()
    },
    'a restart of the engine and an election': async (c) => {
      await setState(c, 'unknown')
      await c.kill(c.running('db')[0]!)
      await c.clock.advance(5_000)
      c.elect()
      await c.clock.advance(1_000)
      await setState(c, 'ready')
    },
  }
  const Ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] as const
  const specs: readonly ServiceSpec[] = [
    replicatedSpec(1, { TaskTemplate: LARGE }),
    { ...replicatedSpec(1, { EndpointSpec: { Ports } }), Mode: { Global: {} } },
  ]
  const spec = { Name: 'default', Orchestration: { TaskHistoryRetentionLimit: 0 } }
  for (const [name, action] of Object.entries(cases)) {
    for (const service of specs) {
      const c = await start(t, 1, { spec })
      await c.create('db', service)
      await c.untilRunning('db', 1)
      await c.create('a-neighbour', service)
      await c.clock.advance(1_000)
      const [old] = c.running('db')
      await action(c)
      await c.clock.advance(300_000)
      t.same([c.running('db').length, c.running('a-neighbour').length], [1, 0], name)
      t.equal(c.tasks('db').length, 1, 'the history is trimmed afterwards')
      t.not(c.running('db')[0]?.id, old?.id)
      await c.write([{ kind: 'remove', objectKind: 'service', id: 'db' }])
      await c.untilRunning('a-neighbour', 1)
    }
  }
})

t.test('a start-first update keeps one replica in each zone', async (t) => {
  const Placement = { Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }] }
  for (const Parallelism of [1, 2]) {
    for (const zones of ['ab', 'aab', 'abba']) {
      const c = await start(t, zones.length)
      for (const [at, zone] of zones.split('').entries())
        await c.changeNode(`n${at + 1}`, ({ spec }) => ({ spec: { ...spec, Labels: { zone } } }))
      await c.create(
        'web',
        replicatedSpec(2, { TaskTemplate: { Placement }, UpdateConfig: { Order: 'start-first', Parallelism } }),
      )
      await c.untilRunning('web', 2)
      for (let round = 1; round <= 3; round++) {
        await c.force('web')
        await c.untilUpdate('web', 'completed')
        const used = c.running('web').map(({ nodeId }) => c.store.get('node', nodeId)?.spec.Labels?.zone ?? '')
        t.same(used.sort(), ['a', 'b'], `${zones}, ${Parallelism} at a time, update ${round}`)
      }
    }
  }
})

t.test('tasks without a node leave the addresses of a network to others', async (t) => {
  const c = await start(t, 2)
  await addNetwork(c, SMALL)
  await c.create('db', replicatedSpec(1, { TaskTemplate: ON_NET }))
  await c.untilRunning('db', 1)
  await c.create('many', replicatedSpec(30, { TaskTemplate: { ...ON_NET, ...LATER } }))
  await c.clock.advance(10_000)
  t.same(addressesOf(c.tasks('many')), [])
  t.equal(c.service('many').problem, undefined)
  await c.kill(c.running('db')[0]!)
  await c.create('web', replicatedSpec(2, { TaskTemplate: ON_NET }))
  await c.untilRunning('db', 1)
  await c.untilRunning('web', 2)

  c.stallOn('later')
  await c.addNode('later')
  await c.clock.advance(10_000)
  t.equal(new Set(addressesOf(c.tasks('many'))).size, 13 - 3 - 3, 'with a node they take what is left')
  t.same(new Set(c.tasks('many').map(({ status }) => status.state)), new Set(['assigned']), 'the others wait')
  t.match(c.service('many').problem, { code: 'ADDRESSES_EXHAUSTED' })
  await c.scale('web', 0)
  await c.clock.advance(1_000)
  const served = c.tasks('many').filter((task) => addressesOf([task]).length > 0)
  t.same(
    served.map(({ status }) => status.error),
    Array(9).fill(''),
  )
})

t.test('a global task that its node cannot take has no ingress address there', async (t) => {
  const c = await start(t, 1)
  await addNetwork(c, { Name: 'ingress', Ingress: true, IPAMOptions: { Configs: [{ Subnet: '10.9.0.0/16' }] } })
  const EndpointSpec = {
    Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'ingress' }],
  } as const
  await c.create('db', replicatedSpec(1, { TaskTemplate: LARGE }))
  await c.untilRunning('db', 1)
  await c.create('agent', { ...replicatedSpec(1, { TaskTemplate: LARGE, EndpointSpec }), Mode: { Global: {} } })
  await c.clock.advance(1_000)
  t.same([c.tasks('agent').length, addressesOf(c.tasks('agent'))], [1, []])
  await c.scale('db', 0)
  await c.untilRunning('agent', 1)
  t.equal(addressesOf(c.tasks('agent')).length, 1)
})
