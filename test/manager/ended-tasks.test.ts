// What deployments and rollbacks do with tasks that have ended, and that their restart policy does not replace.

import t from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'

const UP = { StartEnded: true }
const once = (name: string, image: string, over: ServiceSpec = {}): ServiceSpec =>
  shopService(name, image, { TaskTemplate: { RestartPolicy: { Condition: 'none' } }, ...over })
const running = (shop: ReleasedStack, name: string) => shop.cluster.running(shop.service(name).id)

async function killOne(shop: ReleasedStack, name: string): Promise<void> {
  await shop.cluster.kill(running(shop, name)[0]!)
  await shop.pass(1000)
}

t.test('up starts an ended task again, and leaves running tasks, migrations and jobs alone', async (t) => {
  for (const Mode of [{ Replicated: { Replicas: 3 } }, { Global: {} }]) {
    const shop = await ReleasedStack.start(t)
    const app = once('app', 'ok', { Mode, ...after('migrate:completed') })
    const specs = [app, once('migrate', 'exit-200'), shopJob('job', 'exit-200')]
    t.equal((await shop.deploy(specs, UP)).state, 'live')
    const ran = [shop.taskIds('migrate'), shop.taskIds('job')]
    for (let round = 0; round < 2; round++) {
      await killOne(shop, 'app')
      const others = running(shop, 'app').map(({ id }) => id)
      t.equal((await shop.deploy(specs, UP)).state, 'live')
      const now = running(shop, 'app').map(({ id }) => id)
      t.same([now.length, others.filter((id) => now.includes(id)).length], [3, 2])
    }
    t.same([shop.taskIds('migrate'), shop.taskIds('job')], ran)
    t.equal((await shop.submit(specs, UP)).outcome, 'unchanged')
  }
})

t.test('a task that up starts again gets no traffic until it listens where the others do', async (t) => {
  const shop = await ReleasedStack.start(t)
  const specs = [once('app', 'ok:listens-80', { Mode: { Replicated: { Replicas: 2 } } })]
  await shop.deploy(specs, UP)
  await killOne(shop, 'app')
  await shop.deploy(specs, UP)
  t.match(
    running(shop, 'app').filter(({ origin }) => origin?.kind === 'restart'),
    [{ awaitedPorts: [80] }],
  )
})

t.test('up starts a task that a drain or a lost node has ended, also if a label changes', async (t) => {
  for (const how of ['drain', 'loss']) {
    const shop = await ReleasedStack.start(t)
    await shop.deploy([once('app', 'ok')], UP)
    const { nodeId } = running(shop, 'app')[0]!
    await (how === 'drain' ? shop.cluster.setAvailability(nodeId, 'drain') : shop.cluster.takeDown(nodeId))
    await shop.pass(1000)
    t.equal((await shop.deploy([once('app', 'ok', { Labels: { a: 'b' } })], UP)).state, 'live')
    t.equal(running(shop, 'app').length, 2)
  }
})

t.test('an unchanged up does not repeat one-shot work', async (t) => {
  const shop = await ReleasedStack.start(t)
  const specs = [once('seed', 'exit-200')]
  t.equal((await shop.deploy(specs, UP)).state, 'live')
  t.equal((await shop.submit(specs, UP)).outcome, 'unchanged')
})

t.test('a program that has listened is a server, even if it publishes no port', async (t) => {
  const shop = await ReleasedStack.start(t)
  const specs = [once('cache', 'exit-60000:listens-6379')]
  await shop.deploy(specs, UP)
  await shop.pass(70_000)
  t.equal(running(shop, 'cache').length, 0)
  await shop.deploy(specs, UP)
  t.equal(running(shop, 'cache').length, 2)
})

t.test('only up starts a server that has exited with 0', async (t) => {
  const shop = await ReleasedStack.start(t)
  const specs = [
    once('app', 'exit-200:start-3000', {
      EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }] },
    }),
  ]
  await shop.deploy(specs)
  await shop.deploy(specs)
  t.equal(shop.taskIds('app').length, 2)
  t.equal((await shop.deploy(specs, UP)).state, 'live')
  const states = shop.cluster.tasks(shop.service('app').id).map(({ status }) => status.state)
  t.same(states, Array(4).fill('complete'), 'the release has waited for the new tasks')
})

t.test('a deployment that tries a failed service again starts its task', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([once('app', 'ok'), shopService('web', 'ok:v1')])
  await killOne(shop, 'app')
  const specs = [once('app', 'ok'), shopService('web', 'ok:v2')]
  t.equal((await shop.deploy(specs)).state, 'failed')
  t.equal((await shop.deploy(specs)).state, 'live')
  t.equal(running(shop, 'app').length, 2)
})

t.test('a rollback warns about an unchanged service whose task has ended, and succeeds', async (t) => {
  const shop = await ReleasedStack.start(t)
  for (const image of ['ok:v1', 'ok:v2']) await shop.deploy([once('app', 'ok'), shopService('web', image)])
  await killOne(shop, 'app')
  t.match(await shop.rollBack(), { state: 'live', steps: [{ service: 'app', reason: /a task has ended/ }] })
  t.equal(running(shop, 'app').length, 1)
})
