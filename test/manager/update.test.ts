// Rolling updates and rollbacks: swarm-behaviour.md, "Update, rollback, restart". All state of an update is in the store, so each
// scenario may change its leader at any moment.

import t from 'tap'
import { isBeforeTurn } from '../../src/api/convergence/slot-task.ts'
import type { ServiceSpec, UpdateConfig } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { serviceWarnings } from '../../src/manager/control/services/service-warnings.ts'
import { getsTraffic } from '../../src/manager/tasks/serving.ts'
import { isLive } from '../../src/manager/tasks/slots.ts'
import { quickOrFull } from '../support/soak.ts'
import { imageOf, nanos, replicatedSpec, SmallCluster, withImage } from './support/small-cluster.ts'

const MONITOR_MS = 1_000

function spec(replicas: number, UpdateConfig: UpdateConfig = {}, over: ServiceSpec = {}): ServiceSpec {
  const config = { Parallelism: 1, Monitor: nanos(MONITOR_MS), ...UpdateConfig }
  const RollbackConfig = { Parallelism: 1, Monitor: nanos(MONITOR_MS) }
  return replicatedSpec(replicas, { UpdateConfig: config, RollbackConfig, image: 'ok:v=1', ...over })
}

interface Watch {
  /** highest number of slots that were updated at once */
  mostUpdating: number
  leastRunning: number
  states: string[]
}

/** Records the updates of a service from here on. */
function watch(cluster: SmallCluster, id: string): Watch {
  const seen: Watch = { mostUpdating: 0, leastRunning: Number.POSITIVE_INFINITY, states: [] }
  cluster.store.subscribe(() => {
    const tasks = cluster.tasks(id)
    const made = tasks.filter((task) => task.origin?.kind === 'update' && isLive(task) && !isBeforeTurn(task))
    const underWay = made.filter((task) => !['running', 'failed', 'rejected', 'complete'].includes(task.status.state))
    seen.mostUpdating = Math.max(seen.mostUpdating, underWay.length)
    seen.leastRunning = Math.min(seen.leastRunning, cluster.running(id).length)
    const state = cluster.service(id).updateStatus?.State ?? ''
    if (seen.states.at(-1) !== state) seen.states.push(state)
  })
  return seen
}

async function started(replicas: number, config: UpdateConfig = {}, over: ServiceSpec = {}, nodes = 3, seed = 1) {
  const cluster = await SmallCluster.start({ nodes, seed })
  await cluster.create('web', spec(replicas, config, over))
  await cluster.untilRunning('web', cluster.service('web').spec.Mode?.Global ? nodes : replicas)
  return cluster
}

t.test('stop-first replaces one slot after another and ends with a monitor period', async (t) => {
  const cluster = await started(4)
  const seen = watch(cluster, 'web')
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'updating')
  t.match(cluster.service('web').updateStatus, { Message: 'update in progress', StartedAt: /^2026-/ })
  await cluster.untilRunning('web', 4, 'ok:v=2')
  const doneAt = cluster.clock.nowMs()
  await cluster.untilUpdate('web', 'completed')
  t.match(cluster.service('web').updateStatus, { Message: 'update completed', CompletedAt: /^2026-/ })
  const watched = cluster.clock.nowMs() - doneAt
  t.ok(watched >= MONITOR_MS && watched < MONITOR_MS + 50, `watched ${watched} ms more`)
  t.match(seen, { mostUpdating: 1, leastRunning: 3, states: ['', 'updating', 'completed'] })
  const updates = cluster.running('web').filter((task) => task.origin?.kind === 'update')
  t.equal(updates.length, 4)
  await cluster.stop()
})

t.test('parallelism counts slots; 0 means all of them', async (t) => {
  const two = await started(6, { Parallelism: 2 })
  const seenTwo = watch(two, 'web')
  await two.setImage('web', 'ok:v=2')
  await two.untilUpdate('web', 'completed')
  t.match(seenTwo, { mostUpdating: 2, leastRunning: 4 })
  await two.stop()
  const all = await started(6, { Parallelism: 0 })
  const seenAll = watch(all, 'web')
  await all.setImage('web', 'ok:v=2')
  await all.untilUpdate('web', 'completed')
  t.match(seenAll, { mostUpdating: 6, leastRunning: 0 })
  await all.stop()
})

t.test('start-first runs the new task before it stops the old one', async (t) => {
  const cluster = await started(3, { Order: 'start-first' })
  const seen = watch(cluster, 'web')
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  t.match(seen, { mostUpdating: 1, leastRunning: 3 })
  t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=2').length, 3)
  await cluster.stop()
})

t.test('start-first removes tasks of an older update that never ran', async (t) => {
  const cluster = await started(2, { Order: 'start-first', Parallelism: 0 })
  for (const version of [2, 3, 4]) {
    await cluster.update('web', (spec) => ({
      ...spec,
      TaskTemplate: {
        ...withImage(spec.TaskTemplate, `ok:v=${version}`),
        Placement: { Constraints: ['node.labels.place==nowhere'] },
      },
    }))
    await cluster.clock.advance(2_000)
  }
  const live = cluster.tasks('web').filter((task) => task.desiredState === 'running')
  t.same(live.map(imageOf).sort(), ['ok:v=1', 'ok:v=1', 'ok:v=4', 'ok:v=4'], 'what runs, and what is to follow it')
  await cluster.stop()
})

