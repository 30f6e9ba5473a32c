// Where managers expect a new task to listen, and how they judge a release by its routes and its answers.

import { Readable } from 'node:stream'
import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { silentLog } from '../../src/lib/log.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { whyTraffic } from '../../src/manager/control/why/why-service.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { AnswerWatch } from '../../src/manager/releases/answer-watch.ts'
import { answerTallies, errorGate } from '../../src/manager/releases/error-gate.ts'
import { taskJson } from '../../src/manager/render/render.ts'
import { aNetwork } from '../support/objects.ts'
import { problemsOf } from './support/problem-watch.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'
import { imageOf } from './support/small-cluster.ts'

type Teardown = Parameters<typeof ReleasedStack.start>[0]

const ROLLS_BACK = { RollbackOnFailure: true }
const web = (image: string, over: ServiceSpec = {}) => [shopService('web', image, over)]
const routed = (port: number, more: Record<string, string> = {}): ServiceSpec => ({
  Labels: { 'io.swarmctl.http': `http://shop.test:${port}`, ...more },
})
const running = (shop: ReleasedStack): readonly Task[] =>
  shop.cluster.running(shop.service('web').id).toSorted((a, b) => a.slot - b.slot)
const awaited = (shop: ReleasedStack) => running(shop).map(({ awaitedPorts }) => awaitedPorts)

async function startShop(test: Teardown): Promise<ReleasedStack> {
  const shop = await ReleasedStack.start(test)
  const ingress = aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true }, allocated: undefined })
  await shop.cluster.write([{ kind: 'create', object: ingress }])
  return shop
}

t.test('updates, restarts, drains and added replicas hand over the ports, also after a failed start', async (t) => {
  const shop = await startShop(t)
  const { cluster } = shop
  await shop.deploy(web('v1:listens-80'))
  const { id } = shop.service('web')
  await shop.deploy(web('v2:listens-80'))
  t.same(awaited(shop), [[80], [80]])
  await cluster.kill(running(shop)[0]!)
  await cluster.setAvailability(running(shop)[0]!.nodeId, 'drain')
  await shop.pass(30_000)
  await cluster.scale(id, 3)
  await cluster.untilRunning(id, 3)
  t.same(awaited(shop), [[80], [80], [80]])
  await shop.deploy(web('broken'))
  await shop.deploy(web('v3:listens-80'))
  t.same(awaited(shop), [[80], [80]])
})

t.test('a program that never listened causes no wait, and the ports of an older worker are unknown', async (t) => {
  const shop = await startShop(t)
  shop.cluster.namesContainers = true
  await shop.deploy(web('v1'))
  await shop.deploy(web('v2:listens-0'))
  t.same(awaited(shop), [undefined, undefined])
  await shop.deploy(web('v3:listens-0'))
  t.same(awaited(shop), [[], []])
})

t.test('a port that the spec moves is awaited at its new number', async (t) => {
  const published = (TargetPort: number): ServiceSpec => ({
    EndpointSpec: { Ports: [{ TargetPort, PublishedPort: 8000 }] },
  })
  for (const at of [published, routed]) {
    const shop = await startShop(t)
    await shop.deploy(web('v1:listens-80', at(80)))
    t.equal((await shop.deploy(web('v2:listens-8080', at(8080)))).state, 'live')
    t.same(awaited(shop), [[8080], [8080]])
  }
})

t.test(
  'only the first slot waits for a port that has moved, users are warned, and a rollback does not wait',
  async (t) => {
    const shop = await startShop(t)
    await shop.deploy(web('v1:listens-80'))
    const warning = 'not listening on port 80, but the task gets traffic after a timeout: it listens on port 8080'
    t.match(await shop.deploy(web('v2:listens-8080')), { state: 'live', steps: [{ reason: warning }] })
    t.same(awaited(shop).map(String).sort(), ['80', '8080'])
    t.match(taskJson(running(shop).find(({ status }) => status.missedPorts)!).Status, {
      Err: warning,
      Warning: warning,
    })
    t.match(whyTraffic(shop.cluster.store, running(shop)), [warning])
    await shop.rollBack()
    t.same(awaited(shop), [[80], [80]])
  },
)

