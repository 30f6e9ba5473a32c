// Updates, rollbacks, drains and rebalancing never make a healthy service worse than its settings allow: docs/guides/updates.md.

import t from 'tap'
import { serves } from '../../src/api/convergence/slot-task.ts'
import { LIMITS } from '../../src/api/limits.ts'
import type { Task, TaskStatus } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { ServiceSpec, UpdateConfig } from '../../src/api/spec.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { allocateNetwork } from '../../src/manager/addresses/subnets.ts'
import { updateService } from '../../src/manager/control/services/services.ts'
import { routePorts } from '../../src/manager/http/service-routes.ts'
import type { ReconcileContext } from '../../src/manager/loop/controller.ts'
import { ServicePlan } from '../../src/manager/orchestrator/service-plan.ts'
import { TaskReaper } from '../../src/manager/orchestrator/task-reaper.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { isBackingOff, startsAtMs } from '../../src/manager/tasks/restart-backoff.ts'
import { isLive } from '../../src/manager/tasks/slots.ts'
import { VOLUME_TIES } from '../../src/manager/volumes/volume-ties.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { aNetwork } from '../support/objects.ts'
import { listed } from './support/problem-watch.ts'
import { ReleasedStack, shopService } from './support/released-stack.ts'
import { imageOf, nanos, replicatedSpec, SmallCluster, withImage } from './support/small-cluster.ts'

const OLD = 'ok:v=1'
const ORDERS = ['stop-first', 'start-first'] as const

function spec(replicas: number, config: UpdateConfig = {}, over: ServiceSpec = {}): ServiceSpec {
  const UpdateConfig = { Parallelism: 1, ...config }
  return replicatedSpec(replicas, {
    UpdateConfig,
    TaskTemplate: { ContainerSpec: { Image: OLD }, RestartPolicy: {} },
    ...over,
  })
}

async function started(wanted: ServiceSpec, nodes = 3): Promise<SmallCluster> {
  const cluster = await SmallCluster.start({ nodes })
  await cluster.create('web', wanted)
  await cluster.untilRunning('web', wanted.Mode?.Replicated?.Replicas ?? nodes)
  return cluster
}

/** All replicas run on n1, and n2 is empty. */
async function onOneNode(wanted: ServiceSpec): Promise<SmallCluster> {
  const cluster = await started(wanted, 1)
  await cluster.addNode('n2')
  return cluster
}

const serving = (cluster: SmallCluster): readonly Task[] => cluster.tasks('web').filter(serves)
const old = (cluster: SmallCluster): readonly Task[] => serving(cluster).filter((task) => imageOf(task) === OLD)
const fresh = (cluster: SmallCluster): readonly Task[] => serving(cluster).filter((task) => imageOf(task) !== OLD)
const onN1 = (cluster: SmallCluster): readonly Task[] => serving(cluster).filter(({ nodeId }) => nodeId === 'n1')

/** The fewest replicas that have served since now. */
function fewestServing(cluster: SmallCluster): () => number {
  let fewest = serving(cluster).length
  cluster.store.subscribe(() => {
    fewest = Math.min(fewest, serving(cluster).length)
  })
  return () => fewest
}

async function report(cluster: SmallCluster, { id }: Task, change: Partial<TaskStatus>): Promise<void> {
  const { isNotReady: _was, ...before } = cluster.store.get('task', id)!.status
  const status = { ...before, timestamp: formatTime(cluster.clock.wallMs() + 1), ...change }
  await cluster.write([{ kind: 'task-status', taskId: id, status }])
}

t.test('a version that dies after the monitor period is rolled back while old tasks are left', async (t) => {
  for (const Order of ORDERS) {
    for (const end of ['crash', 'exit']) {
      const cluster = await started(spec(6, { Order, FailureAction: 'rollback' }))
      const first = old(cluster).map(({ id }) => id)
      await cluster.setImage('web', `start=4000:${end}=8000`)
      await cluster.untilUpdate('web', 'rollback_completed')
      t.ok(old(cluster).filter(({ id }) => first.includes(id)).length >= 2, `${Order}, ${end}`)
      t.equal(old(cluster).length, 6)
      await cluster.stop()
    }
  }
})

t.test('one late failure holds the update until that slot serves again', async (t) => {
  for (const Order of ORDERS) {
    const cluster = await started(spec(6, { Order, Monitor: nanos(100) }))
    await cluster.setImage('web', 'start=3000')
    await cluster.until(() => fresh(cluster).length === 1, 'the first new task')
    await cluster.clock.advance(1_000)
    const [victim] = fresh(cluster)
    const before = old(cluster).length
    await cluster.kill(victim!)
    await cluster.clock.advance(7_000)
    cluster.elect()
    t.equal(old(cluster).length, before, `${Order}: no further old task has stopped`)
    t.match(cluster.service('web'), {
      updateStatus: { State: 'updating', Message: `update holds: the new task of web.${victim!.slot} is down` },
      updateProgress: { waitsFor: 'new-task' },
    })
    await cluster.untilUpdate('web', 'completed')
    t.equal(fresh(cluster).length, 6)
    await cluster.stop()
  }
})

t.test('a new task that is out of traffic holds the update, up to the progress deadline', async (t) => {
  const cluster = await started(spec(4, {}, { Labels: { [SERVICE.progressDeadline.label]: '1m' } }))
  await cluster.setImage('web', 'start=3000')
  await cluster.until(() => fresh(cluster).length === 1, 'the first new task')
  await report(cluster, fresh(cluster)[0]!, { isNotReady: true })
  await cluster.untilUpdate('web', 'paused')
  t.match(cluster.service('web').updateStatus?.Message, /^update paused after 60s as the new task of web.1 is down$/)
  t.ok(old(cluster).length >= 2)
  await cluster.stop()
})

