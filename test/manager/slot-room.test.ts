// A successor uses the room of its predecessor, also after that has ended, and nobody else does.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { aTask, statusOf } from '../support/objects.ts'
import { SchedulingBench } from './support/scheduling-bench.ts'

const cpus = (count: number): Partial<Task> => ({ spec: { Resources: { Reservations: { NanoCPUs: count * 1e9 } } } })
const generic = (Kind: string, Value: number): Partial<Task> => ({
  spec: { Resources: { Reservations: { GenericResources: [{ DiscreteResourceSpec: { Kind, Value } }] } } },
})
const PORT: Partial<Task> = {
  endpoint: { spec: {}, ports: [{ PublishedPort: 80, PublishMode: 'host' }], virtualIps: [] },
}
const NEEDS: Readonly<Record<string, Partial<Task>>> = {
  CPUs: cpus(3),
  memory: { spec: { Resources: { Reservations: { MemoryBytes: 5e9 } } } },
  'counted resources': generic('ssd', 2),
  'named resources': generic('gpu', 2),
  'a host-mode port': PORT,
  'max replicas': { spec: { Placement: { MaxReplicas: 1 } } },
}
const READY = { desiredState: 'ready' } as const

t.test('a successor that waits for the end of its predecessor gets its room', (t) => {
  for (const [name, need] of Object.entries(NEEDS)) {
    for (const [mode, slot] of Object.entries({ replicated: {}, global: { slot: 0, nodeId: 'n1' } })) {
      const b = new SchedulingBench(['n1'])
      b.run('old', 'db', { ...need, ...slot })
      t.equal(b.add('beside', 'db', { ...need, ...slot }), '', `${name}, ${mode}: not one that starts at once`)
      b.desire('beside', 'remove')
      t.equal(b.add('other', 'db', { ...need, ...READY, slot: 2 }), '', 'not one of another slot')
      t.equal(b.add('next', 'db', { ...need, ...slot, ...READY }), 'n1')
      t.same(b.overbooked('n1'), [], 'the orchestrator leaves it there')
      b.desire('old', 'shutdown')
      b.report('old', 'shutdown')
      t.equal(b.placeOf('other'), '', 'the room stays taken')
    }
  }
  t.end()
})

t.test('the node is charged the larger of the two, also by a new leader', (t) => {
  for (const [before, after] of [
    [2, 3],
    [3, 2],
  ] as const) {
    for (const elects of [false, true]) {
      const b = new SchedulingBench(['n1'])
      b.run('old', 'db', cpus(before))
      b.add('next', 'db', { ...cpus(after), ...READY })
      if (elects) b.elect()
      t.same([b.add('large', 'large', cpus(2)), b.add('small', 'small', cpus(1))], ['', 'n1'])
      t.same(b.overbooked('n1'), [])
    }
  }
  t.end()
})

t.test('a successor takes the named resources of its predecessor, and leaves the others free', (t) => {
  const b = new SchedulingBench(['n1'])
  b.run('first', 'first', generic('gpu', 1))
  b.run('old', 'db', generic('gpu', 1))
  b.report('first', 'complete')
  b.desire('first', 'shutdown')
  b.add('next', 'db', { ...generic('gpu', 1), ...READY })
  t.same(b.task('next').genericResources, b.task('old').genericResources)
  t.equal(b.add('other', 'other', generic('gpu', 2)), 'n1')
  t.end()
})

t.test('with start-first, a delayed restart needs room beside the task that keeps running', (t) => {
  const b = new SchedulingBench(['n1'])
  b.addService('db', { UpdateConfig: { Order: 'start-first' } })
  b.run('old', 'db', cpus(2))
  t.equal(b.add('large', 'db', { ...cpus(3), ...READY }), '')
  b.desire('large', 'remove')
  t.equal(b.add('next', 'db', { ...cpus(2), ...READY }), 'n1')
  t.equal(b.add('other', 'other', cpus(1)), '')
  t.end()
})

t.test('a successor is assigned to the node of its volume while the one writer still runs there', (t) => {
  const b = new SchedulingBench(['n1', 'n2'])
  const ContainerSpec = { Image: 'db', Mounts: [{ Type: 'volume' as const, Source: 'data', Target: '/data' }] }
  const spec = { ContainerSpec, ...cpus(3).spec }
  const Labels = { 'io.swarmctl.writers': '1' }
  b.addService('db', { Labels, TaskTemplate: spec, Mode: { Replicated: { Replicas: 1 } } })
  b.run('old', 'db', { spec, serviceLabels: Labels })
  t.equal(b.add('next', 'db', { spec, serviceLabels: Labels, ...READY }), 'n1')
  t.same(b.task('next').soleWriterOf, ['data'], 'the worker holds its start back')
  t.same(
    b.store.list('volume').map(({ nodeId, slots }) => [nodeId, slots.length]),
    [['n1', 1]],
  )
  t.end()
})

