// Outside a project, a database server keeps the data in its image's `VOLUME`. The tests report for the nodes.

import t from 'tap'
import { databaseVolumesOf } from '../../src/api/mounts/database-volumes.ts'
import type { Task } from '../../src/api/objects.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import type { AssignedTask } from '../../src/api/worker-task.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { createService } from '../../src/manager/control/services/services.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { withDatabaseMark } from '../../src/manager/dispatcher/database-assignment.ts'
import { movableTasks, obstacleOf } from '../../src/manager/rebalance/rebalance-rules.ts'
import { taskJson } from '../../src/manager/render/render.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { startsFirst } from '../../src/manager/tasks/update-run.ts'
import { bindVolumes } from '../../src/manager/volumes/claims/binding.ts'
import { unboundTasks } from '../../src/manager/volumes/survey/survey.ts'
import { controlOf } from './support/database-cluster.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { keep, places, random, record, report, spec, start, waitText } from './support/volume-cluster.ts'

const PATH = '/var/lib/postgresql/data'
const VOLUME = 'anon-db.var.lib.postgresql.data.1'
const PARENT: MountSpec = { Type: 'volume', Source: 'data', Target: '/var/lib/postgresql' }

/** The nodes find a server in each running task, and the leader surveys them. */
async function findServers(c: SmallCluster, databaseTarget = PATH, id = 'db'): Promise<void> {
  for (const task of c.running(id))
    await c.write([
      {
        kind: 'task-status',
        taskId: task.id,
        status: { ...task.status, timestamp: formatTime(c.clock.wallMs()), databaseTarget },
      },
    ])
  await survey(c)
}

async function survey(c: SmallCluster): Promise<void> {
  await c.clock.advance(1_000)
  for (const { id } of c.store.list('node'))
    for (const task of unboundTasks(c.store, id))
      await c.write(bindVolumes(c.store, task, id, { nowMs: c.clock.wallMs(), random }).changes)
}

async function startServer(given: ServiceSpec = spec([])): Promise<SmallCluster> {
  const c = await start(given)
  await findServers(c)
  return c
}

function targets(task: Task | undefined): readonly (string | undefined)[] {
  return databaseVolumesOf(task?.spec.ContainerSpec).map(({ Target }) => Target)
}

async function recreate(c: SmallCluster, given: ServiceSpec): Promise<void> {
  await c.write([{ kind: 'remove', objectKind: 'service', id: 'db', expectedVersion: c.service('db').meta.version }])
  await c.until(() => c.store.list('task').length === 0, 'the end of the tasks')
  await c.setAvailability('n1', 'pause')
  await c.clock.wait(createService(controlOf(c, 'again'), { ...given, Name: 'db' }, ''), 10_000, 'a request')
}

t.test('a running server gets its claim without a restart, and clients see the spec that they have sent', async (t) => {
  const c = await start(spec([PARENT]))
  const [{ spec: before, specVersion }, [task]] = [c.service('db'), c.running('db')]
  await findServers(c)
  await places(c)
  t.match(record(c, 'n1', VOLUME).slots, [{ service: 'db', slot: 1 }])
  t.same(
    c.tasks('db').map(({ id }) => id),
    [task!.id],
  )
  t.strictSame([c.service('db').spec, c.service('db').specVersion], [before, specVersion])
  t.strictSame(taskJson(c.tasks('db')[0]!).Spec, before.TaskTemplate)
  await c.update('db', (same) => same)
  await places(c)
  t.equal(c.tasks('db').length, 1, 'an unchanged update replaces nothing')
})

t.test('each replica waits for its own data', async (t) => {
  const c = await startServer(spec([], 2))
  t.equal(await places(c), 'n1 n2')
  t.ok(record(c, 'n2', VOLUME.replace(/1$/, '2')))
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
  t.match(waitText(c), VOLUME)
  await c.bringBack('n1')
  t.equal(await places(c), 'n1 n2')
})

t.test('a task that ends with its first report has a successor on its node', async (t) => {
  const c = await start(spec([]))
  const { id, status } = c.running('db')[0]!
  await c.write([
    { kind: 'task-status', taskId: id, status: { ...status, state: 'failed', container: {}, databaseTarget: PATH } },
  ])
  const created = c.events.length
  t.equal(await places(c), 'n1')
  const successor = c.events.slice(created).find(({ new: one }) => one?.kind === 'task' && one.id !== id)?.new
  t.same(targets(successor as Task), [PATH])
})

t.test('the default begins with level 18, and restarts no task', async (t) => {
  const c = await start(spec([]), { featureLevel: 17 })
  await findServers(c)
  t.same([c.service('db').databaseVolumes, c.store.list('volume')], [undefined, []])
  await c.write([updateTo({ ...c.store.cluster()!, featureLevel: 18 })])
  await survey(c)
  await places(c)
  t.same(c.tasks('db').map(targets), [[PATH]])
  t.ok(record(c, 'n1', VOLUME))
})