t.test('an update that holds still replaces old tasks that are out of traffic', async (t) => {
  const cluster = await started(spec(4))
  await cluster.setImage('web', 'start=3000')
  await cluster.until(() => fresh(cluster).length === 1, 'the first new task')
  await report(cluster, fresh(cluster)[0]!, { isNotReady: true })
  await cluster.clock.advance(10_000)
  const left = old(cluster)
  t.equal(left.length, 2, 'the update holds')
  for (const task of left) await report(cluster, task, { isNotReady: true })
  await cluster.clock.advance(20_000)
  t.equal(fresh(cluster).length, 3)
  await cluster.stop()
})

t.test('a late failure fails the update if the slot gets no other task', async (t) => {
  const TaskTemplate = { ContainerSpec: { Image: OLD }, RestartPolicy: { Condition: 'none' as const } }
  const cluster = await started(spec(6, {}, { TaskTemplate }))
  await cluster.setImage('web', 'start=4000:crash=6000')
  await cluster.untilUpdate('web', 'paused')
  t.equal(cluster.service('web').updateProgress?.failedTaskIds.length, 1)
  await cluster.stop()
})

t.test('an end that the node has caused fails no update', async (t) => {
  const cluster = await started(spec(3))
  await cluster.setImage('web', 'start=1000')
  for (let ends = 0; ends < 3; ends++) {
    await cluster.until(() => fresh(cluster).length > 0, 'a new task')
    await report(cluster, fresh(cluster)[0]!, { state: 'failed', cause: { EndedByNode: true } })
  }
  await cluster.untilUpdate('web', 'completed')
  t.same(cluster.service('web').updateProgress?.failedTaskIds, [])
  t.notOk(
    cluster.events.some(({ new: task }) => task?.kind === 'task' && task.failures),
    'and lengthens no delay',
  )
  await cluster.stop()
})

t.test('what the user has asked for wins over late failures', async (t) => {
  for (const config of [{ FailureAction: 'continue' as const }, { MaxFailureRatio: 1 }, { Parallelism: 0 }]) {
    const cluster = await started(spec(6, config))
    await cluster.setImage('web', 'start=4000:crash=8000')
    await cluster.untilUpdate('web', 'completed')
    t.same(old(cluster), [], JSON.stringify(config))
    await cluster.stop()
  }
})

t.test('a program that has always exited with 0 from time to time is still updated', async (t) => {
  const cluster = await started(spec(6, {}, { TaskTemplate: withImage({ RestartPolicy: {} }, 'v=1:exit=7000') }))
  await cluster.clock.advance(13_000)
  await cluster.setImage('web', 'v=2:start=3000:exit=7000')
  await cluster.untilUpdate('web', 'completed')
  t.same(cluster.service('web').updateProgress?.failedTaskIds, [])
  await cluster.stop()
})

t.test('a scale after a paused update stops no further healthy task', async (t) => {
  const cluster = await started(spec(4))
  await cluster.setImage('web', 'broken')
  await cluster.untilUpdate('web', 'paused')
  await cluster.clock.advance(30_000)
  await cluster.scale('web', 5)
  await cluster.clock.advance(120_000)
  t.equal(old(cluster).length, 3)
  await cluster.stop()
})

t.test('the next update begins with the slot that is down', async (t) => {
  const cluster = await started(
    spec(3, {}, { TaskTemplate: withImage({ RestartPolicy: { Delay: nanos(60_000) } }, OLD) }),
  )
  await cluster.kill(old(cluster).find(({ slot }) => slot === 3)!)
  await cluster.clock.advance(1_000)
  const fewest = fewestServing(cluster)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  t.equal(fewest(), 2)
  await cluster.stop()
})

t.test('an image that does not exist costs no replica', async (t) => {
  for (const Mode of [{ Replicated: { Replicas: 1 } }, { Replicated: { Replicas: 3 } }, { Global: {} }]) {
    for (const [FailureAction, end] of [
      ['pause', 'paused'],
      ['rollback', 'rollback_completed'],
      ['continue', 'paused'],
    ] as const) {
      const cluster = await started(spec(0, { FailureAction }, { Mode }))
      const before = old(cluster).map(({ id }) => id)
      await cluster.setImage('web', 'missing')
      await cluster.untilUpdate('web', end)
      await cluster.clock.advance(60_000)
      const live = cluster.tasks('web').filter(isLive)
      t.same(live.map(({ id }) => id).sort(), before.sort(), `${JSON.stringify(Mode)} ${FailureAction}`)
      await cluster.stop()
    }
  }
})

t.test('a rejected task tries the other nodes at once', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 8 })
  for (let n = 1; n < 8; n++) cluster.rejecting.add(`n${n}`)
  await cluster.create('web', spec(1))
  await cluster.until(() => serving(cluster).length === 1, 'its start', 2_000)
  t.match(serving(cluster), [{ nodeId: 'n8', failures: undefined }])
  await cluster.stop()
})

t.test('an update succeeds if only some nodes reject the new version', async (t) => {
  for (const Order of ORDERS) {
    const cluster = await started(spec(3, { Order }))
    const fewest = fewestServing(cluster)
    for (const id of ['n1', 'n2']) cluster.rejecting.add(id)
    await cluster.setImage('web', 'ok:v=2')
    await cluster.untilUpdate('web', 'completed')
    t.same(
      fresh(cluster).map(({ nodeId }) => nodeId),
      ['n3', 'n3', 'n3'],
    )
    t.equal(fewest(), Order === 'stop-first' ? 2 : 3)
    await cluster.stop()
  }
})

