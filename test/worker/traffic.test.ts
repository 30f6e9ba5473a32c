// When a worker lets a task have traffic: once it listens where the other replicas do, and with a readiness check only while that passes.

import t from 'tap'
import { serves } from '../../src/api/convergence/slot-task.ts'
import type { Assigned } from '../../src/api/messages/dispatcher.ts'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { listenWait } from '../../src/worker/tasks/listen-wait.ts'
import type { Behaviour } from '../sim/machine/simulated-engine.ts'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

const assigned = (task: Task): Assigned => ({ kind: 'task', task })
const successor = (over: Partial<Task> = {}): Task => ({
  ...makeTask({ id: 'a' }),
  origin: { kind: 'update', predecessorId: 'old' },
  awaitedPorts: [80],
  ...over,
})
const PUBLIC = { publicPorts: { ports: [80] } }
/** stands for a listener on loopback */
const LOOPBACK = 0
const READINESS = { [SERVICE.healthCheck.label]: 'readiness' }

function worker(task: Task, behaviour: Behaviour) {
  const made = world({ behaviour: () => behaviour })
  const m1 = made.manager('m1')
  m1.assigned = [assigned(task)]
  const reports = () => m1.heardOf('status').flatMap(({ updates }) => updates.map(({ status }) => status))
  return { ...made, ...made.startAgent([m1]), m1, reports, status: () => m1.statuses.get(task.id)! }
}

t.test('a successor stays starting until it listens, and its ports come with the report that it runs', async (t) => {
  const { clock, status, reports, stop } = worker(successor(), { listensAfterMs: 20_000 })
  await clock.advance(20_000)
  t.equal(status().state, 'starting')
  await clock.advance(600)
  t.match(status(), { state: 'running', listeningPorts: [80], missedPorts: undefined })
  await clock.advance(300_000)
  t.same(
    reports().map(({ state }) => state),
    ['starting', 'running'],
  )
  await stop()
})

t.test('a successor that dies before it listens never runs, however late the engine tells of its end', async (t) => {
  const { clock, engine, reports, stop } = worker(successor(), {
    listensAfterMs: 20_000,
    exit: { afterMs: 9_000, code: 1 },
  })
  await clock.advance(3_000)
  engine.listeningPorts = () => undefined
  await clock.advance(10_000)
  t.same(
    reports().map(({ state }) => state),
    ['starting', 'failed'],
  )
  await stop()
})

t.test('neither a successor that listens at once nor one of a program that never listened is delayed', async (t) => {
  for (const ports of [[80], []]) {
    const { clock, reports, stop } = worker(successor({ awaitedPorts: ports }), { ports })
    await clock.advance(200)
    t.match(reports(), [{ state: 'running', listeningPorts: ports }])
    await stop()
  }
})

t.test('after a minute the task runs with a warning, which ends when it listens', async (t) => {
  const { clock, status, stop } = worker(successor(), { listensAfterMs: 90_000 })
  await clock.advance(59_000)
  t.equal(status().state, 'starting')
  await clock.advance(2_000)
  t.match(status(), { state: 'running', error: '', missedPorts: [80] })
  await clock.advance(60_000)
  t.match(status(), { listeningPorts: [80], missedPorts: undefined })
  await stop()
})

t.test('the wait goes on after a restart of the worker', async (t) => {
  const { clock, status, stop, startAgent, m1 } = worker(successor(), { listensAfterMs: 20_000 })
  await clock.advance(5_000)
  await stop()
  const next = startAgent([m1])
  await clock.advance(14_000)
  t.equal(status().state, 'starting')
  await clock.advance(2_000)
  t.equal(status().state, 'running')
  await next.stop()
})

t.test('an exit or a stop ends the wait at once, and the task never counts as running', async (t) => {
  const crashed = worker(successor(), { ports: [], exit: { afterMs: 3_000, code: 1 } })
  await crashed.clock.advance(3_300)
  t.same(
    crashed.reports().map(({ state }) => state),
    ['starting', 'failed'],
  )
  await crashed.stop()

  const stopped = worker(successor(), { ports: [] })
  await stopped.clock.advance(3_000)
  stopped.m1.assign([assigned(successor({ desiredState: 'shutdown' }))])
  await stopped.clock.advance(100)
  t.same(
    stopped.reports().map(({ state }) => state),
    ['starting', 'shutdown'],
  )
  await stopped.stop()
})

t.test('a task whose stored status lacks its ports reports them, and keeps them when it fails', async (t) => {
  const { clock, status, stop, startAgent, m1, engine, storage } = worker(makeTask({ id: 'a' }), {})
  await clock.advance(5_000)
  await stop()
  const { listeningPorts: _ports, ...stored } = status()
  m1.statuses.set('a', stored)
  await clock.wait(
    storage.write([{ kind: 'status', taskId: 'a', known: { status: stored, unhealthy: false } }]),
    1_000,
    'the write',
  )
  const next = startAgent([m1])
  await clock.advance(1_000)
  t.same(status().listeningPorts, [80])
  engine.crash('a', 1)
  await clock.advance(100)
  t.match(status(), { state: 'failed', listeningPorts: [80], cause: undefined })
  await next.stop()
})