t.test('start-first tries a slot once, and keeps the old task if the new one has failed for good', async (t) => {
  for (const Mode of [{ Replicated: { Replicas: 2 } }, { Global: {} }]) {
    for (const policy of [{ Condition: 'none' as const }, { MaxAttempts: 1 }]) {
      const RestartPolicy = { Delay: nanos(1_000), ...policy }
      const cluster = await started(
        2,
        { Order: 'start-first', FailureAction: 'continue', Parallelism: 0 },
        { Mode, TaskTemplate: { ContainerSpec: { Image: 'ok:v=1' }, RestartPolicy } },
        2,
      )
      await cluster.setImage('web', 'broken')
      await cluster.untilUpdate('web', 'paused')
      t.match(
        cluster.service('web').updateStatus?.Message,
        /^update paused as the new tasks of 2 of 2 slots keep failing, the last one \S{25}, and the old ones run on$/,
      )
      await cluster.clock.advance(30_000)
      const made = cluster.events.filter(
        ({ kind, new: task }) => kind === 'create' && task?.kind === 'task' && imageOf(task) === 'broken',
      )
      t.equal(made.length, 'MaxAttempts' in policy ? 4 : 2, `${Object.keys(Mode)} ${JSON.stringify(policy)}`)
      t.same(cluster.running('web').map(imageOf), ['ok:v=1', 'ok:v=1'])
      await cluster.setImage('web', 'ok:v=3')
      await cluster.untilUpdate('web', 'completed')
      t.same(cluster.running('web').map(imageOf), ['ok:v=3', 'ok:v=3'])
      await cluster.stop()
    }
  }
})

t.test('an update that is repeated after its image was pushed reaches every slot before it completes', async (t) => {
  const image = 'missing:v=2'
  const RestartPolicy = { Delay: nanos(500) }
  for (const Mode of [{ Replicated: { Replicas: 2 } }, { Global: {} }]) {
    for (const Order of ['start-first', 'stop-first'] as const) {
      for (const [FailureAction, end] of [
        ['rollback', 'rollback_completed'],
        ['pause', 'paused'],
        ['continue', 'paused'],
      ] as const) {
        const name = `${Object.keys(Mode)} ${Order} ${FailureAction}`
        const TaskTemplate = { ContainerSpec: { Image: 'ok:v=1' }, RestartPolicy }
        const cluster = await started(2, { Order, FailureAction }, { Mode, TaskTemplate }, 2)
        await cluster.setImage('web', image)
        await cluster.untilUpdate('web', end)
        await cluster.clock.advance(60_000)
        cluster.push(image)
        await cluster.setImage('web', image)
        const all = () =>
          cluster.running('web').length === 2 && cluster.running('web').every((one) => imageOf(one) === image)
        const ended = () => cluster.service('web').updateStatus?.State === 'completed'
        await cluster.until(() => ended() || all(), name, 10_000)
        t.ok(all(), `${name}: every slot is on the new image`)
        await cluster.stop()
      }
    }
  }
})

t.test('a rollback to a spec that failed before tries every slot again', async (t) => {
  const RestartPolicy = { Condition: 'none' as const }
  const TaskTemplate = { ContainerSpec: { Image: 'ok:v=1' }, RestartPolicy }
  const cluster = await started(3, { Order: 'start-first', FailureAction: 'continue' }, { TaskTemplate })
  await cluster.setImage('web', 'missing:v=2')
  await cluster.untilUpdate('web', 'paused')
  cluster.push('missing:v=2')
  await cluster.update('web', (old) => ({
    ...old,
    TaskTemplate: withImage(old.TaskTemplate, 'broken'),
    UpdateConfig: { ...old.UpdateConfig, FailureAction: 'rollback' },
  }))
  await cluster.untilUpdate('web', 'rollback_completed')
  t.same(cluster.running('web').map(imageOf), ['missing:v=2', 'missing:v=2', 'missing:v=2'])
  await cluster.stop()
})

t.test('new registry credentials repeat failed pulls and leave running tasks alone', async (t) => {
  const RestartPolicy = { Condition: 'none' as const }
  const cluster = await SmallCluster.start({ nodes: 2 })
  await cluster.create(
    'web',
    spec(2, {}, { TaskTemplate: { ContainerSpec: { Image: 'missing:private' }, RestartPolicy } }),
  )
  await cluster.until(() => cluster.tasks('web').every((task) => task.status.state === 'rejected'), 'two refusals')
  await cluster.setImage('web', 'missing:private')
  await cluster.clock.advance(5_000)
  t.equal(cluster.tasks('web').length, 2, 'the restart policy lets them rest')
  const logIn = async (registryAuth: string) => {
    await cluster.changeService('web', (service) => ({
      specVersion: 0,
      previousSpec: service.spec,
      previousSpecVersion: service.specVersion,
      updateStatus: undefined,
      registryAuth,
      previousRegistryAuth: service.registryAuth,
    }))
  }
  cluster.push('missing:private')
  await logIn('one')
  await cluster.untilRunning('web', 2)
  const before = cluster.running('web').map((task) => task.id)
  await cluster.clock.advance(5_000)
  await logIn('two')
  await cluster.clock.advance(5_000)
  t.same(
    cluster.running('web').map((task) => task.id),
    before,
  )
  await cluster.stop()
})

t.test('start-first waits for a new task that runs at its second attempt, and then completes', async (t) => {
  const TaskTemplate = { ContainerSpec: { Image: 'ok:v=1' }, RestartPolicy: { Delay: nanos(5_000) } }
  const cluster = await started(2, { Order: 'start-first', MaxFailureRatio: 1 }, { TaskTemplate })
  await cluster.setImage('web', 'missing:v=2')
  await cluster.until(() => cluster.tasks('web').some((task) => task.status.state === 'rejected'), 'a failure')
  cluster.push('missing:v=2')
  await cluster.untilUpdate('web', 'completed')
  t.same(cluster.running('web').map(imageOf), ['missing:v=2', 'missing:v=2'])
  await cluster.stop()
})