t.test('the old task runs while its successor pulls, and the two never overlap', async (t) => {
  const cluster = await started(
    spec(2, { Delay: nanos(600_000) }, { Labels: { [SERVICE.progressDeadline.label]: '1m' } }),
  )
  let overlaps = 0
  cluster.store.subscribe(() => {
    const up = cluster.tasks('web').filter(({ status }) => status.state === 'starting' || status.state === 'running')
    if (new Set(up.map(({ slot }) => slot)).size < up.length) overlaps++
  })
  await cluster.setImage('web', 'stop=5000')
  await cluster.until(() => cluster.service('web').updateStatus?.State === 'completed', 'the end', 1_500_000)
  await cluster.setImage('web', 'ok:v=3')
  await cluster.until(() => cluster.service('web').updateStatus?.State === 'completed', 'the end', 1_500_000)
  t.equal(overlaps, 0, 'also after a successor has waited longer for its turn than any time limit')
  for (const id of ['n1', 'n2', 'n3']) cluster.stallOn(id)
  await cluster.setImage('web', 'ok:v=4')
  await cluster.untilUpdate('web', 'paused')
  t.equal(serving(cluster).length, 2)
  await cluster.stop()
})

t.test('a drain moves as many replicas at a time as an update replaces', async (t) => {
  for (const [Parallelism, least] of [
    [1, 3],
    [2, 2],
    [0, 0],
  ] as const) {
    const cluster = await onOneNode(spec(4, { Parallelism }, { TaskTemplate: withImage({}, 'start=5000') }))
    const fewest = fewestServing(cluster)
    await cluster.setAvailability('n1', 'drain')
    await cluster.clock.advance(2_000)
    cluster.elect()
    await cluster.until(() => onN1(cluster).length === 0 && serving(cluster).length === 4, 'all have moved')
    t.equal(fewest(), least, `parallelism ${Parallelism}`)
    await cluster.stop()
  }
})

t.test('a drain whose successors fail keeps the other replicas until its deadline', async (t) => {
  for (const [fault, left] of [
    ['failOn', 2],
    ['stallOn', 3],
  ] as const) {
    const cluster = await onOneNode(spec(3))
    cluster[fault]('n2')
    await cluster.setAvailability('n1', 'drain')
    await cluster.clock.advance(295_000)
    t.equal(onN1(cluster).length, left, fault)
    await cluster.clock.advance(10_000)
    t.same(onN1(cluster), [])
    await cluster.stop()
  }
})

t.test('the progress deadline replaces the deadline of a drain, and a start period lengthens it', async (t) => {
  const Healthcheck = { Test: ['CMD', 'true'], StartPeriod: nanos(20_000) }
  for (const [over, deadlineMs] of [
    [{ Labels: { [SERVICE.progressDeadline.label]: '30s' } }, 30_000],
    [{ TaskTemplate: { ContainerSpec: { Image: OLD, Healthcheck } } }, 320_000],
  ] as const) {
    const cluster = await onOneNode(spec(1, {}, over))
    cluster.stallOn('n2')
    await cluster.setAvailability('n1', 'drain')
    await cluster.clock.advance(deadlineMs - 5_000)
    t.equal(onN1(cluster).length, 1, `before ${deadlineMs} ms`)
    await cluster.clock.advance(10_000)
    t.equal(onN1(cluster).length, 0, `after ${deadlineMs} ms`)
    await cluster.stop()
  }
})

t.test('the deadline of a drain begins again with each replica that has moved', async (t) => {
  const Labels = { [SERVICE.progressDeadline.label]: '15s' }
  const cluster = await onOneNode(spec(4, {}, { Labels, TaskTemplate: withImage({}, 'start=10000') }))
  const fewest = fewestServing(cluster)
  await cluster.setAvailability('n1', 'drain')
  await cluster.until(() => onN1(cluster).length === 0 && serving(cluster).length === 4, 'all have moved')
  t.equal(fewest(), 3)
  await cluster.stop()
})

t.test('a drain without another node stops the tasks at once, as in Docker', async (t) => {
  const cluster = await started(spec(3), 1)
  await cluster.setAvailability('n1', 'drain')
  await cluster.clock.advance(2_000)
  t.same(serving(cluster), [])
  await cluster.setAvailability('n1', 'active')
  await cluster.untilRunning('web', 3)
  await cluster.stop()
})

t.test('a drain takes its turns although the other nodes have not yet found the new leader', async (t) => {
  const cluster = await onOneNode(spec(3, {}, { TaskTemplate: withImage({}, 'start=5000') }))
  const fewest = fewestServing(cluster)
  await cluster.changeNode('n2', ({ status }) => ({ status: { ...status, state: 'unknown' } }))
  await cluster.setAvailability('n1', 'drain')
  await cluster.clock.advance(3_000)
  // The orchestrator of this leader sees the ready node before its scheduler has placed the successors.
  const readySince = formatTime(cluster.clock.wallMs())
  await cluster.changeNode('n2', ({ status }) => ({ status: { ...status, state: 'ready' }, readySince }))
  cluster.elect()
  await cluster.until(() => onN1(cluster).length === 0 && serving(cluster).length === 3, 'all have moved')
  t.equal(fewest(), 2)
  await cluster.stop()
})

t.test('a replica that had no node before an update does not hold up the others', async (t) => {
  const TaskTemplate = { ContainerSpec: { Image: OLD }, Placement: { MaxReplicas: 1 } }
  const cluster = await started(spec(2, {}, { TaskTemplate }), 2)
  await cluster.scale('web', 3)
  await cluster.clock.advance(1_000)
  const fewest = fewestServing(cluster)
  const setStates = async (state: 'unknown' | 'ready'): Promise<void> => {
    for (const id of ['n1', 'n2']) await cluster.changeNode(id, ({ status }) => ({ status: { ...status, state } }))
  }
  // No other replica can begin just after an election, so the one without a node gets the first turn.
  await setStates('unknown')
  await cluster.setImage('web', 'ok:v=2')
  await cluster.clock.advance(100)
  await setStates('ready')
  await cluster.clock.advance(30_000)
  t.equal(fresh(cluster).length, 2)
  t.equal(fewest(), 1)
  await cluster.stop()
})