t.test('the wait ends when the leader says that no other replica serves', async (t) => {
  const { clock, status, stop, m1 } = worker(successor(), { ports: [7000] })
  await clock.advance(5_000)
  t.equal(status().state, 'starting')
  m1.assign([assigned(successor({ awaitedPorts: [] }))])
  await clock.advance(400)
  t.match(status(), { state: 'running', listeningPorts: [7000], missedPorts: undefined })
  await stop()
})

t.test('a task that lacks its public port says so, and runs only when it listens', async (t) => {
  const { clock, status, stop } = worker(successor(PUBLIC), { listensAfterMs: 300_000 })
  await clock.advance(1_000)
  t.same([status().state, status().listeningPorts, status().missedPorts], ['starting', [], undefined])
  await clock.advance(298_000)
  t.same([status().state, status().missedPorts], ['starting', [80]])
  await clock.advance(3_500)
  t.match(status(), { state: 'running', listeningPorts: [80], missedPorts: undefined })
  await stop()
})

t.test('a starting task tells its ports only when its health check has passed', async (t) => {
  const { clock, status, stop } = worker(successor(PUBLIC), {
    ports: [],
    health: [{ afterMs: 90_000, verdict: 'healthy' }],
  })
  await clock.advance(89_000)
  t.match(status(), { state: 'starting', listeningPorts: undefined, missedPorts: undefined })
  await clock.advance(4_000)
  t.same([status().state, status().listeningPorts], ['starting', []])
  await stop()
})

t.test('the only replica runs at once, warns after a minute, and soon tells that it listens', async (t) => {
  const { clock, status, stop } = worker(successor({ ...PUBLIC, awaitedPorts: [] }), { listensAfterMs: 300_000 })
  await clock.advance(200)
  t.match(status(), { state: 'running', missedPorts: undefined })
  await clock.advance(65_000)
  t.same(status().missedPorts, [80])
  await clock.advance(238_000)
  t.match(status(), { listeningPorts: [80], missedPorts: undefined })
  await stop()
})

t.test('how long a task waits for ports that it does not open', (t) => {
  const outcome = (task: Task, ports: readonly number[], container: Partial<ObservedContainer> = {}): string => {
    const listeners = { ports: ports.filter((port) => port !== LOOPBACK), isOnLoopback: ports.includes(LOOPBACK) }
    for (let ms = 0; ms < 1e6; ms += 1_000) {
      const wait = listenWait(task, { health: 'none', ...container } as ObservedContainer, listeners, ms)
      if (wait.kind === 'over') return `${ms / 1e3} s${wait.missed.map((port) => `, missed ${port}`).join('')}`
    }
    return 'waits'
  }
  t.equal(outcome(successor(), [], { health: 'starting' }), '0 s', 'a health check decides by itself')
  t.equal(outcome(successor({ awaitedPorts: [80, 9090] }), [9090]), '60 s, missed 80', 'one of two')
  t.equal(outcome(successor(), [41_000]), '60 s, missed 80', 'a random port for a fixed one')
  t.equal(outcome(successor({ awaitedPorts: [80, 40_000] }), [80, 41_000]), '0 s', 'a random port for another')
  t.equal(outcome(successor({ awaitedPorts: [50_051] }), [41_000], { exposedPorts: [50_051] }), '60 s, missed 50051')
  const serviceLabels = { [SERVICE.progressDeadline.label]: '20s' }
  t.equal(outcome(successor({ serviceLabels }), []), '10 s, missed 80', 'half of the progress deadline')

  t.equal(outcome(successor(PUBLIC), []), 'waits')
  t.equal(outcome(successor(PUBLIC), [LOOPBACK], { health: 'healthy' }), 'waits', 'a check of localhost passes')
  t.equal(outcome(successor({ publicPorts: { ports: [80, 443] } }), [443]), '60 s, missed 80', 'one of them suffices')
  const unnamed = successor({ publicPorts: { ports: [80], orExposed: true } })
  t.equal(outcome(unnamed, [8080], { exposedPorts: [8080] }), '60 s, missed 80', 'the route follows the image')
  t.equal(outcome(successor(PUBLIC), [8080], { exposedPorts: [8080] }), 'waits', 'a named port does not')
  const beside = successor({ publicPorts: { ports: [80], mayAwaitLock: true } })
  t.equal(outcome(beside, []), '60 s, missed 80', 'it may wait for the lock of its predecessor')
  t.equal(outcome(beside, [], { health: 'healthy' }), '0 s')
  t.equal(outcome(beside, [LOOPBACK]), 'waits')
  t.equal(outcome(beside, [8080]), 'waits')
  t.end()
})

