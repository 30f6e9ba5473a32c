// Where managers expect a new task to listen, and how they judge a release by its routes and its answers.

import { Readable } from 'node:stream'
import t from 'tap'
import { balancedOver } from '../../src/api/networks/data-plane.ts'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { isClosed } from '../../src/api/tasks/listening.ts'
import { atOnce } from '../../src/lib/async/slices.ts'
import { silentLog } from '../../src/lib/log.ts'
import { formatTime, sleep } from '../../src/lib/time/clock.ts'
import { updateService } from '../../src/manager/control/services/services.ts'
import { whyTraffic } from '../../src/manager/control/why/why-service.ts'
import { deriveRecord } from '../../src/manager/dispatcher/data-plane-records.ts'
import { clusterStatus } from '../../src/manager/problems/find-problems.ts'
import { AnswerWatch } from '../../src/manager/releases/answer-watch.ts'
import { answerTallies, errorGate } from '../../src/manager/releases/error-gate.ts'
import { taskJson } from '../../src/manager/render/render.ts'
import { isLive, isStarting } from '../../src/manager/tasks/slots.ts'
import { aNetwork } from '../support/objects.ts'
import { problemsOf } from './support/problem-watch.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'
import { imageOf, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

type Teardown = Parameters<typeof ReleasedStack.start>[0]

const MINUTE_MS = 60_000
const ROLLS_BACK = { RollbackOnFailure: true }
const web = (image: string, over: ServiceSpec = {}) => [shopService('web', image, over)]
const routed = (port: number, more: Record<string, string> = {}): ServiceSpec => ({
  Labels: { 'io.swarmctl.http': `http://shop.test:${port}`, ...more },
})
const PUBLISHED: ServiceSpec = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8000 }] } }
const running = (shop: ReleasedStack): readonly Task[] =>
  shop.cluster.running(shop.service('web').id).toSorted((a, b) => a.slot - b.slot)
const awaited = (shop: ReleasedStack) => running(shop).map(({ awaitedPorts }) => awaitedPorts)

function opens(
  { cluster }: ReleasedStack,
  { id: taskId, status }: Task,
  listeningPorts: readonly number[],
): Promise<number> {
  const timestamp = formatTime(cluster.clock.wallMs() + 1)
  const { missedPorts: _missed, ...rest } = status
  return cluster.write([{ kind: 'task-status', taskId, status: { ...rest, listeningPorts, timestamp } }])
}

async function startShop(test: Teardown): Promise<ReleasedStack> {
  const shop = await ReleasedStack.start(test)
  const ingress = aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true }, allocated: undefined })
  await shop.cluster.write([{ kind: 'create', object: ingress }])
  return shop
}