t.test('a drain that is called off leaves the tasks that have not moved alone', async (t) => {
  const cluster = await onOneNode(spec(3, {}, { TaskTemplate: withImage({}, 'start=5000') }))
  await cluster.setAvailability('n1', 'drain')
  await cluster.clock.advance(2_000)
  await cluster.setAvailability('n1', 'active')
  await cluster.clock.advance(500)
  t.equal(cluster.tasks('web').filter(isLive).length, 3)
  await cluster.untilRunning('web', 3)
  t.equal(onN1(cluster).length, 2)
  await cluster.stop()
})

t.test('an update and a drain together take no more replicas than one of them', async (t) => {
  for (const gapMs of [0, 100, 3_000, 6_000]) {
    for (const isDrainFirst of [true, false]) {
      const cluster = await started(spec(6, {}, { TaskTemplate: withImage({}, 'v=1:start=2000') }))
      const fewest = fewestServing(cluster)
      const steps = [() => cluster.setAvailability('n1', 'drain'), () => cluster.setImage('web', 'v=2:start=2000')]
      for (const step of isDrainFirst ? steps : steps.toReversed()) {
        await step()
        await cluster.clock.advance(gapMs)
      }
      await cluster.untilUpdate('web', 'completed')
      await cluster.untilRunning('web', 6, 'v=2:start=2000')
      t.same([fewest(), onN1(cluster).length], [5, 0], `${gapMs} ms, drain first: ${isDrainFirst}`)
      await cluster.stop()
    }
  }
})

t.test('a scale neither resumes a paused update nor takes away its way back', async (t) => {
  const shop = await ReleasedStack.start(t)
  const { cluster } = shop
  await cluster.create('web', { ...spec(3), Name: 'web' })
  await cluster.untilRunning('web', 3)
  await shop.update('web', (wanted) => ({ ...wanted, TaskTemplate: withImage(wanted.TaskTemplate, 'missing') }))
  await cluster.until(() => shop.service('web').updateStatus?.State === 'paused', 'the pause')
  const Mode = { Replicated: { Replicas: 4 } }
  await shop.update('web', (wanted) => ({ ...wanted, Mode }))
  const { updateStatus, previousSpec } = shop.service('web')
  t.equal(updateStatus?.State, 'paused')
  t.has(previousSpec, { Mode, TaskTemplate: { ContainerSpec: { Image: OLD } } })
  await t.resolves(cluster.untilRunning('web', 4), 'the new replica gets the version that works')
})

/** A service `web` outside a stack, and a function that updates it through the API. */
async function updatable(test: Parameters<typeof ReleasedStack.start>[0], replicas: number) {
  const shop = await ReleasedStack.start(test)
  await shop.cluster.create('web', { ...spec(replicas), Name: 'web' })
  await shop.cluster.untilRunning('web', replicas)
  const update = (image: string, FailureAction: 'pause' | 'rollback' = 'pause'): Promise<void> =>
    shop.update('web', (wanted) => ({
      ...wanted,
      UpdateConfig: { ...wanted.UpdateConfig, FailureAction },
      TaskTemplate: withImage(wanted.TaskTemplate, image),
    }))
  const until = (state: string): Promise<void> =>
    shop.cluster.until(() => shop.service('web').updateStatus?.State === state, state)
  const previous = (): string | undefined => shop.service('web').previousSpec?.TaskTemplate?.ContainerSpec?.Image
  return { shop, update, until, previous }
}

t.test('a scale to 0 during a paused update names the way back to the version that works', async (t) => {
  const { shop, update, until } = await updatable(t, 2)
  await update('missing')
  await until('paused')
  const send = (rollback: string): Promise<readonly string[]> => {
    const { id, meta, spec } = shop.service('web')
    const stopped = { ...spec, Mode: { Replicated: { Replicas: 0 } } }
    const request = {
      service: id,
      version: meta.version,
      spec: stopped,
      registryAuth: '',
      registryAuthFrom: '',
      rollback,
    }
    return shop.request((context) => updateService(context, request))
  }
  t.match(await send(''), [/swarmctl service rollback web$/])
  await shop.pass(60_000)
  t.same(await send('previous'), [])
  await shop.pass(60_000)
  t.same(serving(shop.cluster).map(imageOf), [OLD, OLD])
})

t.test('a running service with the most ports still fits into a transaction when it loses one', async (t) => {
  const { shop, until } = await updatable(t, 1)
  const port = (number: number) => ({ TargetPort: number, PublishedPort: number, PublishMode: 'host' as const })
  const Ports = Array.from({ length: LIMITS.servicePorts }, (_, at) => port(20_000 + at))
  await shop.update('web', (wanted) => ({
    ...wanted,
    TaskTemplate: withImage(wanted.TaskTemplate, 'ok'),
    EndpointSpec: { Ports },
  }))
  await until('completed')
  await shop.update('web', (wanted) => ({ ...wanted, EndpointSpec: { Ports: Ports.slice(1) } }))
  t.ok(encode(shop.service('web')).length < 2 ** 20)
})

t.test('an update that never succeeded does not become the target of a rollback', async (t) => {
  for (const [first, state] of [
    ['missing', 'paused'],
    ['missing', 'updating'],
    ['crash-1000', 'paused'],
  ] as const) {
    const { shop, update, until, previous } = await updatable(t, 1)
    await update(first)
    await until(state)
    await update('crash-100', 'rollback')
    t.equal(previous(), OLD, `${first}, ${state}`)
    await shop.pass(60_000)
    t.same(serving(shop.cluster).map(imageOf), [OLD])
  }
})

t.test('an update that completed, and the target of a rollback, become the previous spec', async (t) => {
  const { shop, update, until, previous } = await updatable(t, 3)
  await update('ok:v2')
  await until('completed')
  await update('ok:v3')
  t.equal(previous(), 'ok:v2')
  await until('completed')
  await shop.cluster.rollBack('web')
  await update('ok:v4')
  t.equal(previous(), 'ok:v2')
})