t.test('start-first creates no successor of the old task if the new one exists already', async (t) => {
  const cluster = await started(1, { Order: 'start-first' }, { TaskTemplate: withImage({}, 'ok:crash=20000') })
  await cluster.clock.advance(10_000)
  await cluster.setImage('web', 'ok:v=2:start=15000')
  await cluster.untilUpdate('web', 'completed')
  t.same(
    cluster.tasks('web').filter((task) => task.origin?.kind === 'restart'),
    [],
  )
  t.equal(cluster.running('web').length, 1)
  await cluster.stop()
})

t.test('tasks of an interrupted start-first update run only once, even if the next update is paused', async (t) => {
  const cluster = await started(2, { Order: 'start-first' })
  await cluster.setImage('web', 'ok:v=2:start=3000')
  const starting = () => cluster.tasks('web').filter((task) => imageOf(task) === 'ok:v=2:start=3000')
  await cluster.until(() => starting().length === 2, 'the new task of the second slot')
  // The next update begins with the first slot, fails there and pauses.
  await cluster.setImage('web', 'broken')
  await cluster.untilUpdate('web', 'paused')
  await cluster.clock.advance(10_000)
  const inSlot = cluster.running('web').filter((task) => task.slot === 2)
  t.same(inSlot.map(imageOf), ['ok:v=1'], 'the one that has served')
  t.equal(cluster.running('web').length, 2)
  await cluster.stop()
})

t.test('start-first on a node that is paused in the meantime ends with one task there', async (t) => {
  const cluster = await started(0, { Order: 'start-first', Parallelism: 0 }, { Mode: { Global: {} } })
  await cluster.setImage('web', 'ok:v=2:start=3000')
  await cluster.clock.advance(1_000)
  await cluster.setAvailability('n1', 'pause')
  const there = () => cluster.running('web').filter((task) => task.nodeId === 'n1')
  await cluster.until(() => there().some((task) => imageOf(task) === 'ok:v=2:start=3000'), 'the new task')
  await cluster.clock.advance(1_000)
  t.equal(there().length, 1)
  await cluster.stop()
})

t.test('a restart of a global task that is due on a paused node waits until the node is active', async (t) => {
  const TaskTemplate = { ContainerSpec: { Image: 'ok:v=1' }, RestartPolicy: { Delay: nanos(5_000) } }
  const cluster = await started(0, {}, { Mode: { Global: {} }, TaskTemplate })
  const there = () => cluster.tasks('web').filter((task) => task.nodeId === 'n1' && isLive(task))
  await cluster.kill(there()[0]!)
  await cluster.clock.advance(1_000)
  await cluster.setAvailability('n1', 'pause')
  await cluster.clock.advance(30_000)
  t.same(
    there().map(({ status }) => status.state),
    ['ready'],
  )
  await cluster.setAvailability('n1', 'active')
  await cluster.untilRunning('web', 3)
  await cluster.stop()
})

t.test('a delay follows each slot and lengthens a shorter monitor period', async (t) => {
  const cluster = await started(3, { Delay: nanos(5_000) })
  const begun = cluster.clock.nowMs()
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  const took = cluster.clock.nowMs() - begun
  // Two delays between three slots, then a monitor period of the delay plus 1 s.
  t.ok(took > 16_000 && took < 18_500, `it took ${took} ms`)
  await cluster.stop()
})

t.test('an update waits for tasks that report RUNNING late because of a health check', async (t) => {
  const cluster = await started(3)
  const seen = watch(cluster, 'web')
  await cluster.setImage('web', 'ok:start=20000')
  await cluster.untilUpdate('web', 'completed')
  t.match(seen, { mostUpdating: 1, leastRunning: 2 })
  t.ok(cluster.clock.nowMs() > 60_000)
  await cluster.stop()
})

t.test('a failing update pauses and names the task', async (t) => {
  const cluster = await started(4)
  await cluster.setImage('web', 'broken')
  await cluster.untilUpdate('web', 'paused')
  const failed = cluster.tasks('web').find((task) => task.status.state === 'failed')!
  t.equal(
    cluster.service('web').updateStatus?.Message,
    `update paused due to failure or early termination of task ${failed.id}`,
  )
  await cluster.clock.advance(10_000)
  t.equal(cluster.running('web').length, 3, 'the other slots stay as they were')
  t.equal(cluster.service('web').updateStatus?.State, 'paused')
  await cluster.setImage('web', 'ok:v=3')
  await cluster.untilUpdate('web', 'completed')
  t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=3').length, 4)
  await cluster.stop()
})

t.test('a single failure within the monitor period pauses the update', async (t) => {
  const cluster = await started(3)
  await cluster.setImage('web', 'crash=900')
  await cluster.untilUpdate('web', 'paused')
  t.equal(cluster.tasks('web').filter((task) => task.status.state === 'failed').length, 1)
  await cluster.stop()
})

t.test('an update tolerates failures up to the ratio', async (t) => {
  const cluster = await started(10, { MaxFailureRatio: 0.2, Parallelism: 1 })
  const states = watch(cluster, 'web').states
  await cluster.setImage('web', 'broken')
  await cluster.untilUpdate('web', 'paused')
  t.equal(cluster.service('web').updateProgress?.failedTaskIds.length, 3, 'two of ten are allowed')
  t.same(states, ['', 'updating', 'paused'])
  await cluster.stop()
})

t.test('with the failure action continue, failures do not matter', async (t) => {
  const cluster = await started(3, { FailureAction: 'continue' })
  await cluster.setImage('web', 'broken')
  await cluster.untilUpdate('web', 'completed')
  t.equal(cluster.running('web').length, 0)
  await cluster.stop()
})