t.test('in updates, restarts, drains and scales, a task waits for the ports of the replicas that serve', async (t) => {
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

t.test(
  'a program that listens nowhere causes no wait, and one whose ports are not reported is taken to serve the published port',
  async (t) => {
    const shop = await startShop(t)
    await shop.deploy(web('v1:listens-0'))
    await shop.deploy(web('v2', PUBLISHED))
    t.same(awaited(shop), [[], [80]])
  },
)

t.test('the only replica waits for no port, and neither do replicas that have all ended', async (t) => {
  const shop = await startShop(t)
  const { cluster } = shop
  await shop.deploy(web('v0'))
  const { id } = shop.service('web')
  await cluster.setImage(id, 'v1:listens-80:start-3000')
  await cluster.untilUpdate(id, 'completed')
  await cluster.kill(running(shop)[0]!)
  await shop.pass(1_000)
  t.same(
    cluster
      .tasks(id)
      .filter(isStarting)
      .map(({ awaitedPorts }) => awaitedPorts),
    [[80]],
  )
  await cluster.kill(running(shop)[0]!)
  await cluster.untilRunning(id, 2)
  t.same(awaited(shop)[0], [], 'the first one had begun to wait')
  await cluster.scale(id, 1)
  await cluster.setImage(id, 'v2:listens-80')
  await cluster.untilUpdate(id, 'completed')
  t.same(awaited(shop), [[]])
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

t.test('only the first slot waits for a port that has moved, and users are warned', async (t) => {
  const shop = await startShop(t)
  await shop.deploy(web('v1:listens-80'))
  const warning = 'the task does not listen on port 80, only on port 8080'
  t.match(await shop.deploy(web('v2:listens-8080')), { state: 'live', steps: [{ reason: warning }] })
  t.same(awaited(shop).map(String).sort(), ['80', '8080'])
  t.match(taskJson(running(shop).find(({ status }) => status.missedPorts)!).Status, {
    Err: warning,
    Warning: warning,
  })
  t.match(whyTraffic(shop.cluster.store, running(shop)), [warning])
})

t.test('with start-first, a version that listens nowhere costs one replica, and holds the update', async (t) => {
  const shop = await startShop(t)
  await shop.deploy(
    web('v1:listens-80', {
      ...PUBLISHED,
      UpdateConfig: { Order: 'start-first', Parallelism: 1, FailureAction: 'rollback' },
    }),
  )
  const before = running(shop).map(({ id }) => id)
  await shop.cluster.setImage(shop.service('web').id, 'v2:listens-0')
  await shop.pass(15 * MINUTE_MS)
  t.match(shop.service('web'), { updateStatus: { State: 'updating' }, updateProgress: { isOverdue: true } })
  t.equal(running(shop).filter(({ id }) => before.includes(id)).length, 1)
})

t.test('an update waits for a task that lacks its published port, says so, and fails after ten minutes', async (t) => {
  const shop = await startShop(t)
  const { cluster } = shop
  await shop.deploy(web('v1:listens-80', PUBLISHED))
  const { id } = shop.service('web')
  await cluster.setImage(id, 'v2:listens-8080')
  await shop.pass(5 * MINUTE_MS)
  cluster.elect()
  await shop.pass(4 * MINUTE_MS)
  const lack = 'does not listen on port 80, only on port 8080'
  t.match(shop.service('web').updateStatus, {
    State: 'updating',
    Message: new RegExp(`holds: the new task of .* ${lack}`),
  })
  t.match(
    problemsOf(cluster)
      .map(({ Cause }) => Cause)
      .join(),
    lack,
  )
  t.match(whyTraffic(cluster.store, cluster.tasks(id)).join(), `gets no traffic: the task ${lack}`)
  await cluster.untilUpdate(id, 'paused')
  t.match(shop.service('web').updateStatus?.Message, lack)
  t.same(running(shop).map(imageOf), ['v1:listens-80'])
  await cluster.rollBack(id)
  await cluster.untilUpdate(id, 'rollback_completed')
  t.same(problemsOf(cluster), [])
})

t.test(
  'a published port on which no task listens is critical, also after a restart, and the advice is the rollback',
  async (t) => {
    const shop = await startShop(t)
    const { cluster } = shop
    await shop.deploy(web('v1:listens-80', { ...PUBLISHED, Mode: { Replicated: { Replicas: 1 } } }))
    const { id } = shop.service('web')
    await cluster.setImage(id, 'listens-0:loopback')
    await shop.pass(2 * MINUTE_MS)
    await cluster.kill(running(shop)[0]!)
    await shop.pass(2 * MINUTE_MS)
    t.equal(shop.service('web').updateStatus?.State, 'updating')
    t.match(problemsOf(cluster), [
      {
        Severity: 'critical',
        Summary: 'web has no task that listens on its published port',
        Command: 'swarmctl service rollback web',
      },
    ])
    const facts = { nowMs: cluster.clock.wallMs(), hasLeader: true, reachability: () => 'reachable' as const }
    t.same(atOnce(clusterStatus(cluster.store, facts)).Services, { Whole: 0, Total: 1 })
  },
)

/** Two replicas, and an update that waits for a version that listens on another port. */
async function heldShop(test: Teardown, Order: 'stop-first' | 'start-first'): Promise<ReleasedStack> {
  const shop = await startShop(test)
  for (const number of [1, 2, 3]) await shop.cluster.changeNode(`n${number}`, () => ({ number }))
  await shop.deploy(web('v1:listens-80', { ...PUBLISHED, UpdateConfig: { Parallelism: 1, Order } }))
  await shop.cluster.setImage(shop.service('web').id, 'v2:listens-8080')
  await shop.pass(MINUTE_MS)
  return shop
}

/** The images of the tasks to which the published port leads. */
function reached({ cluster: { store } }: ReleasedStack): readonly string[] {
  const records = store.list('task').map(({ id }) => deriveRecord(store, { kind: 'end-point', id: `${id}/ingress` }))
  const endpoints = records.flatMap((record) => (record?.kind === 'end-point' ? record.endpoint : []))
  return [...new Set(balancedOver(endpoints, false).map(({ taskId }) => imageOf(store.get('task', taskId)!)))]
}

const listening = (shop: ReleasedStack): readonly Task[] =>
  running(shop).filter((task) => imageOf(task) === 'v1:listens-80')

t.test(
  'while an update waits for a port, the old version outlasts a crash, a drain and the end of all tasks',
  async (t) => {
    for (const order of ['stop-first', 'start-first'] as const) {
      const shop = await heldShop(t, order)
      const { cluster } = shop
      const { id } = shop.service('web')
      const { length } = listening(shop)
      const faults = {
        crash: () => cluster.kill(listening(shop).at(-1)!),
        drain: () => cluster.setAvailability(listening(shop).at(-1)!.nodeId, 'drain'),
        reboot: async () => {
          const started = cluster.tasks(id).filter(({ status }) => ['starting', 'running'].includes(status.state))
          const status = { state: 'failed', error: 'task: non-zero exit (255)', cause: { EndedByNode: true } } as const
          await cluster.write(
            started.map((task) => ({ kind: 'task-status', taskId: task.id, status: { ...task.status, ...status } })),
          )
        },
      }
      for (const [name, fault] of Object.entries(faults)) {
        await fault()
        await shop.pass(MINUTE_MS)
        t.equal(listening(shop).length, length, `${order}: ${name}`)
        t.same(reached(shop), ['v1:listens-80'])
      }
      t.equal(
        cluster.tasks(id).filter((task) => isLive(task) && isClosed(task)).length,
        1,
        'the new version is tried again',
      )
      await cluster.until(() => shop.service('web').updateStatus?.State === 'paused', 'the failure', 11 * MINUTE_MS)
      t.equal(listening(shop).length, length)
    }
  },
)

t.test('scaling down pauses an update that waits for a port, and the old task serves on', async (t) => {
  const shop = await heldShop(t, 'stop-first')
  const [old] = listening(shop)
  const { id, meta, spec } = shop.service('web')
  const scaled = { ...spec, Mode: { Replicated: { Replicas: 1 } } }
  const request = {
    service: id,
    version: meta.version,
    spec: scaled,
    rollback: '',
    registryAuth: '',
    registryAuthFrom: '',
  }
  await shop.request((context) => updateService(context, request))
  await shop.pass(MINUTE_MS)
  t.same(
    running(shop).map((task) => task.id),
    [old!.id],
  )
  t.match(shop.service('web').updateStatus, { State: 'paused', Message: /scaled down/ })
})

t.test('an update that a change interrupts is not complete before its last task runs', async (t) => {
  const shop = await startShop(t)
  const { cluster } = shop
  await shop.deploy(web('v1', { Mode: { Replicated: { Replicas: 1 } } }))
  const { id } = shop.service('web')
  await cluster.setImage(id, 'v2:start-30000')
  await shop.pass(2_000)
  await cluster.changeService(id, () => ({ specVersion: 0 }))
  await cluster.untilUpdate(id, 'completed')
  t.same(running(shop).map(imageOf), ['v2:start-30000'])
})

t.test('a port that the spec no longer publishes is not awaited', async (t) => {
  const shop = await startShop(t)
  await shop.deploy(web('v1:listens-80', PUBLISHED))
  await shop.deploy(web('v2:listens-0'))
  t.same(awaited(shop), [[], []])
})

t.test('the failure action continue waits for no published port', async (t) => {
  const cluster = await SmallCluster.start()
  const EndpointSpec = { Ports: [{ TargetPort: 80, PublishMode: 'host' as const }] }
  const UpdateConfig = { Parallelism: 1, FailureAction: 'continue' as const }
  await cluster.create('web', replicatedSpec(2, { image: 'listens-80', EndpointSpec, UpdateConfig }))
  await cluster.untilRunning('web', 2)
  await cluster.setImage('web', 'listens-0')
  await t.resolves(cluster.untilUpdate('web', 'completed'))
  await cluster.stop()
})

t.test('if only the active replica listens, an update waits only while none does', async (t) => {
  const shop = await startShop(t)
  const { cluster } = shop
  await shop.deploy(web('v1:listens-0', PUBLISHED))
  const { id } = shop.service('web')
  await opens(shop, running(shop)[1]!, [80])
  await cluster.setImage(id, 'v2:listens-0')
  await cluster.untilRunning(id, 2, 'v2:listens-0')
  await shop.pass(MINUTE_MS)
  t.match(shop.service('web').updateStatus, { State: 'updating', Message: /does not listen on port 80/ })
  await opens(shop, running(shop)[0]!, [80])
  await cluster.untilUpdate(id, 'completed')
})

t.test('the corrected port of a route ends the wait of a task that keeps running', async (t) => {
  const shop = await startShop(t)
  const { cluster } = shop
  await shop.deploy(web('v1:listens-80', routed(80)))
  await shop.submit(web('v2:listens-80', routed(81)))
  await shop.pass(MINUTE_MS)
  const { id, updateStatus } = shop.service('web')
  t.match(updateStatus?.Message, 'does not listen on port 81, only on port 80')
  await cluster.update(id, (spec) => ({ ...spec, Labels: { ...spec.Labels, ...routed(80).Labels } }))
  await cluster.untilRunning(id, 2, 'v2:listens-80')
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
  for (const image of ['listens-8080', 'listens-0:loopback']) {
    const shop = await startShop(t)
    await shop.deploy(web('listens-80', routed(80)))
    await shop.submit(web(image, routed(80)), ROLLS_BACK)
    await shop.pass(10 * MINUTE_MS)
    const failed = await shop.untilRelease(2)
    t.match(failed, { state: 'failed', steps: [{ reason: /does not listen on port 80/ }] })
    t.equal((await shop.untilRelease(3)).state, 'live')
    t.same(running(shop).map(imageOf), ['listens-80', 'listens-80'])
  }
})

t.test('a release gives the only replica minutes to open the port of its route', async (t) => {
  const shop = await startShop(t)
  const single = { ...routed(80), Mode: { Replicated: { Replicas: 1 } } }
  await shop.deploy(web('v1:listens-80', single))
  await shop.submit(web('v2:listens-9090', single), ROLLS_BACK)
  await shop.pass(5 * MINUTE_MS)
  await opens(shop, running(shop)[0]!, [80, 9090])
  t.equal((await shop.untilRelease(2)).state, 'live')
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