t.test('a repeated update keeps the way back, and ends the back-off of its tasks', async (t) => {
  const { shop, update, previous } = await updatable(t, 3)
  await update('crash-100')
  await shop.pass(300_000)
  await shop.cluster.until(() => shop.cluster.tasks('web').some((one) => isLive(one) && isBackingOff(one)), 'back-off')
  const waiting = shop.cluster.tasks('web').find((one) => isLive(one) && isBackingOff(one))!
  const before = startsAtMs(shop.service('web'), waiting)
  await update('crash-100')
  t.equal(previous(), OLD)
  t.ok(startsAtMs(shop.service('web'), waiting) < before)
})

t.test('a service of a stack rolls back past a release that failed', async (t) => {
  const shop = await ReleasedStack.start(t)
  await shop.deploy([shopService('web', 'ok:v1')])
  await shop.deploy([shopService('web', 'missing')])
  await shop.deploy([shopService('web', 'crash-100', { UpdateConfig: { FailureAction: 'rollback' } })])
  await shop.pass(60_000)
  t.same(shop.cluster.running(shop.service('web').id).map(imageOf), ['ok:v1', 'ok:v1'])
})

t.test('a scale down keeps the slot that serves, also while it has a successor', async (t) => {
  for (const Order of ORDERS) {
    const cluster = await started(spec(1, { Order }))
    const fewest = fewestServing(cluster)
    for (const node of ['n1', 'n2', 'n3']) cluster.stallOn(node)
    await cluster.update('web', (last) => ({
      ...last,
      Mode: { Replicated: { Replicas: 2 } },
      TaskTemplate: withImage(last.TaskTemplate, 'ok:v=2'),
    }))
    await cluster.clock.advance(1_000)
    t.equal(cluster.tasks('web').filter(isLive).length, 3)
    await cluster.scale('web', 1)
    await cluster.clock.advance(1_000)
    t.equal(fewest(), 1, Order)
    t.equal(old(cluster).filter(isLive).length, 1, Order)
    await cluster.stop()
  }
})

t.test('reboots and drains use up no attempts of the restart policy', async (t) => {
  const TaskTemplate = { ContainerSpec: { Image: OLD }, RestartPolicy: { MaxAttempts: 1 } }
  const cluster = await started(spec(1, {}, { TaskTemplate }))
  const servesAfter = async (end: (task: Task) => Promise<void>): Promise<number> => {
    await end(serving(cluster)[0]!)
    await cluster.clock.advance(30_000)
    return serving(cluster).length
  }
  const reboot = (task: Task) => report(cluster, task, { state: 'failed', cause: { EndedByNode: true } })
  const drain = ({ nodeId }: Task) => cluster.setAvailability(nodeId, 'drain')
  const crash = (task: Task) => cluster.kill(task)
  const counts = []
  for (const end of [reboot, drain, reboot, crash, drain, crash]) counts.push(await servesAfter(end))
  t.same(counts, [1, 1, 1, 1, 1, 0])
  await cluster.stop()
})

t.test('a node that returns in the first turn of a global update does not start the version that it had', async (t) => {
  const cluster = await started(spec(1, {}, { Mode: { Global: {} } }))
  const [lost] = cluster.store.tasksOfNode('n3')
  await cluster.takeDown('n3')
  await cluster.setImage('web', 'ok:start=900000')
  await cluster.clock.advance(2_500)
  await report(cluster, lost!, { state: 'failed', cause: { EndedByNode: true } })
  await cluster.bringBack('n3')
  await cluster.clock.advance(2_500)
  t.same(cluster.store.tasksOfNode('n3').filter(isLive).map(imageOf), ['ok:start=900000'])
  await cluster.stop()
})

t.test('the new task of a node that returns late in an update gets its monitor period', async (t) => {
  const cluster = await started(spec(1, { Order: 'start-first' }, { Mode: { Global: {} } }))
  await cluster.takeDown('n3')
  await cluster.clock.advance(1_000)
  await cluster.setImage('web', 'ok:start=4000')
  await cluster.until(() => fresh(cluster).length === 2, 'two new tasks')
  await cluster.clock.advance(3_000)
  await cluster.heal('n3')
  await cluster.until(() => fresh(cluster).length === 3, 'the third one')
  await cluster.clock.advance(2_000)
  await cluster.kill(fresh(cluster).find(({ nodeId }) => nodeId === 'n3')!)
  await cluster.clock.advance(1_000)
  t.equal(cluster.service('web').updateStatus?.State, 'paused')
  await cluster.stop()
})

t.test('a successor starts as soon as the node of a task that is stopping goes down', async (t) => {
  const cluster = await onOneNode(spec(1))
  cluster.stallOn('n1')
  await cluster.setAvailability('n1', 'drain')
  await cluster.clock.advance(5_000)
  t.equal(serving(cluster).length, 0)
  await cluster.takeDown('n1')
  await cluster.clock.advance(2_000)
  t.equal(serving(cluster).length, 1)
  await cluster.stop()
})

t.test('replicas that lose their node before a new task serves keep their version', async (t) => {
  const dead = await started(spec(4), 2)
  dead.stallOn('n1')
  await dead.setImage('web', 'broken')
  await dead.clock.advance(2_500)
  await dead.takeDown('n1')
  await dead.clock.advance(60_000)
  t.equal(old(dead).length, 3, 'a node goes down before the first turn')
  await dead.stop()

  const rebooted = await started(spec(4), 2)
  for (const task of old(rebooted)) await rebooted.kill(task)
  await rebooted.clock.advance(20_000)
  await rebooted.setImage('web', 'ok:start=900000')
  await rebooted.clock.advance(2_500)
  for (const task of old(rebooted)) await report(rebooted, task, { state: 'failed', cause: { EndedByNode: true } })
  await rebooted.clock.advance(5_000)
  t.equal(old(rebooted).length, 3, 'the nodes reboot in the first turn, soon after a crash')
  await rebooted.stop()
})

