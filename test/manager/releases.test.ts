// The leader applies releases, rolls them back, records changes from outside, and keeps the history short.

import t from 'tap'
import type { Release } from '../../src/api/objects.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { removeService } from '../../src/manager/control/services/services.ts'
import { deployRelease, removeHistory } from '../../src/manager/control/stacks/store-release.ts'
import { extraTimeMs } from '../../src/manager/releases/extra-time.ts'
import { getsTraffic } from '../../src/manager/tasks/serving.ts'
import { aConfig, aNetwork, aSecret } from '../support/objects.ts'
import { quickOrFull, quickTest } from '../support/soak.ts'
import { listed } from './support/problem-watch.ts'
import { after, CALLER, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { imageOf } from './support/small-cluster.ts'
import { finishStep, stepped } from './support/stepped-stack.ts'

const pair = (web: string, worker: string) => [shopService('web', web), shopService('worker', worker)]
const migrated = (migration: string, web: string) => [
  shopJob('migrate', migration),
  shopService('web', web, after('migrate:completed')),
]
const stepsOf = ({ steps }: Release) => steps.map(({ service, action, state }) => `${service} ${action} ${state}`)
const ROLLS_BACK = { RollbackOnFailure: true }

quickTest('a release is live when all its services run, and the same deployment again writes nothing', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(pair('ok:v1', 'ok:v1'))
  const second = await shop.deploy(pair('ok:v2', 'ok:v1'), { Message: 'two' })
  t.same(stepsOf(second), ['web update done', 'worker keep done'])
  t.same(shop.cluster.running(shop.service('web').id).map(imageOf), ['ok:v2', 'ok:v2'])
  await shop.pass(10_000)
  const { index } = shop.cluster.store
  t.match(await shop.submit(pair('ok:v2', 'ok:v1')), { outcome: 'unchanged', release: { number: 2, message: 'two' } })
  await shop.pass(10_000)
  t.equal(shop.cluster.store.index, index)
  t.equal(shop.cluster.store.count('revision'), 3, 'releases share the spec of the worker')
})

quickTest('a new login is no release, restarts nothing and keeps the previous spec', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok:v1')])
  await shop.deploy([shopService('web', 'ok:v2')])
  const tasks = shop.taskIds('web')
  const RegistryAuth = Buffer.from('{"username":"ci","password":"new"}').toString('base64')
  await shop.submit([], { Services: [{ Spec: shopService('web', 'ok:v2'), RegistryAuth }] })
  await shop.pass(10_000)
  t.match(shop.service('web'), {
    registryAuth: RegistryAuth,
    previousSpec: { TaskTemplate: { ContainerSpec: { Image: 'ok:v1' } } },
  })
  t.same(shop.taskIds('web'), tasks)
  t.equal(shop.history.length, 2)
})

quickTest('a failure rolls all services back, and removes those that the release has added', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([...pair('ok:v1', 'ok:v1'), shopService('old', 'ok')])
  const failed = await shop.deploy([...pair('ok:v2', 'broken'), shopService('new', 'ok')], {
    ...ROLLS_BACK,
    Prune: true,
  })
  const worker = failed.steps.find(({ service }) => service === 'worker')
  t.match(worker, { state: 'failed', reason: /^service update paused: update paused due to failure/ })
  const task = shop.cluster.store.get('task', worker?.taskId ?? '')!
  t.equal(imageOf(task), 'broken')
  t.match(worker?.reason, `${task.id} - ${task.status.error}`, 'the reason has the error of the task')
  await shop.untilRelease(3)
  await shop.pass(10_000)
  t.same(shop.summary, ['1 deploy live', '2 deploy failed', '3 take-back live'])
  t.same(shop.images, { old: 'ok', web: 'ok:v1', worker: 'ok:v1' })
  t.same(shop.cluster.running(shop.service('worker').id).map(imageOf), ['ok:v1', 'ok:v1'])
})

quickTest('a first release that fails has nothing to return to, and says so', async (t) => {
  const shop = await ReleasedStack.start(t)
  t.match(await shop.deploy(pair('ok', 'broken'), ROLLS_BACK), {
    state: 'failed',
    reason: 'no good release to return to',
  })
  t.same(shop.images, { web: 'ok', worker: 'broken' })
})