t.test('a failing update rolls back and ends when all tasks run', async (t) => {
  const cluster = await started(5, { FailureAction: 'rollback' })
  const seen = watch(cluster, 'web')
  await cluster.setImage('web', 'crash=300')
  await cluster.untilUpdate('web', 'rollback_started')
  t.match(
    cluster.service('web').updateStatus?.Message,
    /^update rolled back due to failure or early termination of task \S{25}$/,
  )
  t.equal(cluster.service('web').previousSpec, undefined)
  const failedAt = cluster.clock.nowMs()
  await cluster.untilUpdate('web', 'rollback_completed')
  const took = cluster.clock.nowMs() - failedAt
  t.ok(took < MONITOR_MS + 2_000, `what failed is replaced at once, not after a restart's delay of 5 s: ${took} ms`)
  t.match(cluster.service('web').updateStatus, { Message: 'rollback completed', CompletedAt: /^2026-/ })
  t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=1').length, 5)
  t.same(seen.states, ['', 'updating', 'rollback_started', 'rollback_completed'])
  t.equal(seen.leastRunning, 3, 'the slot that failed, and the next one that was under way')
  await cluster.stop()
})

t.test('a rollback that fails pauses and is not rolled back itself', async (t) => {
  const cluster = await SmallCluster.start()
  await cluster.create(
    'web',
    spec(3, { FailureAction: 'rollback' }, { TaskTemplate: { ContainerSpec: { Image: 'broken' } } }),
  )
  await cluster.clock.advance(2_000)
  await cluster.setImage('web', 'crash=200')
  await cluster.untilUpdate('web', 'rollback_started')
  await cluster.untilUpdate('web', 'rollback_paused')
  t.match(
    cluster.service('web').updateStatus?.Message,
    /^update paused due to failure or early termination of task \S{25}$/,
  )
  await cluster.stop()
})

t.test('a rollback to a spec that does not run is not reported as completed', async (t) => {
  const cluster = await SmallCluster.start()
  const RollbackConfig = { Parallelism: 0, Monitor: nanos(100), FailureAction: 'continue' as const }
  const broken = { TaskTemplate: { ContainerSpec: { Image: 'broken' } }, RollbackConfig }
  await cluster.create('web', spec(2, { FailureAction: 'rollback' }, broken))
  await cluster.clock.advance(2_000)
  await cluster.setImage('web', 'crash=200')
  await cluster.untilUpdate('web', 'rollback_started')
  await cluster.untilUpdate('web', 'rollback_paused')
  t.match(
    cluster.service('web').updateStatus?.Message,
    /^rollback paused as the new tasks of 2 of 2 slots keep failing, the last one \S{25}$/,
  )
  await cluster.stop()
})

t.test('a rollback counts every failed task, including immediate successors of failed ones', async (t) => {
  const cluster = await SmallCluster.start()
  const broken = { TaskTemplate: { ContainerSpec: { Image: 'broken' }, RestartPolicy: { Delay: nanos(5_000) } } }
  await cluster.create('web', spec(3, { FailureAction: 'rollback', Parallelism: 0 }, broken))
  await cluster.clock.advance(2_000)
  await cluster.setImage('web', 'missing')
  await cluster.untilUpdate('web', 'rollback_started')
  await cluster.untilUpdate('web', 'rollback_paused')
  const failed = cluster.service('web').updateProgress?.failedTaskIds ?? []
  t.ok(failed.length > 0)
  t.ok(
    cluster
      .tasks('web')
      .filter((task) => failed.includes(task.id))
      .every((task) => imageOf(task) === 'broken'),
  )
  await cluster.stop()
})

t.test('a rollback replaces only tasks that the update has replaced', async (t) => {
  const cluster = await SmallCluster.start()
  const once = {
    TaskTemplate: { ContainerSpec: { Image: 'exit=1500' }, RestartPolicy: { Condition: 'none' as const } },
  }
  await cluster.create('once', spec(4, { FailureAction: 'rollback' }, once))
  await cluster.until(
    () => cluster.tasks('once').filter((task) => task.status.state === 'complete').length === 4,
    'the end of all',
  )
  await cluster.setImage('once', 'broken')
  await cluster.untilUpdate('once', 'rollback_completed')
  await cluster.clock.advance(10_000)
  const made = (image: string) =>
    cluster.events.filter(
      ({ kind, new: task }) => kind === 'create' && task?.kind === 'task' && imageOf(task) === image,
    )
  t.equal(made('broken').length, 1)
  t.equal(made('exit=1500').length, 5, 'four at first, and the one that the update had replaced')
  await cluster.stop()
})

t.test('without a previous spec, a failing update pauses', async () => {
  const cluster = await started(2, { FailureAction: 'rollback' })
  await cluster.setImage('web', 'broken')
  await cluster.changeService('web', () => ({ previousSpec: undefined }))
  await cluster.untilUpdate('web', 'paused')
  await cluster.stop()
})

t.test('a manual rollback uses the rollback config', async (t) => {
  const cluster = await started(4)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  await cluster.changeService('web', (service) => ({
    spec: { ...service.previousSpec!, RollbackConfig: { Parallelism: 2, Monitor: nanos(100) } },
    specVersion: service.previousSpecVersion!,
    previousSpec: service.spec,
    previousSpecVersion: service.specVersion,
    updateStatus: { State: 'rollback_started', Message: 'manually requested rollback', StartedAt: '' },
  }))
  const seen = watch(cluster, 'web')
  await cluster.untilUpdate('web', 'rollback_completed')
  t.match(seen, { mostUpdating: 2, leastRunning: 2 })
  t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=1').length, 4)
  await cluster.stop()
})

t.test('a new spec during an update takes over, and tasks that already match it stay', async (t) => {
  const cluster = await started(6)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilRunning('web', 3, 'ok:v=2')
  await cluster.setImage('web', 'ok:v=3')
  await cluster.untilUpdate('web', 'completed')
  t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=3').length, 6)
  await cluster.scale('web', 8)
  await cluster.untilRunning('web', 8, 'ok:v=3')
  await cluster.clock.advance(2_000)
  t.equal(cluster.service('web').updateStatus, undefined, 'scaling alone is no update')
  await cluster.stop()
})

