// All voluntary stops of a service share one budget, which never traps the user. sim/cases/ combines these steps at random.

import t from 'tap'
import { serves } from '../../src/api/convergence/slot-task.ts'
import type { Task } from '../../src/api/objects.ts'
import type { ServiceSpec, UpdateConfig } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { drainOf } from '../../src/manager/control/cluster/drain.ts'
import { taskObstacles } from '../../src/manager/diagnosis/why-task.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { withMove } from '../../src/manager/volumes/moves/moves.ts'
import { imageOf, nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { DATA, keep, record, report, spec, start } from './support/volume-cluster.ts'

const ORDERS = ['stop-first', 'start-first'] as const
const SLOW = 'ok:start=4000'
const OWN_DATA = { ...DATA, Source: 'data-{{.Task.Slot}}' }

const serving = (c: SmallCluster, id = 'web'): readonly Task[] => c.tasks(id).filter(serves)
const nodesOf = (c: SmallCluster): string =>
  serving(c)
    .map(({ nodeId }) => nodeId)
    .sort()
    .join(' ')
const label = (c: SmallCluster, id: string, Labels: Record<string, string>): Promise<void> =>
  c.changeNode(id, (node) => ({ spec: { ...node.spec, Labels } }))

/** Three replicas on n1. n2 has the label too, and is empty. */
async function labelled(UpdateConfig: UpdateConfig, over: ServiceSpec = {}): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes: 2 })
  await label(c, 'n1', { web: '1' })
  const TaskTemplate = { ContainerSpec: { Image: SLOW }, Placement: { Constraints: ['node.labels.web==1'] } }
  await c.create('web', replicatedSpec(3, { TaskTemplate, UpdateConfig: { Parallelism: 1, ...UpdateConfig }, ...over }))
  await c.untilRunning('web', 3)
  await label(c, 'n2', { web: '1' })
  return c
}

function watch(c: SmallCluster, id = 'web'): { fewest: number; mostStarting: number } {
  const seen = { fewest: serving(c, id).length, mostStarting: 0 }
  c.store.subscribe(() => {
    seen.fewest = Math.min(seen.fewest, serving(c, id).length)
    seen.mostStarting = Math.max(
      seen.mostStarting,
      c.tasks(id).filter(({ status }) => status.state === 'starting').length,
    )
  })
  return seen
}

/** Members with a volume each, from n1 on. */
async function members(count = 2): Promise<SmallCluster> {
  const c = await start({ ...spec([OWN_DATA], count), UpdateConfig: { Parallelism: 1 } })
  for (let slot = 1; slot <= count; slot++) await report(c, `n${slot}`, { name: `data-${slot}`, stamp: `s${slot}` })
  return c
}

t.test('a removed label and a drain move one replica at a time, in the order of the service', async (t) => {
  for (const Order of ORDERS) {
    for (const step of ['label', 'drain', 'drain and update']) {
      const c = await labelled({ Order })
      const seen = watch(c)
      await (step === 'label' ? label(c, 'n1', {}) : c.setAvailability('n1', 'drain'))
      if (step === 'drain and update') await c.setImage('web', `${SLOW}:v=2`)
      await c.until(() => nodesOf(c) === 'n2 n2 n2', 'the move')
      await c.clock.advance(60_000)
      t.same(seen, { fewest: Order === 'stop-first' ? 2 : 3, mostStarting: 1 }, `${Order}, ${step}`)
      await c.stop()
    }
  }
})

t.test('a label that returns in time keeps the remaining replicas', async (t) => {
  const c = await labelled({})
  await label(c, 'n1', {})
  await c.clock.advance(2_000)
  await label(c, 'n1', { web: '1' })
  await c.clock.advance(400_000)
  t.equal(nodesOf(c), 'n1 n1 n2')
  t.same(
    serving(c).map(({ leaving }) => leaving),
    [undefined, undefined, undefined],
  )
  await c.stop()
})

