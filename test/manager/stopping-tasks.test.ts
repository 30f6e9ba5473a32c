// While an old task finishes a job of an hour, the leader holds back only the tasks that may not run beside it.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../src/api/spec.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { imageOf, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const BUSY = 'ok:stop=3000000'
const UPLOADS: MountSpec = { Type: 'volume', Source: 'uploads', Target: '/uploads' }
const ONE_WRITER = { 'io.swarmctl.writers': '1' }
const START_FIRST = { UpdateConfig: { Order: 'start-first' } } as const
const GLOBAL = { Mode: { Global: {} } }
/** longer than a restart delay and a start */
const SOON_MS = 10_000

function spec(Name: string, Image: string, more: ServiceSpec = {}, Mounts = [UPLOADS]): ServiceSpec {
  const ContainerSpec = { Image, Mounts, StopGracePeriod: 3_600e9, ...more.TaskTemplate?.ContainerSpec }
  return replicatedSpec(1, { Name, ...more, TaskTemplate: { ...more.TaskTemplate, ContainerSpec } })
}

async function withWorker(given: ServiceSpec, nodes = 1): Promise<SmallCluster> {
  const cluster = await SmallCluster.start({ nodes })
  t.teardown(() => cluster.stop())
  await cluster.create('worker', given)
  await cluster.clock.advance(SOON_MS)
  return cluster
}

/** The service's tasks that run a little later. */
async function after(cluster: SmallCluster, act: Promise<unknown>, id = 'worker'): Promise<readonly Task[]> {
  await act
  await cluster.clock.advance(SOON_MS)
  return cluster.running(id)
}

const crash = (cluster: SmallCluster): Promise<readonly Task[]> =>
  after(cluster, cluster.kill(cluster.running('worker')[0]!))

t.test('a slot does not wait again for a task that it has run beside', async (t) => {
  for (const [history, mode] of [
    [5, {}],
    [1, GLOBAL],
    [0, {}],
  ] as const) {
    const cluster = await withWorker(spec('worker', BUSY, { ...START_FIRST, ...mode }))
    await cluster.keepHistory(history)
    await after(cluster, cluster.setImage('worker', 'ok'))
    t.equal((await crash(cluster)).length, 1, 'after a crash')
    await cluster.kill(cluster.running('worker')[0]!)
    await cluster.clock.advance(1_000)
    cluster.elect()
    const running = await after(cluster, cluster.rollBack('worker'))
    t.same(running.map(imageOf), [BUSY], 'after an election, and a rollback during the restart delay')
  }
})

t.test('a stop-first rollback still waits for the task that it replaces', async (t) => {
  const cluster = await withWorker(spec('worker', BUSY, START_FIRST))
  await after(cluster, cluster.setImage('worker', 'ok:stop=15000'))
  t.same(await after(cluster, cluster.rollBack('worker')), [])
  await cluster.clock.advance(SOON_MS)
  t.same(cluster.running('worker').map(imageOf), [BUSY])
})

t.test('a task that replaces a waiting one waits too', async (t) => {
  const cluster = await withWorker(spec('worker', BUSY))
  await after(cluster, cluster.setImage('worker', 'ok'))
  t.same(await after(cluster, cluster.setImage('worker', 'ok:start=1')), [])
})

t.test('a slot waits again once its service has one writer, or is a database server', async (t) => {
  const server = { TaskTemplate: { ContainerSpec: { Args: ['postgres', '-D', '/uploads'] } } }
  for (const more of [{ Labels: ONE_WRITER }, server]) {
    const cluster = await withWorker(spec('worker', BUSY, START_FIRST))
    await after(cluster, cluster.setImage('worker', 'ok'))
    const next = spec('worker', 'ok:start=1', { ...START_FIRST, ...more })
    t.same(
      await after(
        cluster,
        cluster.update('worker', () => next),
      ),
      [],
    )
  }
})

t.test('a restart does not take the host port of a task for which it does not wait', async (t) => {
  const Ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] as const
  const cluster = await withWorker(spec('worker', BUSY, { ...START_FIRST, EndpointSpec: { Ports } }, []), 2)
  const [successor] = await after(cluster, cluster.setImage('worker', 'ok'))
  t.same(
    (await crash(cluster)).map(({ nodeId }) => nodeId),
    [successor!.nodeId],
  )
  t.same(
    await after(
      cluster,
      cluster.setAvailability(successor!.nodeId, 'pause').then(() => crash(cluster)),
    ),
    [],
  )
})