t.test('a published port on which no task listens is critical, and the advice is the rollback', async (t) => {
  const shop = await startShop(t)
  const { cluster } = shop
  await shop.deploy(web('v1:listens-80', { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8000 }] } }))
  const { id } = shop.service('web')
  await cluster.setImage(id, 'v2:listens-0')
  await cluster.until(() => problemsOf(cluster).length > 0, 'the first task that does not listen', 60_000)
  t.match(problemsOf(cluster), [{ Severity: 'warning', Kind: 'service-stuck' }])
  await cluster.untilUpdate(id, 'completed')
  t.match(problemsOf(cluster), [
    {
      Severity: 'critical',
      Summary: 'web has no task that listens on its published port',
      Command: 'swarmctl service rollback web',
    },
  ])
  const facts = { nowMs: cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
  t.same(atOnce(clusterStatus(cluster.store, facts)).Services, { Whole: 0, Total: 1 })
  await cluster.rollBack(id)
  await cluster.untilUpdate(id, 'rollback_completed')
  t.same(problemsOf(cluster), [])
  await cluster.setImage(id, 'v3:listens-8080')
  await cluster.untilUpdate(id, 'completed')
  t.match(problemsOf(cluster), [{ Severity: 'critical' }], 'also if only the first task has waited for the port')
})

t.test('a change of the readiness label replaces the tasks, because workers read it from them', async (t) => {
  const shop = await startShop(t)
  await shop.deploy(web('ok'))
  const Labels = { [SERVICE.healthCheck.label]: 'readiness' }
  await shop.deploy(web('ok', { Labels }))
  t.match(running(shop), [{ serviceLabels: Labels }, { serviceLabels: Labels }])
})

t.test('a release whose route names a wrong port fails, also the second time, and is rolled back', async (t) => {
  const shop = await startShop(t)
  await shop.deploy(web('listens-80', routed(80)))
  const tasks = shop.taskIds('web')
  const reason =
    'the route http://shop.test answered before, and now cannot connect: no task listens on port 81, only on port 80'
  t.match(await shop.deploy(web('listens-80', routed(81))), { state: 'failed', steps: [{ reason }] })
  await shop.pass(120_000)
  t.match(await shop.deploy(web('listens-80', routed(81)), ROLLS_BACK), { state: 'failed', steps: [{ reason }] })
  await shop.untilRelease(4)
  t.same(shop.summary, ['1 deploy live', '2 deploy failed', '3 deploy failed', '4 take-back live'])
  t.match(shop.service('web').spec, routed(80))
  t.same(shop.taskIds('web'), tasks)
})

t.test('a release whose image has moved or closed the port of its route fails', async (t) => {
  for (const image of ['listens-8080', 'listens-0']) {
    const shop = await startShop(t)
    await shop.deploy(web('listens-80', routed(80)))
    const failed = await shop.deploy(web(image, routed(80)), ROLLS_BACK)
    t.match(failed, { state: 'failed', steps: [{ reason: /no task listens on port 80/ }] })
    t.equal((await shop.untilRelease(3)).state, 'live')
    t.same(running(shop).map(imageOf), ['listens-80', 'listens-80'])
  }
})

t.test('a route that did not answer before, or whose tasks tell no ports, fails no release', async (t) => {
  const shop = await startShop(t)
  t.equal((await shop.deploy(web('v1:listens-80', routed(81)))).state, 'live')
  t.equal((await shop.deploy(web('v2:listens-80', routed(82)))).state, 'live')
  t.equal((await shop.deploy(web('v2:listens-80', routed(80)))).state, 'live')
  t.equal((await shop.deploy(web('v3', routed(80)))).state, 'live')
})

