// `compose stop` and `start` on the leader's real loops.

import t, { type Test } from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { runJob } from '../../src/manager/control/services/jobs.ts'
import { startService, stopService } from '../../src/manager/control/services/stop-service.ts'
import { findProblems } from '../../src/manager/problems/find-problems.ts'
import { hasEnded } from '../../src/manager/tasks/slots.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { imageOf } from './support/small-cluster.ts'

const ONE = { Mode: { Replicated: { Replicas: 1 } } }
const NEVER: ServiceSpec = { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }
const MINUTE_MS = 60_000

async function deployed(t: Test, specs: readonly ServiceSpec[]) {
  const shop = await ReleasedStack.start(t)
  await shop.deploy(specs)
  const { cluster } = shop
  const tasks = (name: string) => cluster.tasks(shop.service(name).id)
  return {
    shop,
    cluster,
    tasks,
    images: (name: string) => cluster.running(shop.service(name).id).map(imageOf).sort(),
    problems: () =>
      atOnce(
        findProblems(cluster.store, {
          nowMs: cluster.clock.wallMs(),
          hasLeader: true,
          reachability: () => 'reachable',
        }),
      ),
    async stop(...names: readonly string[]): Promise<void> {
      for (const name of names) await shop.request((context) => stopService(context, name))
      await cluster.until(() => names.flatMap(tasks).every(hasEnded), 'the tasks have ended')
    },
    async start(...names: readonly string[]): Promise<void> {
      for (const name of names) await shop.request((context) => startService(context, name))
      await shop.pass(30_000)
    },
  }
}

t.test('a stop outlasts an election and a short history, raises no problem, and makes no release', async (t) => {
  const specs = [shopService('web', 'ok', NEVER), shopService('agent', 'ok', { ...NEVER, Mode: { Global: {} } })]
  const { shop, cluster, images, problems, stop, start } = await deployed(t, specs)
  await cluster.keepHistory(0)
  const before = [images('web'), images('agent')]
  await stop('web', 'agent')
  cluster.elect()
  await cluster.addNode('late')
  await shop.pass(10 * MINUTE_MS)
  t.strictSame([images('web'), images('agent'), problems()], [[], [], []])
  await start('web', 'agent')
  t.strictSame([images('web'), images('agent')], [before[0], [...before[1]!, 'ok']])
  t.strictSame(shop.summary, ['1 deploy live'])
})

t.test('a start keeps the order of depends_on, and repeats no completed step', async (t) => {
  const { cluster, tasks, images, stop, start } = await deployed(t, [
    shopService('db', 'ok:start-8000', ONE),
    shopService('once', 'ok:exit-500', { ...ONE, ...NEVER }),
    shopJob('job', 'ok:exit-500'),
    shopService('web', 'ok', { ...ONE, ...after('db:healthy,once:completed,job:completed') }),
  ])
  await stop('web', 'once', 'job', 'db')
  const from = cluster.events.length
  await start('db', 'job', 'once', 'web')
  const begun = cluster.events
    .slice(from)
    .flatMap(({ new: next }) => (next?.kind === 'task' && next.status.state === 'running' ? next.serviceName : []))
  t.strictSame([...new Set(begun)], ['db', 'web'])
  t.strictSame([tasks('once').length, tasks('job').length], [1, 1])
  await stop('web', 'db')
  await start('web')
  t.strictSame(images('web'), ['ok'], 'nothing waits for a service that stays stopped')
})

t.test('a start keeps the order through steps that do not run again', async (t) => {
  const { shop, cluster, tasks, images, stop, start } = await deployed(t, [
    shopService('db', 'ok:start-8000', ONE),
    shopService('migrate', 'ok:exit-500', { ...ONE, ...NEVER, ...after('db:healthy') }),
    shopJob('seed', 'ok:exit-500', after('migrate:completed')),
    shopService('web', 'ok', { ...ONE, ...after('seed:completed') }),
  ])
  await stop('web', 'seed', 'migrate', 'db')
  for (const name of ['db', 'migrate', 'seed', 'web']) await shop.request((context) => startService(context, name))
  await cluster.until(() => images('web').length > 0, 'web runs')
  t.strictSame([images('db').length, tasks('migrate').length, tasks('seed').length], [1, 1, 1])
  await stop('web', 'seed', 'migrate', 'db')
  await start('web')
  t.strictSame(images('web'), ['ok'], 'nothing waits for a service that stays stopped')
})

