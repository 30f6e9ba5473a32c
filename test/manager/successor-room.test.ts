// No update stops a task whose successor has no place, and a slot may restart on its node despite disk pressure.

import t from 'tap'
import type { ServiceSpec, TaskSpec } from '../../src/api/spec.ts'
import { listTasks } from '../../src/manager/control/services/tasks.ts'
import { why } from '../../src/manager/control/why/why.ts'
import { nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const DATA: TaskSpec = { ContainerSpec: { Image: 'ok', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } }
const LONG_MS = 120_000

const on = (host: string): TaskSpec => ({ Placement: { Constraints: [`node.hostname==${host}`] } })
const cpus = (count: number): TaskSpec => ({ Resources: { Reservations: { NanoCPUs: count * 1e9 } } })
const hostPort = (PublishedPort: number): ServiceSpec => ({
  EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort, PublishMode: 'host' }] },
})

/** Nodes of 4 CPUs each with the service `db`. */
async function start(test: Pick<typeof t, 'teardown'>, spec: ServiceSpec, nodes = 3): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes })
  test.teardown(() => c.stop())
  await c.create('db', spec)
  await c.clock.advance(10_000)
  return c
}

function press(c: SmallCluster, nodeId: string): Promise<void> {
  const DiskPressure = [{ Path: '/var/lib/docker', FreeBytes: 1, SizeBytes: 100 }]
  return c.changeNode(nodeId, ({ description }) => ({ description: { ...description, DiskPressure } }))
}

function change(c: SmallCluster, task: TaskSpec, id = 'db'): Promise<void> {
  return c.update(id, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...task } }))
}

const ids = (c: SmallCluster): readonly string[] => c.running('db').map(({ id }) => id)
const places = (c: SmallCluster): string =>
  c
    .running('db')
    .map(({ nodeId }) => nodeId)
    .sort()
    .join(' ')

t.test('a slot restarts and updates on its node despite disk pressure', async (t) => {
  const cases: Readonly<Record<string, ServiceSpec>> = {
    'with a volume': replicatedSpec(1, { TaskTemplate: DATA }),
    'with a constraint': replicatedSpec(1, { TaskTemplate: on('n1') }),
    'of a global service': { ...replicatedSpec(1, { TaskTemplate: on('n1') }), Mode: { Global: {} } },
  }
  for (const [name, spec] of Object.entries(cases)) {
    const c = await start(t, spec)
    await press(c, 'n1')
    await c.kill(c.running('db')[0]!)
    await c.clock.advance(LONG_MS)
    t.equal(places(c), 'n1', `${name}: after a crash`)
    await c.setImage('db', 'ok:v=2')
    await c.untilUpdate('db', 'completed')
    await c.untilRunning('db', 1, 'ok:v=2')
    t.equal(places(c), 'n1', `${name}: after an update`)
  }
})

t.test('disk pressure still keeps new slots away, and slots that can leave', async (t) => {
  const c = await start(t, replicatedSpec(1))
  await press(c, 'n1')
  await c.force('db')
  await c.create('new', replicatedSpec(1, { TaskTemplate: { ...DATA, ...on('n1') } }))
  await c.create('agent', { ...replicatedSpec(1, { TaskTemplate: on('n1') }), Mode: { Global: {} } })
  await c.clock.advance(LONG_MS)
  await c.force('agent')
  await c.clock.advance(LONG_MS)
  t.equal(places(c), 'n2')
  t.same([...c.running('new'), ...c.running('agent')], [])
})

t.test('an update without a place for the successor waits, says why, and can be rolled back', async (t) => {
  const withData = replicatedSpec(1, { TaskTemplate: DATA })
  const cases: readonly (readonly [ServiceSpec, (c: SmallCluster) => Promise<unknown>, RegExp])[] = [
    [withData, (c) => c.setAvailability('n1', 'pause').then(() => c.force('db')), /n1: .*availability is pause/],
    [withData, (c) => change(c, on('n2')), /n1: scheduling constraints not satisfied/],
    [withData, (c) => change(c, cpus(5)), /n1: insufficient resources/],
    [replicatedSpec(2), (c) => change(c, on('n9')), /constraints not satisfied on 3 nodes/],
    [replicatedSpec(1), (c) => press(c, 'n2').then(() => change(c, on('n2'))), /disk pressure on 1 node/],
    [{ ...replicatedSpec(1), Mode: { Global: {} } }, (c) => change(c, cpus(5)), /insufficient resources on 1 node/],
    [
      withData,
      async (c) => {
        await c.create('web', replicatedSpec(1, { TaskTemplate: on('n1'), ...hostPort(80) }))
        await c.untilRunning('web', 1)
        await c.update('db', (spec) => ({ ...spec, ...hostPort(80) }))
      },
      /n1: host-mode port already in use/,
    ],
  ]
  for (const [spec, action, reason] of cases) {
    const c = await start(t, spec)
    const before = ids(c)
    await action(c)
    await c.clock.advance(LONG_MS)
    c.elect() // the constraint enforcer looks at every node again
    const writes = c.events.length
    await c.clock.advance(LONG_MS)
    t.same(ids(c), before, String(reason))
    t.equal(c.events.length, writes, 'the wait writes nothing')
    t.match(c.service('db').updateStatus, {
      State: 'updating',
      Message: /^update waits: no suitable node .* keeps running/,
    })
    const told = why(c.store, c.service('db'), undefined, { nowMs: c.clock.wallMs(), limit: 5 })
    t.match(told.Now, reason)
    await c.rollBack('db')
    await c.untilUpdate('db', 'rollback_completed')
    t.same(ids(c), before)
  }
})

