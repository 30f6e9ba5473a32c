// `depends_on`: the first tasks of a service wait, with a reason, until other services have started, are healthy or have completed.

import t from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { Scheduler } from '../../src/manager/scheduler/scheduler.ts'
import { Store } from '../../src/manager/store/store.ts'
import { VOLUME_TIES } from '../../src/manager/volumes/volume-ties.ts'
import { aNode, aService, aTask, statusOf } from '../support/objects.ts'
import { after, ReleasedStack, shopService } from './support/released-stack.ts'
import { SmallCluster } from './support/small-cluster.ts'

const spec = (Image: string, dependsOn = '', more: Partial<ServiceSpec> = {}): ServiceSpec => ({
  Labels: dependsOn === '' ? {} : { 'io.swarmctl.depends-on': dependsOn },
  TaskTemplate: { ContainerSpec: { Image } },
  Mode: { Replicated: { Replicas: 2 } },
  ...more,
})

async function start(test: { teardown(handler: () => Promise<void>): void }): Promise<SmallCluster> {
  const cluster = await SmallCluster.start()
  test.teardown(() => cluster.stop())
  return cluster
}

const untilSays = (cluster: SmallCluster, id: string, error: string) =>
  cluster.until(() => {
    const tasks = cluster.tasks(id)
    return tasks.length > 0 && tasks.every(({ status }) => status.state === 'pending' && status.error === error)
  }, `${id}: ${error}`)

t.test('a service starts when the services that it needs run', async (t) => {
  const cluster = await start(t)
  await cluster.create('web', spec('ok', 'db:healthy,cache:started'))
  await untilSays(cluster, 'web', 'waiting for service db to be created, service cache to be created')
  await cluster.create('db', spec('ok:start=5000'))
  await cluster.create('cache', spec('ok'))
  await untilSays(cluster, 'web', 'waiting for service db to be healthy')
  t.equal(cluster.running('web').length, 0)
  await cluster.untilRunning('web', 2)
  t.ok(cluster.running('db').length > 0)
  for (const { status } of cluster.running('web')) t.equal(status.error, '')
})

t.test('services that depend on each other or on themselves start after the services outside the circle', async (t) => {
  const cluster = await start(t)
  await cluster.create('a', spec('ok', 'b:started,db:started'))
  await cluster.create('b', spec('ok', 'c:started'))
  await cluster.create('c', spec('ok', 'a:healthy'))
  await cluster.create('own', spec('ok', 'own:started'))
  for (const id of ['b', 'c', 'own']) await cluster.untilRunning(id, 2)
  await untilSays(cluster, 'a', 'waiting for service db to be created')
  await cluster.create('db', spec('ok'))
  await cluster.untilRunning('a', 2)
})

t.test('tasks of a removed service get no node, although they wait for nothing any more', (t) => {
  const store = new Store()
  const waiting = aTask('t1', 'gone', { slot: 1, status: statusOf('pending') })
  store.restore(1, [aNode('n1'), waiting])
  const decide = () => {
    const scheduler = new Scheduler(VOLUME_TIES)
    for (const _ of scheduler.start(store)) void _
    return scheduler.reconcile(store, 'gone', { nowMs: 0, random: new SeededRandom(1) }).transactions.length
  }
  t.equal(decide(), 0)
  store.restore(2, [aNode('n1'), waiting, aService('gone')])
  t.equal(decide(), 1)
  t.end()
})

t.test('a new leader continues to wait, and global services wait too', async (t) => {
  const cluster = await start(t)
  await cluster.create('agent', spec('ok', 'db:started', { Mode: { Global: {} } }))
  await untilSays(cluster, 'agent', 'waiting for service db to be created')
  cluster.elect()
  await cluster.clock.advance(1_000)
  t.equal(cluster.running('agent').length, 0)
  await cluster.create('db', spec('ok'))
  await cluster.untilRunning('agent', 3)
})

t.test('a needed job has to complete, and a failed one blocks the services that need it', async (t) => {
  const cluster = await start(t)
  await cluster.create('web', spec('ok', 'migrate:completed'))
  const job = { Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 2 } }, TaskTemplate: undefined }
  await cluster.create(
    'migrate',
    { ...spec('exit=3000'), ...job, TaskTemplate: { ContainerSpec: { Image: 'exit=3000' } } },
    { jobStatus: { iteration: 0, lastExecution: '' } },
  )
  await untilSays(cluster, 'web', 'waiting for service migrate to complete')
  await cluster.clock.advance(4_000)
  t.equal(cluster.running('web').length, 0, 'one completion of two')
  await cluster.untilRunning('web', 2)
  t.equal(cluster.tasks('migrate').filter(({ status }) => status.state === 'complete').length, 2)
})