t.test('a task that fits nowhere stops, and one whose successor never starts stops at the deadline', async (t) => {
  for (const Order of ORDERS) {
    const nowhere = await labelled({ Order })
    await label(nowhere, 'n2', {})
    await label(nowhere, 'n1', {})
    await nowhere.clock.advance(9_000)
    t.equal(nodesOf(nowhere), 'n1 n1 n1', 'the label may be on its way to another node')
    await nowhere.clock.advance(3_000)
    t.equal(nodesOf(nowhere), '', Order)
    await nowhere.stop()

    const stalled = await labelled({ Order })
    stalled.stallOn('n2')
    await label(stalled, 'n1', {})
    await stalled.clock.advance(295_000)
    t.equal(nodesOf(stalled), 'n1 n1 n1')
    await stalled.clock.advance(10_000)
    t.equal(nodesOf(stalled), '')
    await stalled.stop()
  }
})

t.test('a drain promises no time to a task whose successor finds no node', async (t) => {
  const c = await labelled({})
  await label(c, 'n2', {})
  const states = new Set<string>()
  c.store.subscribe(() => {
    for (const { State } of drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs()).Holds) states.add(State)
  })
  await c.setAvailability('n1', 'drain')
  await c.clock.advance(20_000)
  t.equal(nodesOf(c), '')
  const timed = [...states].filter((state) => state.includes('300 s'))
  t.ok(timed.length > 0)
  for (const state of timed) t.match(state, 'or sooner if no other node can take it')
  await c.stop()
})