t.test('the share of 5xx fails a release only if it has risen by more than the label allows, beyond chance', (t) => {
  const verdict = (old: readonly [number, number], fresh: readonly [number, number]) =>
    errorGate({ old: { errors: old[0], requests: old[1] }, new: { errors: fresh[0], requests: fresh[1] } }, 0.05).kind
  t.equal(verdict([0, 100], [10, 20]), 'failed')
  t.equal(verdict([0, 1_000], [50, 1_000]), 'passed')
  t.equal(verdict([500, 1_000], [520, 1_000]), 'passed', 'the old tasks fail too')
  t.equal(verdict([0, 100], [19, 19]), 'not-judged')
  t.equal(verdict([0, 19], [100, 100]), 'not-judged')
  t.equal(verdict([30, 100], [8, 20]), 'not-judged')
  t.end()
})

/** Each task gets `rate` requests a second through each proxy, and those of the image `bad` answer with 500. */
async function shopWithClients(test: Teardown, rate: number): Promise<ReleasedStack> {
  const shop = await startShop(test)
  const { store, clock } = shop.cluster
  async function* open(_node: string, _request: unknown, signal: AbortSignal): AsyncIterable<Uint8Array> {
    for (; !signal.aborted; await sleep(clock, 1_000, signal)) {
      const counts = running(shop).map((task) => [
        /\.(.*)\//.exec(task.attachments[0]!.addresses[0]!)![1],
        { requests: rate, errors: imageOf(task) === 'bad' ? rate : 0 },
      ])
      yield Buffer.from(`${JSON.stringify(Object.fromEntries(counts))}\n`)
    }
  }
  const stop = new AbortController()
  const subscribe = store.subscribe.bind(store)
  const watching = new AnswerWatch({ view: store, subscribe, open, clock, log: silentLog }).run(stop)
  test.teardown(async () => {
    stop.abort()
    await watching
  })
  return shop
}

const GATED = routed(80, { [SERVICE.max5xxIncrease.label]: '0.05' })

t.test('a release whose new tasks answer with 5xx fails and stays failed, and a good one is live', async (t) => {
  const shop = await shopWithClients(t, 10)
  await shop.deploy(web('v1', GATED))
  t.match(await shop.deploy(web('v2', GATED)), { state: 'live', steps: [{ reason: undefined }] })
  t.match(await shop.deploy(web('bad', GATED), ROLLS_BACK), { steps: [{ reason: /requests to new tasks got 5xx/ }] })
  t.equal((await shop.untilRelease(4)).state, 'live')
  await shop.deploy(web('bad', GATED))
  await shop.pass(120_000)
  t.same(shop.summary.slice(2), ['3 deploy failed', '4 take-back live', '5 deploy failed'])
})

t.test('a release without requests is live, and says that it was not judged', async (t) => {
  const shop = await shopWithClients(t, 0)
  await shop.deploy(web('v1', GATED))
  t.match(await shop.deploy(web('bad', GATED)), { state: 'live', steps: [{ reason: /not judged: too few requests/ }] })
})

t.test('a leader that steps down during a release stops counting its answers', async (t) => {
  const shop = await startShop(t)
  const { store, clock } = shop.cluster
  await shop.deploy(web('v1', GATED))
  const stop = new AbortController()
  const subscribe = store.subscribe.bind(store)
  const open = () => Readable.from([])
  const watching = new AnswerWatch({ view: store, subscribe, open, clock, log: silentLog }).run(stop)
  await shop.submit(web('v2:start-60000', GATED))
  await shop.pass(5_000)
  t.equal(answerTallies(store).size, 1)
  stop.abort()
  await clock.wait(watching, 1_000, 'the end of the watch')
  t.equal(answerTallies(store).size, 0)
})

t.test('a task that never listens is a problem, and its restart waits for the published port again', async (t) => {
  const shop = await startShop(t)
  const published = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8000 }] } }
  await shop.deploy(web('v1:listens-80', published))
  await shop.deploy(web('v2:listens-0', published))
  t.match(problemsOf(shop.cluster), [{ Kind: 'service-stuck', Cause: /^not listening on port 80/ }])
  await shop.cluster.kill(running(shop)[0]!)
  await shop.pass(90_000)
  t.same(awaited(shop), [[80], [80]])
})
