// A database updates stop-first, and each change that puts two other programs on one mount warns.

import t from 'tap'
import type { ContainerSpec, Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { DEPENDS_ON_LABEL } from '../../src/api/stacks/depends-on.ts'
import { planText } from '../../src/cli/commands/stack/plan-text.ts'
import { writerWarnings } from '../../src/manager/control/services/writer-warnings.ts'
import { planStackDeployment } from '../../src/manager/control/stacks/stack-plan.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { otherServerProblems } from '../../src/manager/problems/other-servers.ts'
import { isSoleServer } from '../../src/manager/tasks/sole-server.ts'
import { DirtyTasks } from '../../src/manager/tasks/task-dirty.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const Target = '/var/lib/postgresql/data'
const VOLUME: MountSpec = { Type: 'volume', Source: 'data', Target }
const BIND: MountSpec = { Type: 'bind', Source: '/srv/pg', Target }
const SERVER = { Args: ['postgres'] }
const CHANGED = { Env: ['V=2'] }
const writers = (value: string): Labels => ({ 'io.swarmctl.writers': value })
const labelled = (value: string): MountSpec => ({ ...VOLUME, VolumeOptions: { Labels: writers(value) } })

function spec(mount: MountSpec, container: ContainerSpec = {}, Labels: Labels = {}, replicas = 1): ServiceSpec {
  const TaskTemplate = { ContainerSpec: { Image: 'ok', Mounts: [mount], ...container } }
  return replicatedSpec(replicas, { Name: 'db', Labels, TaskTemplate, UpdateConfig: { Order: 'start-first' } })
}

async function running(given: ServiceSpec): Promise<SmallCluster> {
  const cluster = await SmallCluster.start({ nodes: 1 })
  t.teardown(() => cluster.stop())
  await cluster.create('db', given)
  await cluster.untilRunning('db', 1)
  return cluster
}

t.test('a server stops first, unless a label allows two or each task has its own data', async (t) => {
  const { store } = await running(spec(VOLUME))
  for (const mount of [VOLUME, BIND, { ...VOLUME, Source: 'd{{.Task.Slot}}' }, { ...BIND, Source: '/{{.Node.ID}}' }])
    t.ok(isSoleServer(store, spec(mount, SERVER)))
  for (const one of [
    spec(VOLUME),
    spec(labelled('any'), SERVER),
    spec(BIND, SERVER, writers('any')),
    spec({ ...VOLUME, Source: 'd{{.Task.ID}}' }, SERVER),
  ])
    t.notOk(isSoleServer(store, one))
})

t.test('a server stops first if it keeps the VOLUME of its image, even before its spec lists that', async (t) => {
  const { store } = await running(spec(VOLUME))
  for (const choice of ['keep', 'drop'])
    t.equal(
      isSoleServer(store, spec(VOLUME, { ...SERVER, Mounts: [] }, { 'io.swarmctl.image-volumes': choice })),
      choice === 'keep',
    )
})

t.test('a server with start-first runs on if no node fits its successor', async (t) => {
  const cluster = await running(spec(BIND, SERVER))
  const Resources = { Reservations: { NanoCPUs: 900e9 } }
  await cluster.update('db', (old) => ({ ...old, TaskTemplate: { ...old.TaskTemplate, Resources } }))
  await cluster.clock.advance(30_000)
  t.equal(cluster.running('db').length, 1)
})

t.test('the plan says so, also for an image that only its node has recognized', async (t) => {
  const cluster = await running(spec(BIND))
  const Services = [{ Spec: spec(BIND, CHANGED), Secrets: [], Configs: [], KeepImage: false }]
  const plan = (): string =>
    planText(planStackDeployment(cluster.store, '', { Networks: [], Secrets: [], Configs: [], Services, Prune: false }))
  t.match(plan(), /replaces 1 task\n/)
  const task = cluster.running('db')[0]!
  const status = { ...task.status, timestamp: '2030-01-01T00:00:00Z', databaseTarget: Target }
  await cluster.write([{ kind: 'task-status', taskId: task.id, status }])
  t.match(plan(), /replaces 1 task; stop-first, because it is a database server\n/)
})

t.test('writers=any replaces a task that waits for another server, and no other', async (t) => {
  const cluster = await running(spec(BIND, SERVER))
  await cluster.update('db', (old) => ({ ...old, Labels: writers('any') }))
  const [dirty, task] = [new DirtyTasks(cluster.service('db')), cluster.running('db')[0]!]
  const cause = { OtherServer: { Container: 'rescue', IsAwaited: true } } as const
  t.notOk(dirty.has(task, undefined))
  t.ok(dirty.has({ ...task, status: { ...task.status, cause } }, undefined))
})

t.test('a plain container that holds up a task is not called a database', async (t) => {
  const cluster = await running(spec(labelled('1')))
  const { id: taskId, status } = cluster.running('db')[0]!
  const cause = { OtherServer: { Container: 'repair', Volume: 'data', IsAwaited: true } } as const
  await cluster.write([
    { kind: 'task-status', taskId, status: { ...status, cause, timestamp: '2026-02-01T00:00:00Z' } },
  ])
  t.match(otherServerProblems(cluster.store, cluster.service('db')), [
    {
      Summary: 'db waits for another writer on its data',
      Cause: 'repair on node n1 writes to data, which has the label io.swarmctl.writers=1',
      Command: 'docker stop repair',
    },
  ])
})

t.test('start-first warns at first, and whenever it replaces a writer', async (t) => {
  for (const mount of [VOLUME, BIND]) {
    const before = spec(mount)
    const { store } = await running(before)
    const overlap = [`${mount.Source} at the same time`]
    t.match(writerWarnings(store, before, undefined), overlap)
    t.match(writerWarnings(store, spec(mount, CHANGED), before), overlap)
    t.match(writerWarnings(store, spec(mount, SERVER), before), [/is updated stop-first/])
    for (const quiet of [
      before,
      spec(labelled('1')),
      spec(mount, CHANGED, writers('any')),
      spec({ ...BIND, Source: '/etc/a.conf' }),
    ])
      t.same(writerWarnings(store, quiet, before), [])
  }
})

t.test('a scale up from one replica warns that replicas may share the volume', async (t) => {
  const { store } = await running(spec(VOLUME))
  const scaled = (replicas: number, mount = VOLUME): ServiceSpec => spec(mount, {}, {}, replicas)
  t.match(writerWarnings(store, scaled(2), scaled(1)), [/replicas of .* write to one volume data/])
  t.same(writerWarnings(store, scaled(3), scaled(2)), [])
  t.same(writerWarnings(store, scaled(2, labelled('1')), scaled(1)), [])
})

t.test('a server with a configuration file stops first too', async (t) => {
  const { store } = await running(spec(VOLUME))
  t.ok(isSoleServer(store, spec({ ...VOLUME, Target: '/data/db' }, { Args: ['mongod', '--config', '/c'] })))
})

t.test(
  'a script that may start a server is none in a job, or once its completion is awaited, which its node hears',
  async (t) => {
    const prepares = spec(VOLUME, { Args: ['sh', '-c', 'test -e PG_VERSION || postgres --single'] })
    const cluster = await running(prepares)
    const { store } = cluster
    const task = cluster.running('db')[0]!
    const status = { ...task.status, timestamp: '2030-01-01T00:00:00Z', databaseTarget: Target }
    await cluster.write([{ kind: 'task-status', taskId: task.id, status }])
    const assignments = new AssignmentSet(task.nodeId, { get: () => undefined })
    const marks = () =>
      assignments.difference(store, [task.id]).set.map((one) => one.kind === 'task' && one.task.isAwaitedToComplete)
    t.ok(isSoleServer(store, prepares))
    t.notOk(isSoleServer(store, { ...prepares, Mode: { ReplicatedJob: {} } }))
    t.strictSame(marks(), [undefined])
    const digest = assignments.digest(store)

    await cluster.create('app', replicatedSpec(1, { Name: 'app', Labels: { [DEPENDS_ON_LABEL]: 'db:completed' } }))
    t.notOk(isSoleServer(store, prepares))
    t.ok(isSoleServer(store, spec(VOLUME, SERVER)))
    t.strictSame(marks(), [true])
    t.not(assignments.digest(store), digest, 'a worker that has the task without the mark gets it again')
  },
)