t.test('a replica that a reboot has ended returns without the restart delay', async (t) => {
  const TaskTemplate = { ContainerSpec: { Image: OLD }, RestartPolicy: { Delay: 60e9 } }
  const cluster = await started(spec(1, {}, { TaskTemplate }))
  await report(cluster, serving(cluster)[0]!, { state: 'failed', cause: { EndedByNode: true } })
  await cluster.clock.advance(2_000)
  t.equal(serving(cluster).length, 1, 'after a reboot')
  await cluster.kill(serving(cluster)[0]!)
  await cluster.clock.advance(50_000)
  t.equal(serving(cluster).length, 0, 'after a crash')
  await cluster.stop()
})

t.test('in a full network, the old task runs until its node has the new image', async (t) => {
  const cluster = await SmallCluster.start()
  const network = { Name: 'net', IPAMOptions: { Configs: [{ Subnet: '10.9.0.0/30' }] } }
  const allocation = allocateNetwork(cluster.store, 'net', network)
  if (allocation.kind === 'refused') throw new Error(allocation.message)
  await cluster.write([{ kind: 'create', object: aNetwork('net', { spec: network, allocated: allocation.allocated }) }])
  const TaskTemplate = { ContainerSpec: { Image: OLD }, Networks: [{ Target: 'net' }] }
  await cluster.create('web', spec(1, {}, { TaskTemplate, EndpointSpec: { Mode: 'dnsrr' } }))
  await cluster.untilRunning('web', 1)
  await cluster.setImage('web', 'ok:v=2')
  const pulled = async (error: string): Promise<void> => {
    await report(cluster, old(cluster)[0]!, { nextImage: { specVersion: cluster.service('web').specVersion, error } })
    await cluster.clock.advance(60_000)
  }
  await cluster.clock.advance(60_000)
  t.equal(old(cluster).length, 1, 'while the node pulls')
  await pulled('No such image: ok:v=2')
  t.equal(old(cluster).length, 1, 'after a failed pull')
  t.equal(cluster.service('web').updateStatus?.Message, 'update holds: No such image: ok:v=2')
  await pulled('')
  t.same([old(cluster).length, fresh(cluster).length], [0, 1])
  await cluster.stop()
})

t.test('of two successors that were created in the same moment, only one starts', async (t) => {
  const cluster = await started(spec(1))
  await cluster.stop()
  const context = { nowMs: cluster.clock.wallMs(), random: new SeededRandom(1) }
  const plan = new ServicePlan(cluster.store, cluster.service('web'), context, { volumes: VOLUME_TIES, routePorts })
  const [first] = serving(cluster)
  const origin = { kind: 'volume', predecessorId: first!.id } as const
  const successor = (followsPredecessor: boolean) =>
    plan.create({ slot: 1, nodeId: '', desiredState: 'ready', followsPredecessor, origin })
  await cluster.write([successor(true), successor(false), ...plan.stop(first!, 'shutdown')])
  cluster.elect()
  await cluster.clock.advance(10_000)
  const begun = cluster.events.flatMap(({ new: task }) =>
    task?.kind === 'task' && task.status.state === 'starting' ? task.id : [],
  )
  t.same([new Set(begun).size, serving(cluster).length], [2, 1], 'the first task and one successor')
  await cluster.stop()
})

t.test('a successor that waits gives way to an older one that may start already', async (t) => {
  const cluster = await started(spec(1, {}, { TaskTemplate: withImage({}, 'start=3000') }))
  await cluster.stop()
  const [first] = serving(cluster)
  const planned = () => {
    const context = { nowMs: cluster.clock.wallMs(), random: new SeededRandom(cluster.store.index) }
    return new ServicePlan(cluster.store, cluster.service('web'), context, { volumes: VOLUME_TIES, routePorts })
  }
  const origin = { kind: 'volume', predecessorId: first!.id } as const
  await cluster.write(planned().stop(first!, 'shutdown'))
  for (const desiredState of ['running', 'ready'] as const)
    await cluster.write([planned().create({ slot: 1, nodeId: '', desiredState, origin })])
  const ahead = cluster.tasks('web').find(({ desiredState }) => desiredState === 'running')
  cluster.elect()
  await cluster.clock.advance(1_000)
  t.same(
    cluster
      .tasks('web')
      .filter(isLive)
      .map(({ id }) => id),
    [ahead?.id],
  )
  await cluster.stop()
})

const UNTIED = { 'io.swarmctl.binds': 'anywhere' }

t.test('a drain does not wait for the end of a task whose engine cannot stop it, unless it writes', async (t) => {
  for (const Mounts of [[], [{ Type: 'bind', Source: '/srv', Target: '/data' }]] as const) {
    const cluster = await onOneNode(
      spec(1, {}, { Labels: UNTIED, TaskTemplate: { ContainerSpec: { Image: OLD, Mounts } } }),
    )
    const outage = { EngineOutage: 'containers-stay', EngineProblem: 'refused' } as const
    await cluster.changeNode('n1', ({ description }) => ({ description: { ...description, ...outage } }))
    cluster.stallOn('n1')
    await cluster.setAvailability('n1', 'drain')
    await cluster.clock.advance(2_000)
    t.equal(cluster.running('web').length, 1 - Mounts.length)
    t.match(listed(cluster), [/^warning node-fault: node n1 has a Docker Engine that does not answer/])
    await cluster.stop()
  }
})

t.test('the successor of a writer whose engine cannot stop it waits beyond the time limit for a stop', async (t) => {
  const Mounts = [{ Type: 'bind', Source: '/srv', Target: '/data' }] as const
  const cluster = await onOneNode(
    spec(1, {}, { Labels: UNTIED, TaskTemplate: { ContainerSpec: { Image: OLD, Mounts } } }),
  )
  const [writer] = serving(cluster)
  const outage = { EngineOutage: 'containers-stay', EngineProblem: 'refused' } as const
  await cluster.changeNode('n1', ({ description }) => ({ description: { ...description, ...outage } }))
  cluster.stallOn('n1')
  await cluster.setAvailability('n1', 'drain')
  await cluster.clock.advance(600_000)
  t.equal(cluster.running('web').length, 0)
  await report(cluster, writer!, { state: 'shutdown' })
  await cluster.untilRunning('web', 1)
  await cluster.stop()
})