t.test('a start brings back the version that served, after a paused update and during one', async (t) => {
  for (const image of ['missing', 'ok:start-50000']) {
    const { shop, images, stop, start } = await deployed(t, [shopService('web', 'ok')])
    await shop.submit([shopService('web', image, { UpdateConfig: { Order: 'start-first', Parallelism: 1 } })])
    await shop.pass(20_000)
    t.strictSame(images('web'), ['ok', 'ok'])
    await stop('web')
    await shop.pass(MINUTE_MS)
    await start('web')
    await shop.pass(5 * MINUTE_MS)
    t.strictSame(images('web'), ['ok', 'ok'], image)
    t.match(shop.history.at(-1), { number: 2, state: 'failed' })
  }
})

t.test('a stop fails a release that would start the service, and ends its migration', async (t) => {
  const specs = (job: string, web: string) => [shopJob('job', job), shopService('web', web, after('job:completed'))]
  const { shop, images, stop, start } = await deployed(t, specs('ok:exit-500', 'ok'))
  await shop.submit(specs('ok:exit-20000', 'ok:2'))
  await shop.pass(5_000)
  await stop('web', 'job')
  await shop.pass(MINUTE_MS)
  t.match(shop.history.at(-1), { number: 2, state: 'failed' })
  t.equal(shop.history.at(-1)?.steps.at(-1)?.reason, 'service web was stopped during the release')
  await start('job', 'web')
  await shop.pass(MINUTE_MS)
  t.strictSame(images('web'), ['ok', 'ok'])
  t.equal(shop.history.length, 2)
})

t.test('a deployment and an update start a stopped service, and a rollback does not', async (t) => {
  const specs = (image: string) => [shopService('web', image, NEVER), shopJob('job', 'ok:exit-500')]
  const { shop, tasks, images, stop, start } = await deployed(t, specs('ok'))
  await stop('web', 'job')
  t.equal((await shop.deploy(specs('ok'))).state, 'live')
  t.strictSame([images('web'), tasks('job').length, shop.service('job').stopped], [['ok', 'ok'], 1, undefined])
  await stop('web')
  t.equal((await shop.deploy(specs('ok:2'))).state, 'live')
  t.strictSame(images('web'), ['ok:2', 'ok:2'])
  await stop('web')
  t.equal((await shop.rollBack()).state, 'live')
  t.strictSame(images('web'), [])
  await start('web')
  t.strictSame(images('web'), ['ok', 'ok'])
  await stop('web')
  await shop.update('web', (spec) => ({ ...spec, ...ONE }))
  await shop.pass(30_000)
  t.strictSame(images('web'), ['ok'])
})

t.test('a stopped schedule makes no runs, and makes up for none', async (t) => {
  const Labels = { 'io.swarmctl.schedule': '*/5 * * * *' }
  const { shop, stop, start } = await deployed(t, [shopJob('job', 'ok:exit-120000', { Labels })])
  const outcomes = () => shop.service('job').runs?.history.map(({ outcome }) => outcome)
  await shop.pass(6 * MINUTE_MS)
  await stop('job')
  await t.rejects(
    shop.request((context) => runJob(context, 'job', 'root')),
    /job is stopped/,
  )
  await shop.pass(20 * MINUTE_MS)
  await start('job')
  t.strictSame(outcomes(), ['stopped'])
  await shop.pass(6 * MINUTE_MS)
  t.strictSame(outcomes(), ['stopped', 'succeeded'])
})

t.test('a task whose node was silent during the stop ends when the node returns', async (t) => {
  const { shop, cluster, tasks, images, start } = await deployed(t, [shopService('web', 'ok', ONE)])
  const { nodeId } = tasks('web')[0]!
  await cluster.takeDown(nodeId)
  await shop.request((context) => stopService(context, 'web'))
  await shop.pass(MINUTE_MS)
  await cluster.heal(nodeId)
  await shop.pass(MINUTE_MS)
  t.ok(tasks('web').every(hasEnded))
  await start('web')
  t.strictSame(images('web'), ['ok'])
})
