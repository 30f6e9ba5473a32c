// What the orchestrator does with the help of the allocator and the scheduler, and which changes of nodes it looks at.

import t from 'tap'
import type { Node } from '../../src/api/objects.ts'
import type { TaskSpec } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Allocator } from '../../src/manager/allocator/allocator.ts'
import { routePorts } from '../../src/manager/http/service-routes.ts'
import type { Controller } from '../../src/manager/loop/controller.ts'
import { ServiceController } from '../../src/manager/orchestrator/service-controller.ts'
import { Scheduler } from '../../src/manager/scheduler/scheduler.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Transaction } from '../../src/manager/store/types.ts'
import { VOLUME_TIES } from '../../src/manager/volumes/volume-ties.ts'
import { aCluster, aNetwork, aNode, aService, aTask, statusOf } from '../support/objects.ts'

function newLeader() {
  const store = new Store()
  const allocator = new Allocator()
  const scheduler = new Scheduler(VOLUME_TIES)
  const orchestrator = new ServiceController({ volumes: VOLUME_TIES, routePorts }, allocator, scheduler)
  const context = { nowMs: 0, random: new SeededRandom(1) }
  const due = new Set<string>()
  store.subscribe((events) => {
    for (const event of events) {
      for (const other of [allocator, scheduler]) Array.from(other.affected(event, store))
      for (const key of orchestrator.affected(event, store)) due.add(key)
    }
  })
  const apply = (...transactions: readonly Transaction[]): void => {
    due.clear()
    store.apply(store.index + 1, 0, transactions)
  }
  const decide = (controller: Controller, isLost = false): readonly string[] => {
    const { transactions } = controller.reconcile(store, 'web', context)
    if (!isLost) apply(...transactions)
    controller.settled?.('web', store)
    return transactions.flat().flatMap((change) => {
      const task = change.kind === 'create' ? change.object : undefined
      return task?.kind === 'task'
        ? `${task.status.state} ${task.attachments.flatMap((one) => one.addresses).join()}${task.nodeId}`
        : []
    })
  }
  apply([{ kind: 'create', object: aCluster() }])
  return { store, allocator, scheduler, orchestrator, context, due, apply, decide }
}

/** Its network has five addresses. */
function withService(Replicas: number): ReturnType<typeof newLeader> {
  const leader = newLeader()
  const allocated = { vni: 5000, subnets: [{ subnet: '10.0.0.0/29', gateway: '10.0.0.1', ipRange: '' }] }
  const spec = { Name: 'web', Mode: { Replicated: { Replicas } }, TaskTemplate: { Networks: [{ Target: 'net' }] } }
  leader.apply(
    [aNetwork('net', { allocated }), aService('web', { spec })].map((object) => ({ kind: 'create', object })),
  )
  return leader
}

t.test('the first tasks follow the virtual address, and a lost proposal gives its addresses back', async (t) => {
  const { store, allocator, orchestrator, due, decide } = withService(5)
  Array.from(allocator.start(store))
  t.same(decide(orchestrator), [])
  decide(allocator)
  t.same([...due], ['web'])
  const tasks = [...[3, 4, 5, 6].map((last) => `pending 10.0.0.${last}/29`), 'new ']
  t.same(decide(orchestrator, true), tasks)
  t.same(decide(orchestrator), tasks)
})

t.test('tasks get no addresses from an allocator that has not read the store yet', async (t) => {
  const { allocator, orchestrator, decide } = withService(1)
  decide(allocator)
  t.same(decide(orchestrator), ['new '])
})

/** Two nodes, and a service with three replicas. */
function withNodes(TaskTemplate: TaskSpec, hasReadStore = true): ReturnType<typeof newLeader> {
  const leader = newLeader()
  const spec = { Name: 'web', Mode: { Replicated: { Replicas: 3 } }, TaskTemplate }
  const objects = [aNode('n1', { number: 1 }), aNode('n2', { number: 2 }), aService('web', { spec })]
  leader.apply(objects.map((object) => ({ kind: 'create', object })))
  if (hasReadStore) Array.from(leader.scheduler.start(leader.store))
  return leader
}

t.test(
  'new replicas are created with their nodes, if they fit, and a lost proposal gives its places back',
  async (t) => {
    const { orchestrator, decide } = withNodes({ Placement: { MaxReplicas: 1 } })
    const tasks = ['assigned n1', 'assigned n2', 'pending ']
    t.same(decide(orchestrator, true), tasks)
    t.same(decide(orchestrator), tasks)
  },
)

t.test('they wait for the scheduler while it reads the store, and behind an older task', async (t) => {
  const unread = withNodes({}, false)
  t.same(unread.decide(unread.orchestrator), ['pending ', 'pending ', 'pending '])
  const { orchestrator, store, apply, decide } = withNodes({})
  const { specVersion } = store.get('service', 'web')!
  apply([
    {
      kind: 'create',
      object: aTask('t1', 'web', { spec: {}, specVersion, slot: 1, nodeId: '', status: statusOf('pending') }),
    },
  ])
  t.same(decide(orchestrator), ['pending ', 'pending '])
})

t.test('a task that is created on a node that was drained meanwhile concerns its service', async (t) => {
  const { orchestrator, store, context, due, apply } = withNodes({})
  const { transactions } = orchestrator.reconcile(store, 'web', context)
  const node = store.get('node', 'n1')!
  apply([{ kind: 'update', object: { ...node, spec: { Availability: 'drain' } }, expectedVersion: node.meta.version }])
  apply(...transactions)
  t.same([...due], ['web'])
})

t.test('a node that only becomes ready concerns global jobs, but no global service', async (t) => {
  const { store, due, apply } = newLeader()
  const job = { spec: { Name: 'job', Mode: { GlobalJob: {} } }, jobStatus: { iteration: 0, lastExecution: '' } }
  const objects = [aNode('n1'), aService('job', job), aService('web', { spec: { Name: 'web', Mode: { Global: {} } } })]
  apply(objects.map((object) => ({ kind: 'create', object })))
  const concerned = (change: Partial<Node>): readonly string[] => {
    const node = store.get('node', 'n1')!
    apply([{ kind: 'update', object: { ...node, ...change }, expectedVersion: node.meta.version }])
    return [...due]
  }
  const { status } = aNode('n1')
  t.same(concerned({ status: { ...status, state: 'unknown' } }), ['job'])
  t.same(concerned({ status }), ['job'])
  t.same(concerned({ status: { ...status, state: 'down' } }), ['job', 'web'])
  t.same(concerned({ spec: { Labels: { zone: 'a' } } }), ['job', 'web'])
})

t.test('a pass makes at most 300 changes, and the next one continues', async (t) => {
  const { orchestrator, apply, decide } = newLeader()
  const spec = { Name: 'web', Mode: { Replicated: { Replicas: 400 } } }
  apply([{ kind: 'create', object: aService('web', { spec }) }])
  t.same([decide(orchestrator).length, decide(orchestrator).length], [300, 100])
})
