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

const sized = (Replicas: number): ServiceSpec => ({ Mode: { Replicated: { Replicas } } })
const shop = (app: number, db: number, image = 'ok'): readonly ServiceSpec[] => [
  shopService('app', image, { ...after('db:started'), ...sized(app) }),
  shopService('db', 'ok', sized(db)),
]

/** Scales as in "app=0 db=0", and lets the cluster settle after each. */
async function scale(stack: ReleasedStack, scales: string): Promise<void> {
  for (const [name = '', count] of scales.split(' ').map((one) => one.split('='))) {
    await stack.update(name, (one) => ({ ...one, ...sized(Number(count)) }))
    await stack.pass(20_000)
  }
}

function statesOfApp(stack: ReleasedStack): readonly string[] {
  return stack.cluster.tasks(stack.service('app').id).map(({ status }) => status.error || status.state)
}

const WAITS = 'waiting for service db to start, but it has 0 replicas'

for (const [app, db, scales, expected] of [
  [1, 1, 'app=0 db=0 app=1', [WAITS]],
  [1, 1, 'db=0 app=0 db=0 app=1 app=2', [WAITS, WAITS]],
  [1, 1, 'app=0 db=0 app=1 db=1', ['running']],
  [1, 1, 'db=0 app=2', ['running', 'running']],
  [0, 1, 'db=0 app=1', [WAITS]],
  [0, 0, 'app=1', ['running']],
  [1, 0, 'app=0 db=0 app=1', ['running']],
  [1, 0, 'db=1 db=0 app=0 app=1', [WAITS]],
] as const) {
  t.test(`deployed with app=${app} db=${db} and scaled ${scales}, app is ${expected[0]}`, async (t) => {
    const stack = await ReleasedStack.start(t)
    await stack.deploy(shop(app, db))
    await scale(stack, scales)
    t.same(statesOfApp(stack), expected)
  })
}

for (const [what, scales, specs] of [
  ['starts app', 'app=0 db=0', shop(1, 0)],
  ['changes nothing', 'app=0 db=0 app=1', shop(1, 0)],
  ['updates the waiting app', 'app=0 db=0 app=1', shop(1, 0, 'ok:2')],
  ['scales db to 0 itself', 'app=0 app=1', shop(1, 0)],
] as const) {
  t.test(`a deployment that ${what} skips db at 0 replicas, and so does the next scale`, async (t) => {
    const stack = await ReleasedStack.start(t)
    await stack.deploy(shop(1, 1))
    await scale(stack, scales)
    t.equal((await stack.deploy(specs)).state, 'live')
    t.ok(statesOfApp(stack).includes('running'))
    await scale(stack, 'app=0 app=1')
    t.same(statesOfApp(stack), ['running'])
  })
}

t.test('a deployment of the waiting service alone skips a dependency that was scaled to 0', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy(shop(1, 1))
  await scale(stack, 'app=0 db=0 app=1')
  t.equal((await stack.deploy(shop(1, 0, 'ok:2').slice(0, 1))).state, 'live')
})

t.test('a new service skips a dependency that was scaled to 0', async (t) => {
  const stack = await ReleasedStack.start(t)
  await stack.deploy(shop(0, 1))
  await scale(stack, 'db=0')
  await stack.cluster.create('web', spec('ok', 'db:started'))
  await stack.cluster.untilRunning('web', 2)
})