t.test('a service whose tasks have ended successfully has completed', async (t) => {
  const cluster = await start(t)
  const once = { RestartPolicy: { Condition: 'none' as const } }
  await cluster.create('web', spec('ok', 'setup:completed'))
  await cluster.create('setup', {
    ...spec('x', '', { Mode: { Replicated: { Replicas: 1 } } }),
    TaskTemplate: { ContainerSpec: { Image: 'exit=2000' }, ...once },
  })
  await untilSays(cluster, 'web', 'waiting for service setup to complete')
  await cluster.untilRunning('web', 2)
})

t.test(
  'a service that has once started does not wait again: not at a restart, an update, or after a removal',
  async (t) => {
    const cluster = await start(t)
    await cluster.create('db', spec('ok'))
    await cluster.create('web', spec('ok', 'db:healthy'))
    await cluster.untilRunning('web', 2)
    const db = cluster.service('db')
    await cluster.write([{ kind: 'remove', objectKind: 'service', id: 'db', expectedVersion: db.meta.version }])
    await cluster.kill(cluster.running('web')[0]!)
    await cluster.until(() => cluster.running('web').length === 1, 'one failed')
    await cluster.untilRunning('web', 2)
    await cluster.setImage('web', 'ok:start=10')
    await cluster.untilRunning('web', 2, 'ok:start=10')
    await cluster.scale('web', 4)
    await cluster.untilRunning('web', 4)
  },
)

t.test('removing a dependency ends the wait', async (t) => {
  const cluster = await start(t)
  await cluster.create('web', spec('ok', 'never:healthy'))
  await untilSays(cluster, 'web', 'waiting for service never to be created')
  await cluster.update('web', (one) => ({ ...one, Labels: {} }))
  await cluster.untilRunning('web', 2)
})

const NOWHERE = { ContainerSpec: { Image: 'ok' }, Placement: { Constraints: ['node.labels.mail==yes'] } }

t.test('a service that wants no task holds only those that ask for more than its start', async (t) => {
  const cluster = await start(t)
  await cluster.create('zero', spec('ok', '', { Mode: { Replicated: { Replicas: 0 } } }))
  await cluster.create('job', spec('ok', '', { Mode: { ReplicatedJob: { TotalCompletions: 0 } } }))
  await cluster.create('global', spec('ok', '', { Mode: { Global: {} }, TaskTemplate: NOWHERE }))
  await cluster.create('pending', spec('ok', '', { TaskTemplate: NOWHERE }))
  await cluster.create('strict', spec('ok', 'zero:healthy,global:completed,pending:started'))
  await cluster.create('web', spec('ok', 'zero:started,job:started,global:started'))
  await cluster.untilRunning('web', 2)
  t.match(cluster.tasks('strict')[0]?.status.error, /^waiting for service zero .*, service global .*, service pending /)
})

t.test('the wait for a global service ends when that loses its last node', async (t) => {
  const cluster = await start(t)
  const label = (mail: string) => cluster.changeNode('n1', (node) => ({ spec: { ...node.spec, Labels: { mail } } }))
  await label('yes')
  await cluster.create('mail', spec('ok', 'absent:started', { Mode: { GlobalJob: {} }, TaskTemplate: NOWHERE }))
  await cluster.create('web', spec('ok', 'mail:started'))
  await cluster.until(() => cluster.tasks('web').some(({ status }) => status.error.includes('mail')), 'web waits')
  await label('no')
  await cluster.untilRunning('web', 2)
})

t.test('a release updates a service whose plain dependency has no node', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy([shopService('web', 'ok'), shopService('strict', 'ok')])
  await stack.deploy([
    shopService('agent', 'ok', { Mode: { Global: {} }, TaskTemplate: NOWHERE }),
    shopService('web', 'ok:2', after('agent:started')),
    shopService('strict', 'ok:2', after('agent:healthy')),
  ])
  t.same(stack.images, { agent: 'ok', web: 'ok:2', strict: 'ok' })
})