t.test('scaling during an update does both', async (t) => {
  const cluster = await started(6)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilRunning('web', 2, 'ok:v=2')
  await cluster.scale('web', 4)
  await cluster.until(() => cluster.service('web').updateStatus?.State === 'completed', 'the end')
  t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=2').length, 4)
  await cluster.clock.advance(1_000)
  t.equal(cluster.running('web').length, 4)
  await cluster.stop()
})

t.test('only relevant changes replace tasks', async (t) => {
  const cluster = await started(2)
  const before = cluster.running('web').map((task) => task.id)
  await cluster.update('web', (old) => ({ ...old, Labels: { team: 'a' } }))
  await cluster.clock.advance(2_000)
  // A constraint that the tasks' nodes meet, and fields that clients write as empty.
  await cluster.update('web', (old) => ({
    ...old,
    TaskTemplate: {
      ...old.TaskTemplate,
      Placement: { Constraints: ['node.platform.os==linux'] },
      ForceUpdate: 0,
      Networks: [],
    },
  }))
  await cluster.clock.advance(2_000)
  t.same(
    cluster.running('web').map((task) => task.id),
    before,
  )
  t.equal(cluster.service('web').updateStatus, undefined)
  await cluster.update('web', (old) => ({ ...old, TaskTemplate: { ...old.TaskTemplate, ForceUpdate: 1 } }))
  await cluster.untilUpdate('web', 'completed')
  t.notSame(
    cluster.running('web').map((task) => task.id),
    before,
    '--force restarts all',
  )
  const forced = cluster.running('web').map((task) => task.id)
  await cluster.update('web', (old) => ({ ...old, EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } }))
  await cluster.untilUpdate('web', 'completed')
  t.notSame(
    cluster.running('web').map((task) => task.id),
    forced,
    'ports do',
  )
  t.equal(cluster.running('web')[0]?.endpoint?.ports[0]?.PublishedPort, 8080)
  await cluster.stop()
})

t.test('a constraint that the nodes meet hides no other change of the same update', async (t) => {
  const Placement = { Constraints: ['node.platform.os==linux'] }
  const changes: readonly ServiceSpec[] = [
    { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } },
    { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }] } },
    { EndpointSpec: { Mode: 'dnsrr' } },
    { Labels: { 'io.swarmctl.health-check': 'readiness' } },
    { TaskTemplate: { ForceUpdate: 1 } },
  ]
  for (const change of changes) {
    const cluster = await started(1)
    const before = cluster.running('web')[0]!
    await cluster.update('web', (old) => ({
      ...old,
      ...change,
      TaskTemplate: { ...old.TaskTemplate, ...change.TaskTemplate, Placement },
    }))
    await cluster.clock.advance(20_000)
    t.not(cluster.running('web')[0]!.id, before.id, JSON.stringify(change))
    await cluster.stop()
  }
})

t.test('a constraint that a node does not meet any more moves only the tasks of that node', async (t) => {
  const cluster = await started(2, {}, {}, 2)
  const stays = cluster.running('web').find((task) => task.nodeId === 'n1')!
  await cluster.update('web', (old) => ({
    ...old,
    TaskTemplate: { ...old.TaskTemplate, Placement: { Constraints: ['node.id==n1'] } },
  }))
  await cluster.untilUpdate('web', 'completed')
  t.same(
    cluster.running('web').map((task) => task.nodeId),
    ['n1', 'n1'],
  )
  t.ok(cluster.running('web').some((task) => task.id === stays.id))
  await cluster.stop()
})

t.test('a global service is updated node by node; a paused node is updated later without a new status', async (t) => {
  const cluster = await started(0, {}, { Mode: { Global: {} } })
  await cluster.setAvailability('n3', 'pause')
  const seen = watch(cluster, 'web')
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilUpdate('web', 'completed')
  t.match(seen, { mostUpdating: 1, leastRunning: 2 })
  t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=1').length, 1)
  await cluster.setAvailability('n3', 'active')
  await cluster.untilRunning('web', 3, 'ok:v=2')
  t.equal(cluster.service('web').updateStatus?.State, 'completed')
  await cluster.stop()
})

t.test('a slot whose task is not restarted by policy is updated too', async () => {
  const cluster = await SmallCluster.start()
  const RestartPolicy = { Condition: 'none' as const }
  await cluster.create('once', spec(2, {}, { TaskTemplate: { ContainerSpec: { Image: 'exit=100' }, RestartPolicy } }))
  await cluster.until(() => cluster.tasks('once').every((task) => task.status.state === 'complete'), 'the end of both')
  await cluster.update('once', (old) => ({ ...old, TaskTemplate: withImage(old.TaskTemplate, 'ok') }))
  await cluster.untilRunning('once', 2, 'ok')
  await cluster.stop()
})

t.test('losing a node during an update does not count as a failure', async (t) => {
  const cluster = await started(6, { FailureAction: 'rollback' })
  await cluster.setImage('web', 'ok:v=2:start=3000')
  await cluster.untilRunning('web', 2, 'ok:v=2:start=3000')
  await cluster.until(() => cluster.tasks('web').some((task) => task.status.state === 'starting'), 'a start')
  const starting = cluster.tasks('web').find((task) => task.status.state === 'starting')!
  await cluster.takeDown(starting.nodeId)
  await cluster.untilUpdate('web', 'completed')
  t.equal(cluster.running('web').filter((task) => imageOf(task) !== 'ok:v=1').length >= 6, true)
  await cluster.stop()
})