quickTest(
  'a failed migration holds back what depends on it, and no old migration runs in the automatic rollback',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    await shop.deploy(migrated('exit-3000', 'ok:v1'))
    const tasks = shop.taskIds('web')
    const failed = await shop.deploy(migrated('crash-3000', 'ok:v2'))
    t.match(failed.steps[1], { state: 'waiting', reason: 'held back, because service migrate has failed' })
    await shop.pass(60_000)
    t.equal(shop.history.length, 2, 'what a failed release leaves behind is no change from outside')

    await shop.deploy(migrated('crash-3000', 'ok:v2'), ROLLS_BACK)
    const runs = shop.taskIds('migrate')
    t.equal((await shop.untilRelease(4)).state, 'live')
    await shop.pass(60_000)
    t.same(shop.images, { migrate: 'exit-3000', web: 'ok:v1' })
    t.same([shop.taskIds('web'), shop.taskIds('migrate')], [tasks, runs])
  },
)

quickTest(
  'an update waits for the new version of a dependency, also through an unchanged service and for a new one',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    const stack = (version: string) => [
      shopService('api', 'ok', after('db:started')),
      shopService('db', `start-9000:${version}`),
      shopService('web', `ok:${version}`, after('api:started')),
      shopService('ping', `ok:${version}`, after('pong:started')),
      shopService('pong', `ok:${version}`, after('ping:started')),
    ]
    await shop.deploy(stack('v1'))
    const { release } = await shop.submit([...stack('v2'), shopService('new', 'ok', after('db:healthy'))])
    await shop.pass(15_000)
    t.same(shop.images, { api: 'ok', db: 'start-9000:v2', web: 'ok:v1', ping: 'ok:v2', pong: 'ok:v2' })
    t.equal((await shop.endOf(release)).state, 'live')
    t.match(shop.images, { web: 'ok:v2', new: 'ok' })
  },
)

quickTest('a failed release goes on when its service recovers', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok:v1')])
  t.equal(
    (await shop.deploy([shopService('db', 'missing'), shopService('web', 'ok:v2', after('db:started'))])).state,
    'failed',
  )
  shop.cluster.push('missing')
  await shop.cluster.until(() => shop.history.at(-1)?.state === 'live', 'the recovery')
  t.same(shop.images, { db: 'missing', web: 'ok:v2' })
})

quickTest('the same files again try a failed service again, with a true result', async (t) => {
  for (const FailureAction of ['pause', 'rollback'] as const) {
    const shop = await ReleasedStack.start(t)
    const web = (image: string) => [shopService('web', image, { UpdateConfig: { Parallelism: 1, FailureAction } })]
    await shop.deploy(web('ok'))
    t.equal((await shop.deploy(web('missing'))).state, 'failed')
    t.equal((await shop.deploy(web('missing'))).state, 'failed')
    shop.cluster.push('missing')
    t.equal((await shop.deploy(web('missing'))).state, 'live')
    t.equal(shop.service('web').previousSpec?.TaskTemplate?.ContainerSpec?.Image, 'ok')
    t.equal(shop.history.length, 4)
  }
})

quickTest(
  'a release ends if a pre_start step waits for an unchanged service that has failed (seed 930015)',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    const web = shopService('web', 'missing')
    await shop.deploy([web])
    await shop.deploy([shopService('other', 'ok')])
    const { release } = await shop.submit([web, stepped('worker', 'ok', after('web:started'))])
    t.match(await shop.endOf(release), {
      state: 'failed',
      steps: [
        { action: 'keep', state: 'failed' },
        { state: 'waiting', reason: 'held back, because service web has failed' },
      ],
    })
    shop.cluster.push('missing')
    await finishStep(shop)
    await shop.cluster.until(() => shop.history.at(-1)?.state === 'live', 'the recovery')
  },
)