t.test('broken tunnels to nodes that are down do not keep tasks away from the node that reports them', async (t) => {
  const cluster = await SmallCluster.start({ nodes: 4 })
  const brokenPaths = ['n3', 'n4'].map((nodeId) => ({ nodeId, encrypted: false, mtu: 0 }))
  await cluster.changeNode('n1', () => ({ dataPath: { ...QUIET_REPORT, brokenPaths } }))
  const nodesOf = async (name: string, replicas: number) => {
    await cluster.create(name, replicatedSpec(replicas))
    await cluster.untilRunning(name, replicas)
    return cluster
      .running(name)
      .map(({ nodeId }) => nodeId)
      .sort()
  }
  t.same(await nodesOf('before', 1), ['n2'])
  for (const { nodeId } of brokenPaths) await cluster.takeDown(nodeId)
  t.same(await nodesOf('single', 1), ['n1'])
  t.same(await nodesOf('web', 4), ['n1', 'n1', 'n2', 'n2'])
  await cluster.stop()
})

t.test('an update does not move a task to a node whose tunnels are broken', async (t) => {
  const cluster = await onOneNode(spec(1))
  await cluster.addNode('n3')
  await cluster.create('busy', replicatedSpec(4, { TaskTemplate: { Placement: { Constraints: ['node.id!=n3'] } } }))
  const report = { port: 4789, mtu: 1500, routes: [], encryptionKeys: [], encryptionProblem: '', problems: [] }
  for (const [id, peers] of Object.entries({ n1: ['n3'], n2: ['n3'], n3: ['n1', 'n2'] })) {
    const brokenPaths = peers.map((nodeId) => ({ nodeId, encrypted: false, mtu: 0 }))
    await cluster.changeNode(id, () => ({ dataPath: { ...report, brokenPaths } }))
  }
  await cluster.untilRunning('busy', 4)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  t.match(fresh(cluster), [{ nodeId: /^n[12]$/ }])
  await cluster.stop()
})

t.test(
  'a change to stop-first stops no task for a successor that has waited for its port and has no image',
  async (t) => {
    const Ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] as const
    const cluster = await started(spec(1, { Order: 'start-first' }, { EndpointSpec: { Ports } }), 1)
    const fewest = fewestServing(cluster)
    await cluster.setImage('web', 'missing')
    await cluster.clock.advance(5_000)
    await cluster.update('web', (last) => ({ ...last, UpdateConfig: { Parallelism: 1, Order: 'stop-first' } }))
    await cluster.clock.advance(60_000)
    t.equal(fewest(), 1)
    await cluster.stop()
  },
)

/** Pauses an update to `image`. The new version fails before an old task stops, unless it fails at its start with stop-first. */
async function pause(cluster: SmallCluster, image: string, over: ServiceSpec = {}): Promise<void> {
  await cluster.update('web', (last) => ({ ...last, TaskTemplate: { ContainerSpec: { Image: image } }, ...over }))
  await cluster.untilUpdate('web', 'paused')
  await cluster.clock.advance(10_000)
}

const createdTasks = ({ events }: SmallCluster, slot = 1): number =>
  events.filter(({ kind, new: made }) => kind === 'create' && made?.kind === 'task' && made.slot === slot).length

t.test('during a pause, a slot that the update has not reached keeps its version', async (t) => {
  const losses: Readonly<Record<string, (cluster: SmallCluster, task: Task) => Promise<unknown>>> = {
    crash: (cluster, task) => cluster.kill(task),
    'lost node': (cluster, { nodeId }) => cluster.takeDown(nodeId),
    drain: (cluster, { nodeId }) => cluster.setAvailability(nodeId, 'drain'),
    'stop by a manager': (cluster, task) => cluster.write([updateTo({ ...task, desiredState: 'shutdown' })]),
  }
  for (const Order of ORDERS) {
    for (const [image, State] of [
      ['missing', 'paused'],
      ['broken', 'paused'],
      ['missing', 'rollback_paused'],
    ] as const) {
      for (const [loss, cause] of Object.entries(losses)) {
        const cluster = await started(spec(3, { Order }, { RollbackConfig: { Parallelism: 1, Order } }))
        await pause(cluster, image)
        await cluster.changeService('web', () => ({ updateStatus: { State } }))
        const slots = () => old(cluster).map(({ slot }) => slot)
        const before = slots().sort((a, b) => a - b)
        const victim = old(cluster).find(({ slot }) => slot === before[0])!
        await cause(cluster, victim)
        // With stop-first, a drain waits until its deadline for the replica that the update has broken.
        await cluster.clock.advance(loss === 'drain' && image === 'broken' && Order === 'stop-first' ? 320_000 : 20_000)
        const what = `${Order}, ${image}, ${State}, ${loss}`
        t.same(
          slots().sort((a, b) => a - b),
          before,
          what,
        )
        t.notOk(
          old(cluster).some(({ id }) => id === victim.id),
          what,
        )
        t.ok(createdTasks(cluster, victim.slot) < 10, what)
        await cluster.stop()
      }
    }
  }
})

t.test('during a pause, a node that returns gets the version of a global service that it had', async (t) => {
  const cluster = await started(spec(0, {}, { Mode: { Global: {} } }))
  await pause(cluster, 'missing')
  for (const id of ['n1', 'n2', 'n3']) await cluster.takeDown(id)
  await cluster.clock.advance(5_000)
  for (const id of ['n1', 'n2', 'n3']) await cluster.bringBack(id)
  await cluster.clock.advance(5_000)
  t.equal(old(cluster).length, 3)
  await cluster.stop()
})

