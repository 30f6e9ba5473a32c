// A new task may run for a long time before it listens. Its update watches it until then, and kills no migration.

import t from 'tap'
import { ServiceWatch, type Stage } from '../../src/api/convergence/service-watch.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { serviceJson, taskJson } from '../../src/manager/render/render.ts'
import { aNetwork } from '../support/objects.ts'
import { listed } from './support/problem-watch.ts'
import { after, ReleasedStack, shopService } from './support/released-stack.ts'
import { imageOf, nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

type Test = Pick<typeof t, 'teardown'>

const OLD = 'ok:listens-80'
const MIGRATES = 'listens-80:late-900000'
const SINGLE = { Mode: { Replicated: { Replicas: 1 } } }
const ROLLS_BACK = { UpdateConfig: { FailureAction: 'rollback', Monitor: nanos(5_000) } } as const
const PUBLISHED = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } }
const ROUTED = { Labels: { 'io.swarmctl.http': 'http://shop.test:80' } }

async function started(test: Test, over: ServiceSpec = {}): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  test.teardown(() => c.stop())
  await c.create('app', replicatedSpec(1, { image: OLD, ...ROLLS_BACK, ...over }))
  await c.untilRunning('app', 1)
  return c
}

/** Updates the image and waits as `service update` does. */
async function update(c: SmallCluster, image: string): Promise<{ readonly stage: Stage; readonly seconds: number }> {
  const watch = new ServiceWatch({})
  await c.setImage('app', image)
  for (let seconds = 0; ; seconds++) {
    const service = c.service('app')
    const tasks = c.tasks('app').filter(({ specVersion }) => specVersion === service.specVersion)
    const nodes = c.store.list('node').map(({ id, spec }) => ({ ID: id, Spec: spec }))
    const { stage } = watch.look(
      { service: serviceJson(service), tasks: tasks.map((task) => taskJson(task)), nodes },
      seconds * 1_000,
    )
    if (stage.kind === 'converged' || stage.kind === 'failed') return { stage, seconds }
    await c.clock.advance(1_000)
  }
}

const images = (c: SmallCluster): readonly string[] => c.running('app').map(imageOf)

async function reboot(c: Pick<SmallCluster, 'store' | 'write'>, serviceId: string): Promise<void> {
  const end = { state: 'failed', cause: { EndedByNode: true } } as const
  const tasks = c.store.tasksOfService(serviceId).filter(({ status }) => ['starting', 'running'].includes(status.state))
  await c.write(tasks.map(({ id, status }) => ({ kind: 'task-status', taskId: id, status: { ...status, ...end } })))
}

t.test('after a reboot of all its nodes, an update still waits for each new task to listen', async (t) => {
  const c = await started(t, { UpdateConfig: { Parallelism: 1 } })
  await c.scale('app', 3)
  await c.untilRunning('app', 3)
  await c.setImage('app', 'ok:v1:listens=80:late=20000')
  await c.clock.advance(200_000)
  await c.setImage('app', 'ok:v2:listens=80:late=20000')
  await c.clock.advance(20)
  await reboot(c, c.service('app').id)
  await c.clock.advance(15_000)
  t.equal(images(c).filter((image) => image.includes('v2')).length, 1)
  await c.untilUpdate('app', 'completed')
})

t.test('a single replica without a published port that dies late in its start is rolled back', async (t) => {
  const c = await started(t)
  const { stage } = await update(c, 'ok:listens=0:crash=12000')
  t.match(stage, { kind: 'failed', reason: /rolled back/ })
  t.same(images(c), [OLD])
})

t.test('the monitor period begins when the new task listens on any port, or after a minute', async (t) => {
  const c = await started(t, { Labels: { [SERVICE.progressDeadline.label]: '15s' } })
  t.match(await update(c, 'ok:listens=81:late=30000'), { stage: { kind: 'converged' }, seconds: 36 })
  t.match(await update(c, 'ok:listens=0'), { stage: { kind: 'converged' }, seconds: 66 })
  await c.kill(c.running('app')[0]!)
  await c.clock.advance(120_000)
  t.match(await update(c, 'ok:listens=0:v=2'), { stage: { kind: 'converged' }, seconds: 6 }, 'no listener before it')
})