t.test('these keep nothing', async (t) => {
  const labelled = (labels: Labels): ServiceSpec => spec([], 1, labels)
  const cases: Readonly<Record<string, ServiceSpec>> = {
    drop: labelled({ 'io.swarmctl.image-volumes': 'drop' }),
    'no database': labelled({ 'io.swarmctl.database': 'none' }),
    'a project, which lists its volumes': labelled({
      'io.swarmctl.image-volumes': 'keep',
      'io.swarmctl.first-start': '10m',
    }),
    global: { ...spec([]), Mode: { Global: {} } },
    'an anonymous volume of the spec': spec([{ Type: 'volume', Target: PATH }]),
  }
  for (const [name, given] of Object.entries(cases)) t.same((await startServer(given)).store.list('volume'), [], name)
})

t.test('a label frees the next task', async (t) => {
  const c = await startServer()
  await c.update('db', (given) => ({ ...given, Labels: { 'io.swarmctl.image-volumes': 'drop' } }))
  await c.takeDown('n1')
  t.equal(await places(c), 'n2')
  t.same(targets(c.running('db')[0]), [])
})

t.test('without its label, a running task is tied to its data', async (t) => {
  const c = await startServer(spec([], 1, { 'io.swarmctl.image-volumes': 'drop' }))
  await c.update('db', (given) => ({ ...given, Labels: {} }))
  await survey(c)
  t.ok(record(c, 'n1', VOLUME))
})

t.test('updates are stop-first', async (t) => {
  const c = await start({ ...spec([]), UpdateConfig: { Order: 'start-first' } })
  t.ok(startsFirst(c.store, c.service('db')))
  await findServers(c)
  t.notOk(startsFirst(c.store, c.service('db')))
})

t.test('a rebalancing leaves no data behind', async (t) => {
  const c = await startServer(spec([], 2))
  t.match(obstacleOf(c.store, c.service('db'), false)?.reason, 'local data')
  t.same(movableTasks(c.store, c.service('db')).map(targets), [[PATH], [PATH]])
})

t.test('a path stays until the server runs on another one', async (t) => {
  const c = await startServer()
  await c.setImage('db', 'ok:repair')
  await places(c)
  t.same(c.service('db').databaseVolumes, { paths: [PATH] })
  await findServers(c, '/var/lib/postgresql')
  await c.kill(c.running('db')[0]!)
  await places(c)
  t.same(targets(c.running('db')[0]), ['/var/lib/postgresql'])
})

t.test('a new service of the same name waits for the data', async (t) => {
  const c = await startServer()
  await recreate(c, spec([]))
  t.equal(await places(c, 'again'), '')
  t.match(waitText(c, 'again'), VOLUME)
  await c.setAvailability('n1', 'active')
  t.equal(await places(c, 'again'), 'n1')
  t.equal(c.service('again').databaseVolumes, undefined, 'and is free once it proves to be no database')
})

t.test('with the label, or in a stack, a new service of the same name does not get the data', async (t) => {
  for (const labels of [{ 'io.swarmctl.image-volumes': 'drop' }, { [STACK_LABEL]: 'other' }] as readonly Labels[]) {
    const c = await startServer()
    await recreate(c, spec([], 1, labels))
    t.equal(await places(c, 'again'), 'n2')
  }
})

t.test('a drain ends a task whose data is not in its named volume yet, and then copies that', async (t) => {
  const c = await startServer()
  await c.setAvailability('n1', 'drain')
  await keep(c)
  t.equal(await places(c), '')
  await report(c, 'n1', { name: VOLUME })
  t.match(record(c, 'n1', VOLUME), { presence: 'present', move: { cause: 'drain' } })
})

t.test('a node learns that the server has run elsewhere since', async (t) => {
  for (const isMoved of [false, true]) {
    const c = await startServer(spec([], 1, { 'io.swarmctl.volumes': 'anywhere' }))
    for (const id of ['n1', 'n2', 'n3']) c.stallOn(id)
    for (const id of isMoved ? ['n1'] : ['n2', 'n3']) await c.setAvailability(id, 'pause')
    await c.kill(c.running('db')[0]!)
    await places(c)
    const next = c.tasks('db').find(({ status }) => status.state === 'assigned')!
    t.equal(withDatabaseMark(c.store, next).hasRunElsewhere, isMoved || undefined)
  }
})

t.test('a node learns that it must keep the data, also one of 0.9.0', async (t) => {
  const assigned = async (olderLevel: number | undefined, Name: string, labels: Labels): Promise<AssignedTask> => {
    const c = await startServer({ ...spec([], 1, labels), Name })
    if (olderLevel) await c.changeNode('n1', () => ({ olderLevel }))
    c.stallOn('n1')
    await c.kill(c.running('db')[0]!)
    await places(c)
    const { id } = c.tasks('db').find(({ status }) => status.state === 'assigned')!
    const [one] = new AssignmentSet('n1', new Map()).difference(c.store, [id]).set.slice(-1)
    return (one as { readonly task: AssignedTask }).task
  }
  t.ok((await assigned(undefined, 'db', {})).keepsDatabase)
  t.match((await assigned(17, 'db', {})).spec.ContainerSpec?.Mounts, [{ Source: /^anon-db/, Target: PATH }])
  t.match(await assigned(17, 'shop_db', { [STACK_LABEL]: 'shop' }), {
    serviceLabels: { 'io.swarmctl.image-volumes': 'keep' },
    spec: { ContainerSpec: { Mounts: [{ VolumeOptions: { Labels: { 'io.swarmctl.image-volume': PATH } } }] } },
  })
})