t.test(
  'an update survives elections: every slot once, within the parallelism, with its count of failures',
  async (t) => {
    for (let seed = 1; seed <= quickOrFull(1, 15); seed++) {
      const cluster = await started(8, { Parallelism: 2 }, {}, 3, seed)
      const seen = watch(cluster, 'web')
      await cluster.setImage('web', 'ok:v=2')
      for (let n = 0; n < 5; n++) {
        await cluster.clock.advance(150 + seed * 13)
        cluster.elect()
      }
      await cluster.untilUpdate('web', 'completed')
      const made = cluster.events.filter(
        ({ kind, new: task }) => kind === 'create' && task?.kind === 'task' && task.origin?.kind === 'update',
      )
      t.equal(made.length, 8, `seed ${seed}: one new task a slot`)
      t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=2').length, 8, `seed ${seed}`)
      t.ok(seen.leastRunning >= 6 && seen.mostUpdating <= 2, `seed ${seed}: two at a time`)
      t.same(seen.states, ['', 'updating', 'completed'], `seed ${seed}`)
      await cluster.stop()
    }
  },
)

t.test('an update waits for the successor of a task that lost its node before it ran', async (t) => {
  const cluster = await started(2, {}, {}, 3)
  await cluster.setImage('web', 'ok:start=3000')
  await cluster.until(() => cluster.tasks('web').some((task) => task.status.state === 'starting'), 'a start')
  const starting = cluster.tasks('web').find((task) => task.status.state === 'starting')!
  t.equal(cluster.running('web').filter((task) => task.nodeId === starting.nodeId).length, 0)
  await cluster.takeDown(starting.nodeId)
  const seen = watch(cluster, 'web')
  await cluster.untilUpdate('web', 'completed')
  t.equal(seen.leastRunning, 1)
  await cluster.stop()
})

t.test(
  'with stop-first the successor starts when its predecessor has stopped, however long the grace period is',
  async (t) => {
    for (const [stopMs, graceMs, waitsMs] of [
      [3_000, 10_000, 3_000],
      [200_000, 300_000, 200_000],
      // The engine should have killed the task long ago: a minute after the drain time and the grace period, the successor starts anyway.
      [900_000, 120_000, 182_000],
    ] as const) {
      const ContainerSpec = { Image: `stop=${stopMs}`, StopGracePeriod: nanos(graceMs) }
      const cluster = await started(1, {}, { TaskTemplate: { ContainerSpec } })
      await cluster.setImage('web', 'ok:v=2')
      await cluster.untilUpdate('web', 'updating')
      const from = cluster.clock.nowMs()
      const successor = () => cluster.tasks('web').find((task) => task.origin?.kind === 'update')
      await cluster.until(() => successor()?.status.state === 'ready', 'its preparation')
      t.ok(cluster.clock.nowMs() - from < 500, 'it prepares itself meanwhile')
      cluster.elect()
      await cluster.until(() => successor()?.status.state === 'starting', 'its start', 300_000)
      const waited = cluster.clock.nowMs() - from
      t.ok(waited >= waitsMs && waited < waitsMs + 200, `it waited ${waited} ms`)
      await cluster.stop()
    }
  },
)

t.test('start-first keeps every replica in spite of elections', async (t) => {
  for (let seed = 1; seed <= quickOrFull(1, 10); seed++) {
    const cluster = await started(4, { Order: 'start-first' }, {}, 3, seed)
    const seen = watch(cluster, 'web')
    await cluster.setImage('web', 'ok:v=2')
    for (let n = 0; n < 6; n++) {
      await cluster.clock.advance(70 + seed * 17)
      cluster.elect()
    }
    await cluster.untilUpdate('web', 'completed')
    t.equal(seen.leastRunning, 4, `seed ${seed}`)
    t.equal(cluster.running('web').length, 4, `seed ${seed}`)
    await cluster.stop()
  }
})

t.test('a failing update rolls back in spite of elections, which do not shorten the last monitor period', async (t) => {
  for (let seed = 1; seed <= quickOrFull(1, 10); seed++) {
    const cluster = await started(4, { FailureAction: 'rollback', MaxFailureRatio: 0.3 }, {}, 3, seed)
    await cluster.setImage('web', 'crash=300')
    for (let n = 0; n < 6; n++) {
      await cluster.clock.advance(100 + seed * 23)
      cluster.elect()
    }
    await cluster.untilUpdate('web', 'rollback_completed')
    t.equal(cluster.running('web').filter((task) => imageOf(task) === 'ok:v=1').length, 4, `seed ${seed}`)
    await cluster.stop()
  }
  const cluster = await started(2)
  await cluster.setImage('web', 'ok:v=2')
  await cluster.untilRunning('web', 2, 'ok:v=2')
  const doneAt = cluster.clock.nowMs()
  await cluster.clock.advance(500)
  cluster.elect()
  await cluster.untilUpdate('web', 'completed')
  const watched = cluster.clock.nowMs() - doneAt
  t.ok(watched >= MONITOR_MS && watched < MONITOR_MS + 50, `watched ${watched} ms`)
  await cluster.stop()
})

const DEADLINE = { 'io.swarmctl.update.progress-deadline': '10s' }

const EARLY = { Labels: { 'io.swarmctl.first-start': '10m' } }

t.test('a version that crashes after its early health check takes no more than one replica', async (t) => {
  for (const [Order, spared] of [
    ['stop-first', 2],
    ['start-first', 3],
  ] as const) {
    const cluster = await started(3, { Order, FailureAction: 'rollback' }, EARLY)
    const before = cluster.running('web').map(({ id }) => id)
    await cluster.setImage('web', 'ok:v=2:early=30000:crash=15000')
    await cluster.clock.advance(60_000)
    t.equal(cluster.service('web').updateStatus?.State, 'rollback_completed', Order)
    t.equal(cluster.running('web').filter(({ id }) => before.includes(id)).length, spared, Order)
    await cluster.stop()
  }
})