quickTest(
  'an old crash loop fails a release with its next failure, however short the history (seed 931023)',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    const cluster = shop.cluster.store.cluster()!
    const object = { ...cluster, spec: { ...cluster.spec, Orchestration: { TaskHistoryRetentionLimit: 2 } } }
    await shop.cluster.write([{ kind: 'update', object, expectedVersion: cluster.meta.version }])
    const db = shopService('db', 'broken', { Mode: { Replicated: { Replicas: 1 } } })
    await shop.deploy([db, shopService('web', 'ok')])
    await shop.pass(60_000)
    await shop.cluster.setImage(shop.service('web').id, 'ok:hand')
    await shop.cluster.until(() => shop.history.length === 2, 'the record')
    const failures = () => Math.max(...shop.cluster.tasks(shop.service('db').id).map((task) => task.failures ?? 0))
    const before = failures()
    await shop.cluster.until(() => shop.history[1]?.state === 'failed', 'the failure', 3_600_000)
    t.equal(failures(), before + 1)
  },
)

quickTest('a release fails at its time limit', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok')])
  const failed = await shop.deploy([shopService('web', 'start-100000')], { ...ROLLS_BACK, TimeoutMs: 20_000 })
  t.match(failed.steps, [{ state: 'failed', reason: 'not converged after 20s' }])
  t.equal((await shop.untilRelease(3)).state, 'live')
})

quickTest("a job's wait for its silent node does not use up the time limit of its release", async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.submit([shopJob('migrate', 'exit-20000', { TaskTemplate: {} })], { TimeoutMs: 50_000 })
  await shop.pass(5_000)
  await shop.cluster.takeDown(shop.cluster.tasks(shop.service('migrate').id)[0]!.nodeId)
  t.equal((await shop.untilRelease(1)).state, 'live')
})

quickTest('a release is rolled back if a service crashes after its early health check', async (t) => {
  for (const name of ['web', 'renamed']) {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([shopService('web', 'ok')])
    const Mode = { Replicated: { Replicas: 1 } }
    const options = { ...ROLLS_BACK, Prune: true, TimeoutMs: 34_000 }
    await shop.submit([shopService(name, 'early-30000:crash-28000', { Mode })], options)
    await shop.pass(120_000)
    t.same(shop.images, { web: 'ok' }, name)
  }
})

quickTest("a release that prunes begins a new service's monitor period after the engine's check", async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok')])
  await shop.submit([shopService('renamed', 'early-30000', { UpdateConfig: { Monitor: 20e9 } })], { Prune: true })
  await shop.pass(45_000)
  t.equal(shop.images.web, 'ok')
  await shop.pass(10_000)
  t.same(shop.images, { renamed: 'early-30000' })
})

quickTest("a release's time limit grows by the wait for the engine's check, once for each turn", async (t) => {
  const shop = await ReleasedStack.start(t)
  const both = (image: string) =>
    ['web', 'api'].map((name) => shopService(name, image, { Mode: { Replicated: { Replicas: 2 } } }))
  for (const turns of [1, 2]) {
    await shop.submit(both(`v${turns}:early-30000`), { ...ROLLS_BACK, TimeoutMs: 15_000 })
    await shop.pass(turns * 30_000)
    const { store } = shop.cluster
    t.equal(Math.round(extraTimeMs(store, store.releasesOf('shop').at(-1)!) / 30_000), turns)
    t.equal((await shop.untilRelease(turns)).state, 'live')
  }
})

quickTest(
  'early traffic stays when another replica comes up, and until a successor that starts first is healthy',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    const web = (image: string, Replicas: number) => [
      shopService('web', image, { Mode: { Replicated: { Replicas } }, UpdateConfig: { Order: 'start-first' } }),
    ]
    const reached = () =>
      shop.cluster
        .tasks(shop.service('web').id)
        .filter(getsTraffic)
        .map(({ status }) => status.state)
        .sort()
    await shop.submit(web('v1:early-30000', 1))
    await shop.pass(20_000)
    await shop.submit(web('v1:early-30000', 2))
    await shop.pass(15_000)
    t.same(reached(), ['running', 'starting'])
    await shop.submit(web('v2:early-30000', 2))
    await shop.pass(5_000)
    t.same(reached(), ['running', 'starting'])
  },
)