t.test('during a pause, the old task stays in a short history until it has a successor', async (t) => {
  for (const desiredState of ['running', 'shutdown'] as const) {
    const cluster = await started(spec(1))
    const settings = cluster.store.cluster()!
    await cluster.write([
      updateTo({ ...settings, spec: { ...settings.spec, Orchestration: { TaskHistoryRetentionLimit: 1 } } }),
    ])
    await pause(cluster, 'missing')
    const victim = old(cluster)[0]!
    const reaper = new TaskReaper()
    const reaped: string[] = []
    // The reaper may run before the orchestrator, so it is asked at the moment of the failure.
    cluster.store.subscribe(() => {
      if (cluster.tasks('web').some(({ hasKeptVersion }) => hasKeptVersion)) return
      const context = { nowMs: 0 } as ReconcileContext
      const changes = reaper.reconcile(cluster.store, `${victim.serviceId}/1/`, context).transactions.flat()
      reaped.push(...changes.flatMap((change) => (change.kind === 'remove' ? change.id : [])))
    })
    const status = { ...victim.status, state: 'failed' } as const
    await cluster.write([updateTo({ ...victim, desiredState }), { kind: 'task-status', taskId: victim.id, status }])
    await cluster.clock.advance(20_000)
    t.notOk(reaped.includes(victim.id), desiredState)
    t.equal(old(cluster).length, 1, desiredState)
    await cluster.stop()
  }
})

t.test('a drain that is under way when the update pauses moves the old version', async (t) => {
  for (const Order of ORDERS) {
    const cluster = await onOneNode(spec(3, { Order }))
    await cluster.setImage('web', 'missing')
    await cluster.setAvailability('n1', 'drain')
    await cluster.untilUpdate('web', 'paused')
    await cluster.clock.advance(30_000)
    t.same(
      old(cluster).map(({ nodeId }) => nodeId),
      ['n2', 'n2', 'n2'],
      Order,
    )
    await cluster.stop()
  }
})

t.test('a kept version has its labels and ports; a rollback leaves it alone, and an update replaces it', async (t) => {
  const publishing = (TargetPort: number): ServiceSpec => ({
    Labels: { port: String(TargetPort) },
    EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort, PublishedPort: 80, PublishMode: 'host' }] },
  })
  const cluster = await started(spec(1, {}, publishing(80)))
  await pause(cluster, 'missing', publishing(8080))
  await cluster.kill(old(cluster)[0]!)
  await cluster.clock.advance(10_000)
  const [kept] = old(cluster)
  t.same([kept?.serviceLabels, kept?.endpoint?.ports.map(({ TargetPort }) => TargetPort)], [{ port: '80' }, [80]])
  await cluster.rollBack('web')
  await cluster.untilUpdate('web', 'rollback_completed')
  t.same(
    serving(cluster).map(({ id }) => id),
    [kept?.id],
  )
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  t.same(serving(cluster).map(imageOf), ['ok:v=2'])
  await cluster.stop()
})

t.test('the failing successors of a drained task back off, with and without a paused update', async (t) => {
  const login = { username: 'ann', password: 'secret', serveraddress: 'registry.example' }
  const registryAuth = Buffer.from(JSON.stringify(login)).toString('base64')
  const Secrets = [{ SecretID: 'gone', SecretName: 'gone' }]
  for (const Order of ORDERS) {
    for (const state of ['no update', 'paused', 'secret is gone', 'login for another registry']) {
      const ContainerSpec = { Image: OLD, ...(state === 'secret is gone' && { Secrets }) }
      const cluster = await onOneNode(spec(1, { Order }, { TaskTemplate: { ContainerSpec, RestartPolicy: {} } }))
      if (state !== 'no update') await pause(cluster, 'missing')
      if (state === 'login for another registry') await cluster.changeService('web', () => ({ registryAuth }))
      const before = createdTasks(cluster)
      cluster.rejecting.add('n2')
      await cluster.setAvailability('n1', 'drain')
      await cluster.clock.advance(60_000)
      const what = `${Order}, ${state}`
      t.ok(createdTasks(cluster) - before < 10, what)
      t.equal(onN1(cluster).length, 1, what)
      const successors = cluster.tasks('web').filter((task) => isLive(task) && !serves(task))
      t.same(successors.map(imageOf), [state === 'no update' || state === 'paused' ? OLD : 'missing'], what)
      await cluster.stop()
    }
  }
})

t.test('during a pause, a drain backs off on a node that meets only the new constraints', async (t) => {
  for (const Order of ORDERS) {
    const cluster = await onOneNode(spec(1, { Order }))
    cluster.rejecting.add('n2')
    const Placement = { Constraints: ['node.hostname==n2'] }
    await pause(cluster, OLD, { TaskTemplate: { ...cluster.service('web').spec.TaskTemplate, Placement } })
    const before = createdTasks(cluster)
    await cluster.setAvailability('n1', 'drain')
    await cluster.clock.advance(60_000)
    t.ok(createdTasks(cluster) - before < 10, Order)
    cluster.rejecting.clear()
    await cluster.until(() => onN1(cluster).length === 0 && serving(cluster).length === 1, 'the move')
    await cluster.stop()
  }
})

t.test('no task stops for a spec that a user has changed since the decision', async (t) => {
  const cluster = await started(spec(1))
  await cluster.stop()
  const context = { nowMs: cluster.clock.wallMs(), random: new SeededRandom(1) }
  const plan = new ServicePlan(cluster.store, cluster.service('web'), context, { volumes: VOLUME_TIES, routePorts })
  plan.add(...plan.stop(serving(cluster)[0]!, 'shutdown'))
  await cluster.update('web', (now) => ({ ...now, UpdateConfig: { Order: 'start-first' } }))
  await t.rejects(cluster.write(plan.decision().transactions[0]!), { code: 'OUT_OF_SEQUENCE' })
  t.equal(serving(cluster).length, 1)
})