t.test('a restart does not wait for a replica that a scale down has removed, but a new replica does', async (t) => {
  const cluster = await withWorker(spec('worker', BUSY, { Mode: { Replicated: { Replicas: 2 } } }))
  await after(cluster, cluster.scale('worker', 1))
  t.equal((await crash(cluster)).length, 1)
  t.equal((await after(cluster, cluster.scale('worker', 2))).length, 1)
})

const removal = (cluster: SmallCluster): Promise<unknown> =>
  cluster.write([
    { kind: 'remove', objectKind: 'service', id: 'worker', expectedVersion: cluster.service('worker').meta.version },
  ])
const labelled = (Labels: Labels) => (cluster: SmallCluster) => cluster.update('worker', (old) => ({ ...old, Labels }))
const nowhere = (cluster: SmallCluster): Promise<void> =>
  cluster.update('worker', (old) => ({
    ...old,
    TaskTemplate: { ...old.TaskTemplate, Placement: { Constraints: ['node.id==none'] } },
  }))

const unmounted = (cluster: SmallCluster): Promise<void> =>
  cluster.update('worker', (old) => ({ ...old, TaskTemplate: { ContainerSpec: { Image: 'ok' } } }))

t.test('a stopping task shares its volume while its service has replicas', async (t) => {
  const two = { Mode: { Replicated: { Replicas: 2 } } }
  for (const [title, mode, change, shares] of [
    ['an update', {}, labelled({}), true],
    ['a scale down', two, (cluster: SmallCluster) => cluster.scale('worker', 1), true],
    ['a global service', GLOBAL, labelled({}), true],
    ['a scale to 0', {}, (cluster: SmallCluster) => cluster.scale('worker', 0), false],
    ['a global service without a node', GLOBAL, nowhere, false],
    ['a removal', {}, removal, false],
    ['a mount that it has lost', {}, unmounted, false],
    ['one writer', {}, labelled(ONE_WRITER), false],
  ] as const) {
    const cluster = await withWorker(spec('worker', BUSY, mode))
    await after(cluster, cluster.setImage('worker', 'ok'))
    await after(cluster, change(cluster))
    const { set } = new AssignmentSet('n1', { get: () => undefined }).complete(cluster.store)
    const shared = set.flatMap((one) => (one.kind === 'task' && one.task.sharedPlaces) || [])
    t.same([...new Set(shared)], shares ? ['uploads'] : [], `${title}: what the worker hears`)
    // The volumes of a global service have no record, so only its worker holds others back.
    if (mode === GLOBAL) continue
    const web = await after(cluster, cluster.create('web', spec('web', 'ok')), 'web')
    t.equal(web.length, Number(shares), `${title}: a new service`)
  }
})

t.test('the wait for a service without replicas ends when it gets one', async (t) => {
  const cluster = await withWorker(spec('worker', BUSY))
  await after(cluster, cluster.scale('worker', 0))
  t.same(await after(cluster, cluster.create('web', spec('web', 'ok')), 'web'), [])
  t.equal((await after(cluster, cluster.scale('worker', 1), 'web')).length, 1)
})

t.test('a stopping task’s worker hears whether a successor waits for its end', async (t) => {
  const update = (cluster: SmallCluster): Promise<unknown> => cluster.setImage('worker', 'ok')
  const scaleDown = (cluster: SmallCluster): Promise<unknown> => cluster.scale('worker', 0)
  for (const [title, mode, changes, waits] of [
    ['stop-first', {}, [update], true],
    ['a global service', GLOBAL, [update], true],
    ['start-first', START_FIRST, [update], false],
    ['a scale to 0', {}, [scaleDown], false],
    ['a scale to 0 during an update', {}, [update, scaleDown], false],
  ] as const) {
    const cluster = await withWorker(spec('worker', BUSY, mode, []))
    for (const change of changes) await after(cluster, change(cluster))
    const { set } = new AssignmentSet('n1', { get: () => undefined }).complete(cluster.store)
    const awaited = set.flatMap((one) => (one.kind === 'task' && one.task.hasWaitingSuccessor ? imageOf(one.task) : []))
    t.same(awaited, waits ? [BUSY] : [], title)
  }
})