quickTest('an early health check does not make its version the target of a rollback', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok', { Mode: { Replicated: { Replicas: 1 } } })])
  for (const Image of ['v2:early-30000', 'v3:early-30000']) {
    await shop.update('web', (spec) => ({ ...spec, TaskTemplate: { ContainerSpec: { Image } } }))
    await shop.pass(8_000)
  }
  t.equal(shop.service('web').previousSpec?.TaskTemplate?.ContainerSpec?.Image, 'ok')
})

quickTest('the rollback of a stack ends the warning about an update that has rolled itself back', async (t) => {
  const shop = await ReleasedStack.start(t)
  for (const image of ['ok', 'broken'])
    await shop.deploy([shopService('web', image, { UpdateConfig: { FailureAction: 'rollback' } })])
  await shop.pass(30_000)
  const warnings = () => listed(shop.cluster).filter((line) => line.includes('has failed'))
  t.equal(warnings().length, 1)
  await shop.rollBack()
  t.same(warnings(), [])
})

quickTest('of two deployments at once, the later one overtakes, joins or waits', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(pair('ok:v1', 'ok:v1'))
  const { release } = await shop.submit(pair('ok:a', 'ok:a'))
  t.match(await shop.submit(pair('ok:a', 'ok:a')), { outcome: 'unchanged', release: { id: release.id } })
  t.match(await shop.submit([shopService('web', 'ok:b')]), { outcome: 'busy', release: { id: release.id } })
  t.equal((await shop.deploy(pair('ok:b', 'ok:a'))).state, 'live')
  t.match(await shop.endOf(release), { state: 'overtaken', reason: 'release 3 of machine:root has overtaken it' })
  t.same(shop.images, { web: 'ok:b', worker: 'ok:a' })
})

quickTest('a service update overtakes a release, and a scale does not', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(pair('ok:v1', 'ok:v1'))
  const { id } = shop.service('web')
  const second = await shop.submit(pair('ok:v2', 'ok:v2'))
  await shop.pass(1_000)
  await shop.cluster.scale(id, 3)
  t.equal((await shop.endOf(second.release)).state, 'live')
  await shop.untilRelease(3)
  await shop.submit(pair('ok:v3', 'ok:v3'))
  await shop.pass(1_000)
  await shop.cluster.setImage(id, 'ok:hand')
  await shop.untilRelease(5)
  t.same(shop.summary.slice(2), ['3 scale live', '4 deploy overtaken', '5 change live'])
})

quickTest(
  'a stack from before releases gets its first one without a restart, and changes by hand can be rolled back',
  async (t) => {
    const shop = await ReleasedStack.start(t)
    for (const spec of pair('ok:v1', 'ok:v1')) await shop.cluster.create(spec.Name!, spec)
    await shop.cluster.untilRunning('worker', 2)
    const tasks = shop.taskIds('worker')
    await shop.untilRelease(1)
    await shop.cluster.setImage('web', 'ok:v2')
    await shop.cluster.create('extra', shopService('extra', 'ok'))
    t.same(stepsOf(await shop.untilRelease(2)), ['extra create done', 'web update done', 'worker keep done'])
    t.match(await shop.rollBack(), { state: 'live', restores: 1 })
    t.same(shop.images, { web: 'ok:v1', worker: 'ok:v1' })
    t.same(shop.taskIds('worker'), tasks)
    t.same(shop.summary, ['1 found live', '2 change live', '3 rollback live'])
  },
)

quickTest('a deployment right after a change by hand returns to that change', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(pair('ok:v1', 'ok:v1'))
  await shop.cluster.scale(shop.service('web').id, 3)
  await shop.cluster.untilRunning(shop.service('web').id, 3)
  await shop.deploy(pair('broken', 'ok:v1'), ROLLS_BACK)
  t.match(await shop.untilRelease(4), { state: 'live', restores: 2 })
  t.equal(shop.cluster.running(shop.service('web').id).length, 3)
})

quickTest('a rollback restarts no service that was only forced to update since', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(pair('ok:v1', 'ok:v1'))
  await shop.deploy(pair('ok:v2', 'ok:v1'))
  await shop.cluster.force(shop.service('worker').id)
  await shop.cluster.untilUpdate(shop.service('worker').id, 'completed')
  const tasks = shop.taskIds('worker')
  t.match(await shop.rollBack(), { state: 'live', number: 3 })
  t.same(shop.taskIds('worker'), tasks)
})