t.test('a task that is being replaced does not count for the spread', (t) => {
  const b = new SchedulingBench(['n1', 'n2'])
  t.same([b.run('one', 'web'), b.run('two', 'web', { slot: 2 })], ['n1', 'n2'])
  t.equal(b.add('two-next', 'web', { slot: 2, ...READY }), 'n2')
  t.equal(b.add('one-next', 'web', READY), 'n1')
  t.end()
})

t.test('the store refuses a neighbour the room that only a successor still has', (t) => {
  for (const [need, code] of [
    [cpus(3), 'RESOURCES_CONFLICT'],
    [PORT, 'PORT_CONFLICT'],
  ] as const) {
    const b = new SchedulingBench(['n1'])
    b.run('old', 'db', need)
    b.add('next', 'db', { ...need, ...READY })
    b.report('old', 'failed')
    const object = aTask('late', 'web', { ...need, nodeId: 'n1', status: statusOf('assigned') })
    t.match(b.store.apply(b.store.index + 1, 0, [[{ kind: 'create', object }]]), [{ code }])
  }
  t.end()
})

t.test('a slot keeps its room from the end of its task until its successor has a node', (t) => {
  for (const [name, need] of Object.entries(NEEDS)) {
    for (const desiredState of ['ready', 'running'] as const) {
      const b = new SchedulingBench(['n1'])
      b.run('old', 'db', need)
      b.add('neighbour', name === 'max replicas' ? 'db' : 'web', { ...need, slot: 2 })
      b.report('old', 'failed')
      t.equal(b.placeOf('neighbour'), '', `${name}: before the orchestrator has decided`)
      b.add('next', 'db', { ...need, desiredState, status: statusOf('new') })
      b.desire('old', 'shutdown')
      b.elect()
      b.report('next', 'pending')
      t.same([b.placeOf('next'), b.placeOf('neighbour')], ['n1', ''])
    }
  }
  t.end()
})

t.test('a slot gives up the room that it cannot use', (t) => {
  const succeed = (b: SchedulingBench, over: Partial<Task>): void => {
    b.add('next', 'db', over)
    b.desire('old', 'shutdown')
  }
  const elsewhere = { spec: { ...cpus(3).spec, Placement: { Constraints: ['node.id==n9'] } } }
  const cases: Readonly<Record<string, (b: SchedulingBench) => void>> = {
    'no restart': (b) => b.desire('old', 'shutdown'),
    'scaled down': (b) => b.desire('old', 'remove'),
    'other constraints': (b) => succeed(b, elsewhere),
    'too large a successor': (b) => succeed(b, cpus(5)),
    'a smaller node': (b) => b.changeNode('n1', () => ({ description: { Resources: { NanoCPUs: 2e9 } } })),
  }
  for (const [name, action] of Object.entries(cases)) {
    const b = new SchedulingBench(['n1'])
    b.run('old', 'db', cpus(3))
    b.add('neighbour', 'web', cpus(2))
    b.report('old', 'failed')
    const before = b.placeOf('neighbour')
    action(b)
    t.same([before, b.placeOf('neighbour')], ['', 'n1'], name)
  }
  t.end()
})

t.test('a successor on another node frees the room', (t) => {
  const b = new SchedulingBench(['n1', 'n2'])
  const onN1 = { spec: { ...cpus(3).spec, Placement: { Constraints: ['node.id==n1'] } } }
  b.run('old', 'db', cpus(3))
  b.add('neighbour', 'web', onN1)
  b.report('old', 'rejected')
  t.same([b.placeOf('neighbour'), b.add('next', 'db', cpus(3)), b.placeOf('neighbour')], ['', 'n2', 'n1'])
  t.end()
})

t.test('a slot that gets a successor late does not keep the room that another slot has taken since', (t) => {
  for (const [name, need] of Object.entries(NEEDS)) {
    for (const elects of [false, true]) {
      const b = new SchedulingBench(['n1'])
      b.run('failed', 'db', { ...need, slot: 2 })
      b.report('failed', 'failed')
      b.desire('failed', 'shutdown')
      b.run('old', 'db', need)
      b.add('late', 'db', { ...need, slot: 2 })
      if (elects) b.elect()
      t.same([b.add('next', 'db', { ...need, ...READY }), b.placeOf('late')], ['n1', ''], name)
    }
  }
  t.end()
})