t.test('a task reports an early check, but runs only when the engine confirms its health', async (t) => {
  const { clock, status, stop } = worker(makeTask({ id: 'a' }), {
    health: [
      { afterMs: 1_000, verdict: 'starting', isUnconfirmed: true },
      { afterMs: 30_000, verdict: 'healthy' },
    ],
  })
  await clock.advance(5_000)
  t.same([status().state, status().isUnconfirmed], ['starting', true])
  await clock.advance(30_000)
  t.same([status().state, status().isUnconfirmed], ['running', undefined])
  await stop()
})

t.test("a starting task reports the interval of its health check, unless that is the spec's", async (t) => {
  for (const [Healthcheck, reported] of [
    [{ Retries: 2 }, 120_000],
    [{ Interval: 120e9 }, undefined],
  ] as const) {
    const { clock, status, stop } = worker(makeTask({ id: 'a', spec: { ContainerSpec: { Healthcheck } } }), {
      intervalMs: 120_000,
      health: [{ afterMs: 120_000, verdict: 'healthy' }],
    })
    await clock.advance(5_000)
    t.same([status().state, status().imageIntervalMs], ['starting', reported])
    await stop()
  }
})

t.test("a task reports what its image's health check says", async (t) => {
  const { clock, status, stop } = worker(makeTask({ id: 'a', serviceLabels: READINESS }), {
    health: [
      { afterMs: 10_000, verdict: 'unhealthy' },
      { afterMs: 20_000, verdict: 'healthy' },
      { afterMs: 30_000, verdict: 'unhealthy' },
    ],
  })
  await clock.advance(5_000)
  for (const expected of ['starting starting', 'starting unhealthy', 'running healthy', 'running unhealthy']) {
    t.equal(`${status().state} ${status().health}`, expected)
    await clock.advance(10_000)
  }
  await stop()
})

t.test('with a readiness check, a task leaves traffic and returns in the same container', async (t) => {
  const task = makeTask({ id: 'a', serviceLabels: READINESS })
  const { clock, status, reports, stop, startAgent, m1, engine } = worker(task, {
    health: [
      { afterMs: 1_000, verdict: 'healthy' },
      { afterMs: 5_000, verdict: 'unhealthy', output: 'no database' },
      { afterMs: 6_000, verdict: 'unhealthy', output: 'still none' },
      { afterMs: 20_000, verdict: 'starting' },
      { afterMs: 30_000, verdict: 'healthy' },
    ],
  })
  const isServed = () => serves({ ...task, status: status() })
  await clock.advance(4_000)
  t.ok(isServed())
  await clock.advance(6_000)
  t.match(status(), {
    state: 'running',
    error: '',
    isNotReady: true,
    cause: { HealthCheck: { Output: 'no database' } },
  })
  t.equal(reports().filter(({ isNotReady }) => isNotReady).length, 1)
  await stop()
  const next = startAgent([m1])
  await clock.advance(15_000)
  t.notOk(isServed(), 'neither a restart of the worker nor one of the checks brings it back')
  await clock.advance(6_000)
  t.ok(isServed())
  t.equal(status().cause, undefined)
  t.match(engine.containers(), [{ state: 'running' }])
  await next.stop()
})

t.test('with a readiness check, a task that was never healthy stays starting', async (t) => {
  const { clock, status, stop } = worker(makeTask({ id: 'a', serviceLabels: READINESS }), {
    health: [
      { afterMs: 1_000, verdict: 'unhealthy', output: 'no database' },
      { afterMs: 100_000, verdict: 'healthy' },
    ],
  })
  await clock.advance(99_000)
  t.match(status(), { state: 'starting', error: '', cause: { HealthCheck: { Output: 'no database' } } })
  await clock.advance(2_000)
  t.match(status(), { state: 'running', isNotReady: undefined })
  await stop()
})

t.test('a task that its engine or a lost contact has ended says so, beside the usual error', async (t) => {
  const restarted = worker(makeTask({ id: 'a' }), {})
  await restarted.clock.advance(1_000)
  restarted.engine.goDown()
  restarted.engine.goUp()
  await restarted.clock.advance(1_000)
  t.match(restarted.status(), { state: 'failed', error: 'task: non-zero exit (255)', cause: { EndedByNode: true } })
  await restarted.stop()

  const fenced = worker({ ...makeTask({ id: 'a' }), stopAloneAfterMs: 3_000 }, {})
  await fenced.clock.advance(1_000)
  fenced.m1.answersHeartbeats = false
  await fenced.until(() => fenced.status().state === 'failed', 'the end of the fenced task')
  t.match(fenced.status(), { error: /no contact/, cause: { EndedByNode: true } })
  await fenced.stop()
})