quickTest('ten releases and the last good one are kept, and scaling pushes none out', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok')])
  for (let replicas = 3; replicas <= 6; replicas++) {
    await shop.cluster.scale(shop.service('web').id, replicas)
    await shop.untilRelease(replicas - 1)
  }
  await shop.pass(1_000)
  t.same(shop.summary, ['1 deploy live', '5 scale live'])
  for (let at = 0; at < 12; at++) await shop.deploy([shopService('web', `broken:${at}`)])
  await shop.pass(700_000)
  t.same(
    shop.history.map(({ number }) => number),
    [5, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17],
  )
  t.equal(shop.cluster.store.count('revision'), 11)
  t.match(await shop.rollBack(), { state: 'live', restores: 5 })
})

quickTest('the history goes with the stack, and a release that ran creates nothing more', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('db', 'ok')])
  await shop.submit([shopService('db', 'start-9000'), shopService('web', 'ok', after('db:started'))])
  await shop.pass(1_000)
  await shop.request((context) => removeService(context, 'db'))
  await shop.pass(700_000)
  const { store } = shop.cluster
  t.same([store.count('service'), store.count('release'), store.count('revision')], [0, 0, 0])

  await shop.submit(migrated('exit-3000', 'ok'))
  await shop.request((context) => removeHistory(context, 'shop'))
  t.equal(shop.history.length, 0)
})

quickTest('a first release that has not created a service yet is not taken for a removed stack', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.cluster.stop()
  const { release } = await shop.submit(pair('ok:a', 'ok:a'))
  t.match(await shop.submit([shopService('web', 'ok:b')]), { outcome: 'busy', release: { id: release.id } })
  shop.cluster.elect()
  t.equal((await shop.endOf(release)).state, 'live')
})

quickTest('a client has a minute to read the end of a release that leaves no service', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('db', 'ok')])
  await shop.cluster.write([{ kind: 'remove', objectKind: 'service', id: shop.service('db').id }])
  await shop.pass(50_000)
  t.same(shop.summary, ['1 deploy live'])
  await shop.pass(20_000)
  t.same(shop.summary, [])
})

quickTest('the clean-up spares what a rollback of the stack or of one service needs', async (t) => {
  const shop = await ReleasedStack.start(t)
  const CleanUp = ['of-previous-spec', 'of-release', 'unused']
  const configs = CleanUp.map((Name) => aConfig(Name, { spec: { Name, Labels: { [STACK_LABEL]: 'shop' }, Data: '' } }))
  await shop.cluster.write(configs.map((object) => ({ kind: 'create', object })))
  const File = { Name: 'file', UID: '0', GID: '0', Mode: 0o444 }
  const web = (...names: readonly string[]): ServiceSpec => {
    const Configs = names.map((name) => ({ File, ConfigID: name, ConfigName: name }))
    return shopService('web', 'ok', { TaskTemplate: { ContainerSpec: { Configs } } })
  }
  await shop.deploy([web('of-release')])
  // Two changes within a moment become one release, which has only the second spec.
  await shop.update('web', () => web('of-previous-spec'))
  // The first spec becomes the previous one only if its tasks have taken over.
  const { id, specVersion } = shop.service('web')
  const isNew = (task: { readonly specVersion: number }): boolean => task.specVersion === specVersion
  await shop.cluster.until(() => shop.cluster.running(id).filter(isNew).length === 2, 'the new tasks')
  await shop.update('web', () => web())
  await shop.untilRelease(2)
  await shop.deploy([web(), shopService('worker', 'ok')], { CleanUp })
  await shop.pass(1_000)
  t.same(
    shop.cluster.store.list('config').map(({ id }) => id),
    ['of-previous-spec', 'of-release'],
  )
})

