// Which successors have to wait for the end of their predecessors before they can be placed.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { needsEndOfPredecessor } from '../../src/manager/scheduler/successor-placement.ts'
import { VOLUME_TIES } from '../../src/manager/volumes/volume-ties.ts'
import { AllocatorBench } from './support/allocator-bench.ts'
import { SchedulingBench } from './support/scheduling-bench.ts'

const needs = (cpus: number, nodeId: string): Partial<Task> => ({
  spec: { Resources: { Reservations: { NanoCPUs: cpus * 1e9 } }, Placement: { Constraints: [`node.id==${nodeId}`] } },
})

t.test('only successors that all fit after their predecessors exchange their room', (t) => {
  const cases: readonly (readonly [string, readonly Partial<Task>[], boolean])[] = [
    ['two exchange their nodes', [needs(3, 'n1'), needs(3, 'n2'), needs(3, 'n2'), needs(3, 'n1')], true],
    ['the other fits nowhere', [needs(3, 'n1'), needs(3, 'n2'), needs(3, 'n2'), needs(3, 'n9')], false],
    ['both grow', [needs(2, 'n1'), needs(2, 'n1'), needs(3, 'n1'), needs(3, 'n1')], false],
  ]
  for (const [name, [oldA, oldB, nextA, nextB], exchanges] of cases) {
    const b = new SchedulingBench(['n1', 'n2'])
    b.run('old-a', 'a', oldA)
    b.run('old-b', 'b', oldB)
    b.add('a2', 'a', { ...nextA, desiredState: 'ready' })
    b.add('b2', 'b', { ...nextB, desiredState: 'ready' })
    t.same(
      [
        needsEndOfPredecessor(b.store, b.task('a2'), VOLUME_TIES),
        needsEndOfPredecessor(b.store, b.task('b2'), VOLUME_TIES),
      ],
      [exchanges, exchanges],
      name,
    )
    if (!exchanges) continue
    for (const id of ['old-a', 'old-b']) {
      b.desire(id, 'shutdown')
      b.report(id, 'shutdown')
    }
    t.same([b.placeOf('a2'), b.placeOf('b2')], ['n2', 'n1'])
  }
  t.end()
})

t.test('in a full network, a successor needs the address of its predecessor', (t) => {
  const bench = new AllocatorBench()
  const network = bench.network({ IPAMOptions: { Configs: [{ Subnet: '10.3.0.0/29' }] } })!
  const service = bench.service([network.id])
  const running = [1, 2, 3].map((slot) => bench.task(service, { slot }))
  bench.settle()
  for (const id of running) bench.assign(id, 'n1')
  const successors = [1, 2, 4].map((slot) => bench.task(service, { slot, desiredState: 'ready' }))
  bench.settle()
  t.same(
    successors.map((id) => needsEndOfPredecessor(bench.store, bench.store.get('task', id)!, VOLUME_TIES)),
    [false, true, false],
    'the first has got the last address, and the third has no predecessor',
  )
  t.end()
})