t.test('a waiting move names its reason and the command that ends the wait', async (t) => {
  const c = await labelled({})
  c.failOn('n2')
  await c.setAvailability('n1', 'drain')
  await c.clock.advance(40_000)
  const [waiting] = serving(c)
  const text =
    'runs on until its turn: another replica does not serve. It stops after 300 s without progress. `swarmctl service update --update-parallelism 2 web` lets one more replica stop, also in later updates'
  t.same(taskObstacles(c.store, waiting!, c.clock.wallMs()), [`node n1 is drained; the task ${text}`])
  const { Holds } = drainOf(c.store, c.store.get('node', 'n1')!, c.clock.wallMs())
  t.equal(Holds.find(({ ID }) => ID === waiting!.id)?.State, `it ${text}`)
  const facts = { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  const hints = atOnce(clusterStatus(c.store, facts)).Hints?.map(({ Summary, Advice }) => `${Summary}. ${Advice}`)
  t.ok(hints?.includes(`web.${waiting!.slot} should leave node n1, and ${text}.`), String(hints))
  await c.update('web', (now) => ({ ...now, UpdateConfig: { Parallelism: 2 } }))
  await c.clock.advance(2_000)
  t.equal(nodesOf(c), 'n1')
  await c.stop()
})

t.test('a fix replaces all crash-looping replicas at once', async (t) => {
  const c = await SmallCluster.start({ nodes: 2 })
  const TaskTemplate = { ContainerSpec: { Image: 'broken' }, RestartPolicy: { Delay: nanos(60_000) } }
  await c.create('web', replicatedSpec(4, { TaskTemplate, UpdateConfig: { Parallelism: 1 } }))
  await c.clock.advance(10_000)
  await c.setImage('web', SLOW)
  await c.clock.advance(6_000)
  t.equal(serving(c).length, 4)
  await c.stop()
})

t.test('a missing member holds an update, says so, and lets the user go on', async (t) => {
  const c = await members()
  await c.takeDown('n2')
  await c.setImage('db', 'ok:v=2')
  await c.clock.advance(600_000)
  t.same(serving(c, 'db').map(imageOf), ['ok'])
  t.match(c.service('db'), {
    updateStatus: {
      Message:
        'update waits: db.2 has data of its own and is down, so the other replicas keep running; `swarmctl service update --update-parallelism 2 db` goes on without it',
    },
    updateProgress: { waitsFor: 'replica' },
  })
  await c.update('db', (now) => ({ ...now, UpdateConfig: { Parallelism: 2 } }))
  await c.clock.advance(10_000)
  t.same(serving(c, 'db').map(imageOf), ['ok:v=2'])
  await c.stop()
})

t.test('the update goes on when the member returns, and a rollback does not wait for it', async (t) => {
  const c = await members()
  await c.takeDown('n2')
  await c.setImage('db', 'ok:v=2')
  await c.clock.advance(30_000)
  await c.bringBack('n2')
  await c.untilUpdate('db', 'completed')
  await c.takeDown('n2')
  await c.rollBack('db')
  await c.clock.advance(10_000)
  t.same(serving(c, 'db').map(imageOf), ['ok'])
  await c.stop()
})

t.test('a fix reaches a member that never became healthy, although another one is missing', async (t) => {
  const c = await members(3)
  await c.setImage('db', 'ok:start=900000')
  await c.clock.advance(10_000)
  await c.takeDown('n3')
  await c.setImage('db', 'ok:v=2')
  await c.clock.advance(10_000)
  t.same(serving(c, 'db').map(imageOf).sort(), ['ok', 'ok:v=2'])
  await c.stop()
})

t.test('a drain waits for the broken member of a paused update, and ends if it is taken back', async (t) => {
  const c = await members()
  await c.setImage('db', 'broken')
  await c.untilUpdate('db', 'paused')
  const [good] = serving(c, 'db')
  await c.setAvailability('n2', 'drain')
  await c.write(withMove([record(c, 'n2', 'data-2')], { id: 'm', toNodeId: 'n3', cause: 'drain', phase: 'stopping' }))
  await keep(c)
  await c.clock.advance(60_000)
  await c.setAvailability('n2', 'active')
  await keep(c)
  await c.clock.advance(600_000)
  t.same(
    serving(c, 'db').map(({ id, leaving }) => [id, leaving]),
    [[good?.id, undefined]],
  )
  await c.stop()
})

t.test('a missing replica without data holds no update', async (t) => {
  const c = await SmallCluster.start({ nodes: 3 })
  const TaskTemplate = { ContainerSpec: { Image: SLOW }, Placement: { MaxReplicas: 1 } }
  await c.create('web', replicatedSpec(3, { TaskTemplate, UpdateConfig: { Parallelism: 1 } }))
  await c.untilRunning('web', 3)
  await c.setImage('web', `${SLOW}:v=2`)
  await c.clock.advance(1_000)
  await c.takeDown('n3')
  await c.clock.advance(60_000)
  t.same(serving(c).map(imageOf), [`${SLOW}:v=2`, `${SLOW}:v=2`])
  await c.stop()
})

t.test('services that share volumes stop the tasks of one move together, and one move at a time', async (t) => {
  const c = await members()
  await c.create('side', spec([OWN_DATA], 2))
  await c.untilRunning('side', 2)
  for (const slot of [2, 1]) {
    const move = { id: `move${slot}`, toNodeId: 'n3', cause: 'user', phase: 'stopping' } as const
    await c.write(withMove([record(c, `n${slot}`, `data-${slot}`)], move))
  }
  await keep(c)
  await c.clock.advance(60_000)
  const [ofDb, ofSide] = ['db', 'side'].map((id) => serving(c, id).map(({ slot }) => slot))
  t.equal(ofDb?.length, 1)
  t.same(ofSide, ofDb)
  await c.stop()
})

t.test('a node that returns with less memory keeps its oldest tasks', async (t) => {
  const c = await SmallCluster.start({ nodes: 1 })
  const TaskTemplate = { ContainerSpec: { Image: 'ok' }, Resources: { Reservations: { MemoryBytes: 1e9 } } }
  await c.create('web', replicatedSpec(2, { TaskTemplate }))
  await c.untilRunning('web', 2)
  await c.addNode('n2')
  const Resources = { NanoCPUs: 4e9, MemoryBytes: 1.5e9 }
  await c.changeNode('n1', ({ description }) => ({ description: { ...description, Resources } }))
  await c.clock.advance(30_000)
  t.equal(nodesOf(c), 'n1 n2')
  await c.stop()
})

t.test('an update goes on if a node is drained or loses its label while its new task starts', async (t) => {
  for (const step of ['label', 'drain']) {
    const c = await SmallCluster.start({ nodes: 2 })
    for (const id of ['n1', 'n2']) await label(c, id, { web: '1' })
    const Placement = { Constraints: ['node.labels.web==1'], MaxReplicas: 1 }
    await c.create('web', replicatedSpec(2, { TaskTemplate: { Placement }, UpdateConfig: { Parallelism: 1 } }))
    await c.untilRunning('web', 2)
    await c.setImage('web', SLOW)
    const starting = (): Task | undefined => c.tasks('web').find(({ status }) => status.state === 'starting')
    await c.until(() => starting() !== undefined, 'the start of a new task')
    await (step === 'label' ? label(c, starting()!.nodeId, {}) : c.setAvailability(starting()!.nodeId, 'drain'))
    await c.clock.advance(120_000)
    t.same(serving(c).map(imageOf), [SLOW], step)
    await c.stop()
  }
})