t.test("an update waits for the engine's health check, and its progress deadline grows by that wait", async (t) => {
  const cluster = await started(1, {}, { Labels: { ...EARLY.Labels, ...DEADLINE } })
  await cluster.setImage('web', 'ok:v=2:early=30000')
  await cluster.clock.advance(30_000)
  t.equal(cluster.service('web').updateStatus?.State, 'updating')
  await cluster.clock.advance(10_000)
  t.same([cluster.service('web').updateStatus?.State, cluster.running('web').length], ['completed', 1])
  await cluster.stop()
})

t.test('an early health check brings traffic only if no other replica serves', async (t) => {
  const early = 'ok:v=2:early=30000'
  for (const [replicas, Order, reached] of [
    [1, 'stop-first', early],
    [2, 'stop-first', 'ok:v=1'],
    [1, 'start-first', 'ok:v=1'],
  ] as const) {
    const cluster = await started(replicas, { Order }, EARLY)
    await cluster.setImage('web', early)
    await cluster.clock.advance(5_000)
    t.same(cluster.tasks('web').filter(getsTraffic).map(imageOf), [reached], `${replicas}, ${Order}`)
    await cluster.stop()
  }
})

t.test('a drain takes replicas with early traffic one at a time', async (t) => {
  const cluster = await started(2, { Parallelism: 2 }, EARLY)
  await cluster.setImage('web', 'ok:v=2:early=30000')
  await cluster.clock.advance(3_000)
  await cluster.update('web', (spec) => ({ ...spec, UpdateConfig: { ...spec.UpdateConfig, Parallelism: 1 } }))
  const reached = cluster
    .tasks('web')
    .filter(getsTraffic)
    .map(({ nodeId }) => nodeId)
  for (const id of reached) await cluster.setAvailability(id, 'drain')
  const left = () => cluster.tasks('web').filter((task) => getsTraffic(task) && reached.includes(task.nodeId)).length
  await cluster.clock.advance(40_000)
  t.equal(left(), 1)
  await cluster.clock.advance(30_000)
  t.equal(left(), 0)
  await cluster.stop()
})

t.test('a new task that does not run by the progress deadline fails the update, with its failure action', async (t) => {
  const stuck = 'ok:v=2:start=3600000'
  const pausing = await started(3, { MaxFailureRatio: 1 }, { Labels: DEADLINE })
  await pausing.setImage('web', stuck)
  await pausing.untilUpdate('web', 'updating')
  const begunMs = pausing.clock.nowMs()
  await pausing.clock.advance(9_000)
  t.equal(pausing.service('web').updateStatus?.State, 'updating', 'it has time')
  pausing.elect()
  await pausing.untilUpdate('web', 'paused')
  const tookMs = pausing.clock.nowMs() - begunMs
  t.ok(tookMs >= 9_900 && tookMs < 10_500, `paused after ${tookMs} ms`)
  const late = pausing.tasks('web').find((task) => imageOf(task) === stuck)!
  const { updateStatus, updateProgress } = pausing.service('web')
  t.equal(updateStatus?.Message, `update paused as task ${late.id} did not run within 10s`)
  t.same(updateProgress?.failedTaskIds, [late.id])
  await pausing.setImage('web', 'ok:v=3')
  await pausing.untilUpdate('web', 'completed')
  t.equal(pausing.running('web').length, 3, 'the next update goes on, in the stuck slot too')
  await pausing.stop()

  const back = await started(3, { FailureAction: 'rollback', Order: 'start-first' }, { Labels: DEADLINE })
  const seen = watch(back, 'web')
  await back.setImage('web', stuck)
  await back.untilUpdate('web', 'rollback_completed')
  t.match(seen, { leastRunning: 3, states: ['', 'updating', 'rollback_started', 'rollback_completed'] })
  t.match(back.running('web').map(imageOf), ['ok:v=1', 'ok:v=1', 'ok:v=1'])
  await back.stop()

  const on = await started(2, { FailureAction: 'continue' }, { Labels: DEADLINE })
  await on.setImage('web', stuck)
  await on.untilUpdate('web', 'completed')
  t.equal(on.tasks('web').filter((task) => imageOf(task) === stuck).length, 2, 'every slot was tried')
  await on.stop()
})

t.test('with continue, each slot gets until the progress deadline, and then the update pauses', async (t) => {
  for (const Order of ['stop-first', 'start-first'] as const) {
    const cluster = await started(2, { Order, FailureAction: 'continue' }, { Labels: DEADLINE })
    const seen = watch(cluster, 'web')
    for (const id of ['n1', 'n2', 'n3']) cluster.stallOn(id)
    await cluster.setImage('web', 'ok:v=2')
    await cluster.clock.advance(19_000)
    t.equal(cluster.service('web').updateStatus?.State, 'updating', Order)
    await cluster.clock.advance(4_000)
    t.match(cluster.service('web').updateStatus, {
      State: 'paused',
      Message: 'update paused as the new tasks of 2 of 2 slots keep failing, and the old ones run on',
    })
    t.equal(seen.leastRunning, 2)
    await cluster.stop()
  }
})

t.test('a new task that would run after its update has paused does not replace the old one', async (t) => {
  const cluster = await started(1, { Order: 'start-first' }, { Labels: DEADLINE })
  await cluster.setImage('web', 'ok:v=2:start=15000')
  await cluster.untilUpdate('web', 'paused')
  await cluster.clock.advance(10_000)
  t.same(cluster.running('web').map(imageOf), ['ok:v=1'])
  await cluster.stop()
})