t.test('the other slots are updated meanwhile, and the last one follows when it has a place', async (t) => {
  const c = await start(
    t,
    replicatedSpec(3, {
      TaskTemplate: {
        ContainerSpec: { Image: 'ok', Mounts: [{ Type: 'volume', Source: 'data{{.Task.Slot}}', Target: '/data' }] },
      },
    }),
  )
  await c.setAvailability('n1', 'pause')
  await c.setImage('db', 'ok:v=2')
  await c.clock.advance(LONG_MS)
  await c.untilRunning('db', 2, 'ok:v=2')
  t.equal(places(c), 'n1 n2 n3')
  await c.setAvailability('n1', 'active')
  await c.untilUpdate('db', 'completed')
  await c.untilRunning('db', 3, 'ok:v=2')
  t.equal(c.service('db').updateProgress?.waitsSince, undefined)
})

t.test('the progress deadline ends the wait with the failure action', async (t) => {
  for (const [FailureAction, state] of [
    ['rollback', 'rollback_completed'],
    ['pause', 'paused'],
  ] as const) {
    const Labels = { 'io.swarmctl.update.progress-deadline': '30s' }
    const c = await start(t, replicatedSpec(1, { Labels, UpdateConfig: { FailureAction, Monitor: nanos(1_000) } }))
    const before = ids(c)
    await change(c, on('n9'))
    await c.clock.advance(25_000)
    t.equal(c.service('db').updateStatus?.State, 'updating')
    await c.untilUpdate('db', state)
    t.same(ids(c), before)
  }
})

t.test('two successors do not count on the same room', async (t) => {
  for (const Parallelism of [0, 1, 2]) {
    const c = await start(
      t,
      replicatedSpec(3, { image: 'ok:stop=5000', TaskTemplate: cpus(1), UpdateConfig: { Parallelism } }),
      1,
    )
    await change(c, cpus(2))
    await c.clock.advance(LONG_MS)
    t.same(
      c
        .running('db')
        .map(({ spec }) => spec.Resources?.Reservations?.NanoCPUs ?? 0)
        .sort((a, b) => a - b),
      [1e9, 1e9, 2e9],
    )
  }
})

t.test('a successor may have the room of its predecessor', async (t) => {
  const TaskTemplate = { ...cpus(4), Placement: { MaxReplicas: 1 } }
  const c = await start(t, replicatedSpec(3, { TaskTemplate, ...hostPort(80), UpdateConfig: { Parallelism: 2 } }))
  await c.setImage('db', 'ok:v=2')
  await c.untilUpdate('db', 'completed')
  t.equal(places(c), 'n1 n2 n3')
})

t.test('two services exchange their nodes or ports', async (t) => {
  const nodes = await start(t, replicatedSpec(1, { TaskTemplate: { ...cpus(4), ...on('n1') } }))
  await nodes.create('web', replicatedSpec(1, { TaskTemplate: { ...cpus(4), ...on('n2') } }))
  await nodes.untilRunning('web', 1)
  await change(nodes, on('n2'))
  await change(nodes, on('n1'), 'web')
  await nodes.untilUpdate('db', 'completed')
  t.equal(places(nodes), 'n2')
  const ports = await start(t, replicatedSpec(1, hostPort(80)), 1)
  await ports.create('web', replicatedSpec(1, hostPort(81)))
  await ports.untilRunning('web', 1)
  await ports.update('db', (spec) => ({ ...spec, ...hostPort(81) }))
  await ports.update('web', (spec) => ({ ...spec, ...hostPort(80) }))
  await ports.untilUpdate('db', 'completed')
  await ports.untilUpdate('web', 'completed')
})

t.test('a change from start-first to stop-first keeps the old task if the new one has no place', async (t) => {
  const c = await start(t, replicatedSpec(1, { UpdateConfig: { Order: 'start-first' } }))
  const before = ids(c)
  await change(c, cpus(5))
  await c.clock.advance(LONG_MS)
  await c.update('db', (spec) => ({ ...spec, UpdateConfig: { Order: 'stop-first' } }))
  await c.clock.advance(LONG_MS)
  t.same(ids(c), before)
  t.match(c.service('db').updateStatus?.Message, /^update waits/)
})

t.test('a task that stays after a change of its constraints is up to date, so that clients stop waiting', async (t) => {
  const c = await start(t, replicatedSpec(1, { TaskTemplate: { ...DATA, ...on('n2') } }))
  const upToDate = () => listTasks(c.store, new Map([['_up-to-date', ['true']]]))
  const before = c.running('db')
  await c.update('db', (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement: {} } }))
  t.same(upToDate(), before)
  await c.update('db', (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...on('n1') } }))
  t.same(upToDate(), [])
})