t.test(
  'an update that has waited long for a listener names that wait until it ends, for released clients',
  async (t) => {
    const c = await started(t)
    await c.setImage('app', 'ok:listens=80:late=45000')
    await c.clock.advance(48_000)
    t.match(serviceJson(c.service('app')), {
      UpdateWaitsFor: 'listener',
      UpdateStatus: { Message: 'update in progress' },
    })
    await c.untilUpdate('app', 'completed')
    t.equal(serviceJson(c.service('app')).UpdateWaitsFor, undefined)
  },
)

t.test('the wait for a listener does not make a release miss its time limit', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('app', OLD, SINGLE)])
  const next = shopService('app', 'ok:listens-0', { ...SINGLE, UpdateConfig: { Monitor: nanos(20_000) } })
  const release = await shop.deploy([next], { TimeoutMs: 30_000 })
  t.equal(release.state, 'live')
})

t.test('a reboot does not make a release wait for listeners beyond its time limit', async (t) => {
  const shop = await ReleasedStack.start(t)
  const three = { Mode: { Replicated: { Replicas: 3 } }, UpdateConfig: { Parallelism: 1 } }
  await shop.deploy([shopService('app', OLD, three)])
  await shop.submit([shopService('app', 'listens-0:start-3000', three)], { TimeoutMs: 30_000 })
  await shop.pass(1_000)
  await reboot(shop.cluster, shop.service('app').id)
  await shop.pass(29_000)
  t.equal(shop.history.at(-1)?.state, 'live')
})

t.test(
  'a task that listens nowhere for ten minutes fails the command, runs on, and ends the update later',
  async (t) => {
    const c = await started(t, PUBLISHED)
    const { stage, seconds } = await update(c, MIGRATES)
    t.match(stage, { kind: 'failed', reason: /does not listen on port 80/, next: /may be migrating/ })
    t.ok(seconds >= 600 && seconds < 620, `after ${seconds} s`)
    t.match(listed(c).join('\n'), /service-stuck/)
    const [task] = c.running('app')
    await c.clock.advance(400_000)
    t.same([c.service('app').updateStatus?.State, c.running('app').map(({ id }) => id)], ['completed', [task!.id]])
  },
)

t.test('status advises no rollback for a task that may be migrating', async (t) => {
  const c = await started(t, PUBLISHED)
  await c.setImage('app', 'ok:listens=0')
  await c.clock.advance(120_000)
  const { Problems } = atOnce(
    clusterStatus(c.store, { nowMs: c.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' }),
  )
  t.match(Problems, [{ Severity: 'critical', Advice: /may be migrating/, Command: 'swarmctl service logs app' }])
})

t.test('a listener on loopback, the deadline of the user and late crashes still roll the update back', async (t) => {
  const cases: readonly (readonly [string, ServiceSpec])[] = [
    ['ok:listens=0:loopback', {}],
    [MIGRATES, { Labels: { [SERVICE.progressDeadline.label]: '11m' } }],
    ['ok:listens=0:crash=700000', {}],
  ]
  for (const [image, over] of cases) {
    const c = await started(t, { ...PUBLISHED, ...over })
    await c.setImage('app', image)
    await c.clock.advance(1_500_000)
    t.same([c.service('app').updateStatus?.State, images(c)], ['rollback_completed', [OLD]], image)
  }
})

t.test('a release does not roll a task back that may be migrating, unless its own time limit is over', async (t) => {
  for (const port of [PUBLISHED, ROUTED, { ...ROUTED, UpdateConfig: { FailureAction: 'continue' } }] as const) {
    for (const TimeoutMs of [0, 700_000]) {
      const shop = await ReleasedStack.start(t)
      const ingress = aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true }, allocated: undefined })
      await shop.cluster.write([{ kind: 'create', object: ingress }])
      const stack = (app: string, web: string): readonly ServiceSpec[] => [
        shopService('app', app, { ...SINGLE, ...port }),
        shopService('web', web, after('app:started')),
      ]
      await shop.deploy(stack(OLD, 'ok'))
      await shop.submit(stack(MIGRATES, 'ok:v2'), { RollbackOnFailure: true, TimeoutMs })
      await shop.pass(690_000)
      t.same(shop.summary.slice(1), [TimeoutMs ? '2 deploy running' : '2 deploy failed'], JSON.stringify(port))
      await shop.pass(400_000)
      t.same(shop.images, TimeoutMs ? { app: OLD, web: 'ok' } : { app: MIGRATES, web: 'ok:v2' })
      t.match(shop.history.at(-1), { state: 'live' })
    }
  }
})