t.test('a paused update lets a new task start beside an old one that is out of traffic', async (t) => {
  const cluster = await started(1, { Order: 'start-first' }, { Labels: DEADLINE })
  const { id, status } = cluster.running('web')[0]!
  await cluster.setImage('web', 'ok:v=2:start=15000')
  await cluster.clock.advance(1_000)
  const timestamp = formatTime(cluster.clock.wallMs())
  await cluster.write([{ kind: 'task-status', taskId: id, status: { ...status, timestamp, isNotReady: true } }])
  await cluster.untilUpdate('web', 'paused')
  await cluster.clock.advance(10_000)
  t.same(cluster.running('web').map(imageOf), ['ok:v=2:start=15000'])
  await cluster.stop()
})

t.test('a monitor period that ends before a health check can fail causes a warning', (t) => {
  const Healthcheck = { Test: ['CMD', 'true'], Interval: nanos(2_000), Retries: 3, StartPeriod: nanos(4_000) }
  const warned = (config: UpdateConfig | undefined, check: object | undefined = Healthcheck) => {
    const ContainerSpec = { Image: 'ok', ...(check && { Healthcheck: check }) }
    return serviceWarnings({ TaskTemplate: { ContainerSpec }, ...(config && { UpdateConfig: config }) })
  }
  t.same(warned({ Monitor: nanos(9_000) }), [
    'the update monitor (9s) is shorter than the time that the health check needs to find a task unhealthy (10s: start period + ' +
      'interval × retries): one that turns unhealthy after the monitor may come too late to stop the update; --update-monitor 10s would see it',
  ])
  t.match(warned({ Parallelism: 1 }), [/update monitor \(5s\)/], "Docker's default")
  t.match(warned({}, { Interval: nanos(10_000) }), [/30s: start period/], "of the image's check")
  t.same(warned({ Monitor: nanos(10_000) }), [])
  t.same(warned({ FailureAction: 'continue' }), [], 'failures are not watched')
  t.same(warned(undefined), [])
  t.same(warned({}, { Test: ['NONE'] }), [])
  t.same(warned({}, {}), [])
  const spec = { TaskTemplate: { ContainerSpec: { Healthcheck } }, RollbackConfig: {} }
  t.same(serviceWarnings(spec).length, 1)
  const ofStack = { ...spec, Name: 'shop_web', Labels: { 'com.docker.stack.namespace': 'shop' } }
  t.match(serviceWarnings(ofStack), [/shop_web, deploy\.rollback_config\.monitor: 10s would/], 'a stack has no flags')
  t.same(serviceWarnings({ ...spec, Labels: { a: 'b' } }, spec), [], 'a change of something else does not repeat it')
  t.end()
})

t.test('without a progress deadline, an update waits for its tasks without a limit', async (t) => {
  for (const Labels of [{}, { 'io.swarmctl.update.progress-deadline': '0s' }]) {
    const cluster = await started(1, {}, { Labels })
    await cluster.setImage('web', 'ok:v=2:start=3600000')
    await cluster.clock.advance(3_000_000)
    t.equal(cluster.service('web').updateStatus?.State, 'updating')
    await cluster.stop()
  }
})

t.test('a start-first update whose old tasks block all nodes is reported, until there is room', async (t) => {
  const Ports = [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' as const }]
  const hosts = await started(2, { Order: 'start-first' }, { EndpointSpec: { Ports } }, 2)
  await hosts.setImage('web', 'ok:v=2')
  await hosts.until(() => hosts.service('web').problem !== undefined, 'a problem')
  const { problem } = hosts.service('web')
  t.equal(problem?.code, 'START_FIRST_BLOCKED')
  t.match(
    problem?.message,
    /new one of web\.\d runs, and of the 2 nodes that it may run on, 2 have an old task on host-mode port tcp\/8080; use the update order stop-first/,
  )
  hosts.elect()
  await hosts.clock.advance(5_000)
  t.same(hosts.service('web').problem, problem, 'said once, by any leader')
  await hosts.addNode('n3')
  await hosts.untilUpdate('web', 'completed')
  t.equal(hosts.service('web').problem, undefined)
  await hosts.stop()

  const limited = await started(2, { Order: 'start-first' }, {}, 2)
  await limited.update('web', (spec) => ({
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, Placement: { MaxReplicas: 1 } },
  }))
  await limited.setImage('web', 'ok:v=2')
  await limited.until(() => limited.service('web').problem !== undefined, 'a problem')
  t.match(
    limited.service('web').problem?.message,
    /of the 2 nodes that it may run on, 2 have the maximum number of tasks \(1\);/,
  )
  await limited.update('web', (spec) => ({ ...spec, UpdateConfig: { ...spec.UpdateConfig, Order: 'stop-first' } }))
  await limited.untilUpdate('web', 'completed')
  await limited.until(() => limited.service('web').problem === undefined, 'the end of the problem')
  await limited.stop()
})

t.test(
  'a start-first update with room, or one that waits for another reason, is not reported as blocked',
  async (t) => {
    const Ports = [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' as const }]
    const cluster = await started(2, { Order: 'start-first' }, { EndpointSpec: { Ports } }, 3)
    const problems: string[] = []
    cluster.store.subscribe(() => problems.push(cluster.service('web').problem?.code ?? ''))
    await cluster.setImage('web', 'ok:v=2')
    await cluster.untilUpdate('web', 'completed')
    t.same(new Set(problems), new Set(['']))
    await cluster.update('web', (spec) => ({
      ...spec,
      TaskTemplate: {
        ...withImage(spec.TaskTemplate, 'ok:v=3'),
        Placement: { Constraints: ['node.labels.disk==ssd'] },
      },
    }))
    await cluster.clock.advance(5_000)
    t.match(cluster.service('web').updateStatus?.State, 'updating')
    t.same(new Set(problems), new Set(['']))
    await cluster.stop()
  },
)