quickTest('a refused release changes nothing, and names the service', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.cluster.write([{ kind: 'create', object: aSecret('key') }])
  const file = { Name: 'key', UID: '0', GID: '0', Mode: 0o444 }
  const withSecret = (SecretID: string): ServiceSpec => ({
    TaskTemplate: { ContainerSpec: { Secrets: [{ SecretID, SecretName: 'key', File: file }] } },
  })
  await shop.deploy([shopService('web', 'ok', withSecret('key'))])
  await shop.deploy([shopService('web', 'ok')])
  await shop.cluster.write([{ kind: 'remove', objectKind: 'secret', id: 'key' }])
  await shop.pass(10_000)
  const { index } = shop.cluster.store
  const refused = (spec: ServiceSpec, text: RegExp) => t.rejects(shop.submit([shopService('a', 'ok'), spec]), text)
  await refused(shopService('web', 'ok', withSecret('gone')), /failed to update service web: .*secret not found: key/)
  await refused(shopService('web', 'ok', { Mode: { Global: {} } }), /failed to update service web: .*mode change/)
  await refused(shopService('A', 'ok'), /failed to create service A: .*the release has it twice/)
  await refused({ ...shopService('b', 'ok'), Labels: {} }, /it needs the label com.docker.stack.namespace=shop/)
  await t.rejects(shop.rollBack(), /release 1 cannot be restored: its service web needs the secret key/)
  await t.rejects(shop.rollBack({ Number: 9 }), /the stack has no release 9. It has: 1, 2/)
  t.equal(shop.cluster.store.index, index)
})

quickTest('a port passes from one service to another in one release, and back', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.cluster.write([
    { kind: 'create', object: aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true } }) },
  ])
  const port = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80 }] } }
  await shop.deploy([shopService('a', 'ok', port), shopService('b', 'ok')])
  t.equal((await shop.deploy([shopService('a', 'ok'), shopService('b', 'ok', port)])).state, 'live')
  t.equal((await shop.rollBack()).state, 'live')
  t.equal(shop.cluster.store.servicePublishing('tcp', 80)?.spec.Name, 'a')
})

quickTest('a stack that needs several transactions is deployed and recorded', async (t) => {
  const shop = await ReleasedStack.start(t)
  const Mode = { Replicated: { Replicas: 0 } }
  const specs = Array.from({ length: 250 }, (_, at) => shopService(`s${at}`, 'ok', { Mode }))
  t.equal((await shop.deploy(specs)).state, 'live')
  for (const { id } of shop.cluster.store.list('service')) await shop.cluster.setImage(id, 'ok:v2')
  t.match(await shop.untilRelease(2), { state: 'live', revisionIds: { length: 250 } })
})

t.test('an election at any moment neither repeats a migration nor changes the result', async (t) => {
  for (let seed = 1; seed <= quickOrFull(1, 50); seed++) {
    const shop = await ReleasedStack.start(t, seed)
    await shop.deploy([...migrated('exit-500', 'ok:v1'), shopService('worker', 'ok:v1')])
    const worker = shopService('worker', 'broken', after('web:started'))
    await shop.submit([...migrated('exit-500:v2', 'ok:v2'), worker], ROLLS_BACK)
    for (let election = 0; election < 8; election++) {
      await shop.pass(1 + ((seed * 397 * (election + 1)) % 2_000))
      shop.cluster.elect()
    }
    await shop.untilRelease(3)
    t.same(
      [shop.summary, shop.images, shop.service('migrate').jobStatus?.iteration],
      [
        ['1 deploy live', '2 deploy failed', '3 take-back live'],
        { migrate: 'exit-500', web: 'ok:v1', worker: 'ok:v1' },
        1,
      ],
      `seed ${seed}`,
    )
  }
})

quickTest('a release is planned again if the one that it overtakes has changed a service meanwhile', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok:v1')])
  const [, second] = await shop.request(async (context) => {
    const deploy = (objectId: string, image: string) =>
      deployRelease({ ...context, objectId }, CALLER, 'shop', { Services: [{ Spec: shopService('web', image) }] })
    const first = await deploy('first', 'ok:v2')
    await new Promise((resolve) => context.clock.setTimer(1, () => resolve(undefined)))
    return [first, await deploy('second', 'ok:v1')]
  })
  t.equal((await shop.endOf(second!.release)).state, 'live')
  t.same(shop.images, { web: 'ok:v1' })
})
