// A worker without a leader starts the container of a crashed or unhealthy replica again, and keeps the task.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { MountSpec, TaskSpec } from '../../src/api/spec.ts'
import { exclusionOf } from '../../src/api/tasks/restart-exclusions.ts'
import { firstLineage } from '../../src/api/volumes/lineage.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { Behaviour } from '../sim/machine/simulated-engine.ts'
import { SimulatedVolumes } from '../sim/machine/simulated-volumes.ts'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

const CRASH = 'task: non-zero exit (1)'
const web = (spec: TaskSpec = {}, over: Partial<Task> = {}): Task => ({
  ...makeTask({ id: 'web', spec: { ContainerSpec: { Image: 'box' }, ...spec } }),
  ...over,
})
const mounting = (mount: MountSpec): Task => web({ ContainerSpec: { Image: 'box', Mounts: [mount] } })

async function cluster(tasks: readonly Task[] = [web()], behaviour: Behaviour = {}) {
  const { clock, engine, startAgent, until, ...rest } = world({ behaviour: () => behaviour })
  const volumes = new SimulatedVolumes(engine, clock, new SeededRandom(1))
  const manager = rest.manager('m1')
  const moments: string[] = []
  const startsMs: number[] = []
  engine.onMoment = (taskId, moment) => {
    moments.push(`${taskId} ${moment}`)
    if (moment === 'start') startsMs.push(clock.nowMs())
  }
  let worker = startAgent([manager], { volumes })
  await until(() => manager.sessions > 0, 'a session')
  for (const task of tasks) {
    manager.assign([{ kind: 'task', task }])
    await until(() => manager.state(task.id) === 'running', 'the start')
  }
  await clock.advance(2_000)
  moments.length = 0
  startsMs.length = 0
  const answer = (answers: boolean): void => {
    manager.mode = answers ? { kind: 'leads' } : { kind: 'redirects', leader: undefined }
    manager.answersHeartbeats = answers
    manager.acknowledges = answers
  }
  return {
    clock,
    engine,
    volumes,
    manager,
    moments,
    startsMs,
    until,
    told: () => manager.statuses.get('web'),
    own: (id = 'web') => worker.agent.nodeStatus().Tasks.find(({ ID }) => ID === id),
    node: () => worker.agent.nodeStatus(),
    /** The session stays open until the worker notices the silence. */
    silence: () => answer(false),
    async cut() {
      answer(false)
      await clock.advance(15_000)
    },
    async heal() {
      const { sessions } = manager
      answer(true)
      await until(() => manager.sessions > sessions, 'a session')
      await clock.advance(100)
    },
    async restartWorker(meanwhile = (): void => {}) {
      await worker.stop()
      meanwhile()
      worker = startAgent([manager], { volumes })
    },
  }
}

t.test('with a leader, a crash ends the task at once', async (t) => {
  const { clock, engine, told, moments, node } = await cluster()
  engine.crash('web', 1)
  await clock.advance(100)
  t.match(told(), { state: 'failed', error: CRASH, restarts: undefined, restartPhase: undefined })
  await clock.advance(30_000)
  t.same([moments, node().NoLeaderSince], [[], undefined])
})

t.test('without a leader, the same container starts after the delay, and the leader learns of it', async (t) => {
  const { clock, engine, cut, heal, told, own, node, moments } = await cluster()
  const before = told()?.container?.ContainerID
  await cut()
  engine.crash('web', 1)
  await clock.advance(4_900)
  t.same(moments, [])
  t.match(own(), { Name: 'web.1', State: 'restarting', Restarts: 0, Error: CRASH })
  await clock.advance(1_000)
  t.same(moments, ['web start'])
  t.match(own(), { State: 'running', Restarts: 1, Error: CRASH })
  t.type(node().NoLeaderSince, 'string')
  await heal()
  t.match(told(), { state: 'running', error: /^$/, isNotReady: undefined, restarts: { count: 1, reason: CRASH } })
  t.equal(told()?.container?.ContainerID, before)
})

t.test('a crash is mended also if the worker still believes in its session', async (t) => {
  const { clock, engine, silence, heal, told, manager, moments } = await cluster()
  silence()
  engine.crash('web', 1)
  await clock.advance(12_000)
  t.same(moments, ['web start'])
  await heal()
  t.match(told(), { state: 'running', error: /^$/ })
  const states = manager.heardOf('status').flatMap(({ updates }) => updates.map(({ status }) => status.state))
  t.notOk(states.includes('failed'), 'no leader may hear of an end that is then undone')
})

t.test('an election leaves the crash to the next leader, even without a restart delay', async (t) => {
  const { clock, engine, manager, silence, heal, told, moments } = await cluster([web({ RestartPolicy: { Delay: 0 } })])
  silence()
  manager.close(1000)
  engine.crash('web', 1)
  await clock.advance(2_500)
  await heal()
  t.match(told(), { state: 'failed', error: CRASH })
  t.same(moments, [])
})

t.test('a leader that returns during the delay gets the end, with its exit code', async (t) => {
  for (const [code, state] of [
    [1, 'failed'],
    [0, 'complete'],
  ] as const) {
    const { clock, engine, cut, heal, told, moments } = await cluster([web({ RestartPolicy: { Delay: 60e9 } })])
    await cut()
    engine.crash('web', code)
    await heal()
    t.match(told(), { state, error: code === 0 ? /^$/ : CRASH })
    await clock.advance(120_000)
    t.same(moments, [])
  }
})

for (const [what, behaviour] of [
  ['is healthy', { health: [{ afterMs: 20_000, verdict: 'healthy' }] }],
  ['listens', { listensAfterMs: 20_000 }],
] as const) {
  t.test(`a leader that returns during a restart sees no service until the container ${what}`, async (t) => {
    const { clock, engine, manager, cut, heal, until, told, moments } = await cluster([web()], behaviour)
    await until(() => told()?.listeningPorts?.length === 1, 'its port')
    await cut()
    engine.crash('web', 1)
    await until(() => moments.length > 0, 'the restart')
    manager.assigned = [{ kind: 'task', task: web({}, { unknownSince: 'then' }) }]
    await heal()
    t.match(told(), { state: 'running', error: CRASH, isNotReady: true, seenAfter: 'then' })
    await clock.advance(21_000)
    t.match(told(), { state: 'running', error: /^$/, isNotReady: undefined, seenAfter: 'then' })
  })
}

t.test('an unhealthy container is stopped and started, with all hooks but pre_start', async (t) => {
  const hook = JSON.stringify([{ command: ['sh', '-c', 'exit 0'] }])
  const labels = [SERVICE.preStart, SERVICE.postStart, SERVICE.preStop].map(({ label }) => [label, hook])
  const task = web({}, { serviceLabels: Object.fromEntries(labels) })
  const { clock, engine, cut, own, moments } = await cluster([task], { health: [{ afterMs: 10, verdict: 'healthy' }] })
  await cut()
  for (const Restarts of [1, 2]) {
    engine.setHealth('web', 'unhealthy')
    await clock.advance(6_000)
    t.same(moments.splice(0), ['web pre_stop 1', 'web signal', 'web start', 'web post_start 1'])
    t.match(own(), { State: 'running', Restarts, Error: /unhealthy/ })
  }
})

t.test('the delay grows in a crash loop, and is short again after a minute of running', async (t) => {
  const { clock, engine, cut, until, startsMs } = await cluster()
  await cut()
  const delay = async (): Promise<number> => {
    const crashMs = clock.nowMs()
    engine.crash('web', 1)
    await until(() => (startsMs.at(-1) ?? 0) > crashMs, 'a restart')
    await clock.advance(500)
    return Math.round((startsMs.at(-1)! - crashMs) / 1_000)
  }
  t.same([await delay(), await delay(), await delay(), await delay()], [5, 5, 10, 15])
  await clock.advance(60_000)
  t.equal(await delay(), 5)
})

t.test('the restart policy limits the restarts', async (t) => {
  const cases: readonly (readonly [TaskSpec['RestartPolicy'], code: number, restarts: number, Partial<Task>?])[] = [
    [{ Condition: 'none' }, 1, 0],
    [{ Condition: 'on-failure' }, 0, 0],
    [{ Condition: 'on-failure' }, 1, 4],
    [{ Condition: 'any' }, 0, 4],
    [{ MaxAttempts: 2 }, 1, 2],
    [{ MaxAttempts: 2 }, 1, 1, { failures: 1 }],
    [{ MaxAttempts: 2, Window: 100e9 }, 1, 2],
    [{ MaxAttempts: 2, Window: 40e9 }, 1, 4],
  ]
  for (const [RestartPolicy, code, Restarts, over] of cases) {
    const { clock, engine, cut, own } = await cluster([web(RestartPolicy && { RestartPolicy }, over)])
    await cut()
    for (let round = 0; round < 4; round++) {
      engine.crash('web', code)
      await clock.advance(30_000)
    }
    t.match(
      own(),
      { Restarts, NotRestarted: Restarts < 4 ? /restart policy/ : undefined },
      JSON.stringify(RestartPolicy),
    )
  }
})

t.test('tasks for which a second container could do harm are left out', async (t) => {
  const of = (task: Task) => exclusionOf(task, task.status, { '/nfs': 'network', '/srv': 'local' })
  const volume = (VolumeOptions: NonNullable<MountSpec['VolumeOptions']>, ReadOnly = false) =>
    of(mounting({ Type: 'volume', Source: 'data', Target: '/d', ReadOnly, VolumeOptions }))
  const bind = (Source: string) => of(mounting({ Type: 'bind', Source, Target: '/d' }))
  const nfs = { DriverConfig: { Options: { type: 'nfs' } } }
  t.same([of(web({}, { jobIteration: 0 })), of(web({ RestartPolicy: { Condition: 'on-failure' } }))], ['job', 'job'])
  t.equal(of(web({}, { stopAloneAfterMs: 60_000 })), 'fenced')
  t.equal(volume({ Labels: { 'io.swarmctl.copies': '1' } }), 'copies')
  t.same([volume(nfs), volume({ DriverConfig: { Name: 'plugin' } }), bind('/nfs')], ['shared', 'shared', 'shared'])
  t.same([volume({}), volume(nfs, true), bind('/srv')], [undefined, undefined, undefined])
})

t.test('a volume of which a copy was made ends the restarts, although no label of the task says so', async (t) => {
  const { clock, engine, volumes, cut, own } = await cluster([
    mounting({ Type: 'volume', Source: 'data', Target: '/d' }),
  ])
  await cut()
  engine.crash('web', 1)
  await clock.advance(10_000)
  t.match(own(), { State: 'running', Restarts: 1 })
  const stored = volumes.volumes.get('data')!
  stored.lineage = { ...firstLineage('data', stored.stamp), holders: ['node2'] }
  engine.crash('web', 1)
  await clock.advance(10_000)
  t.match(own(), { State: 'failed', Restarts: 1, NotRestarted: /copy/ })
})

t.test('restarts go on after a restart of swarmd, but not after a reboot', async (t) => {
  const { clock, engine, cut, own, restartWorker } = await cluster()
  await cut()
  await restartWorker(() => engine.crash('web', 1))
  await clock.advance(6_000)
  t.match(own(), { State: 'running', Restarts: 1 })
  engine.crash('web', 1)
  await clock.advance(1_000)
  await restartWorker()
  await clock.advance(11_000)
  t.match(own(), { State: 'running', Restarts: 2 })
  engine.crash('web', 1)
  await clock.advance(1_000)
  await restartWorker(() => {
    engine.goDown()
    engine.goUp()
  })
  await clock.advance(60_000)
  t.match(own(), { State: 'failed', Restarts: 2, NotRestarted: /machine/ })
})

t.test('the node blames a reboot only for a task that the reboot has ended', async (t) => {
  const { clock, engine, cut, own, restartWorker } = await cluster([web(), makeTask({ id: 'removed' })])
  await cut()
  engine.destroy('removed')
  await clock.advance(1_000)
  await restartWorker(() => {
    engine.goDown()
    engine.goUp()
  })
  await clock.advance(60_000)
  t.match(own(), { State: 'failed', Restarts: 0, NotRestarted: /machine/ })
  t.match(own('removed'), { State: 'failed', NotRestarted: undefined })
})

t.test('a joiner follows the restart of its owner, and restarts alone after its own crash', async (t) => {
  const joiner = { ...makeTask({ id: 'joiner' }), joinedTaskId: 'web' }
  const { clock, engine, manager, cut, heal, own, moments } = await cluster(
    [web({ RestartPolicy: { Delay: 0 } }), joiner],
    {
      stop: { afterMs: 3_000, code: 0 },
    },
  )
  await cut()
  engine.crash('web', 1)
  await clock.advance(2_900)
  t.same(moments, ['joiner signal'], 'the owner waits')
  await clock.advance(2_000)
  t.same(moments.splice(0), ['joiner signal', 'web start', 'joiner start'])
  engine.crash('joiner', 1)
  await clock.advance(6_000)
  t.same(moments, ['joiner start'])
  t.match([own(), own('joiner')], [{ State: 'running' }, { State: 'running' }])
  await heal()
  engine.crash('web', 1)
  await clock.advance(4_000)
  t.same([manager.state('web'), manager.state('joiner')], ['failed', 'shutdown'], 'with a leader, both end')
})

t.test('a restarted container stops if the leader has given its task up', async (t) => {
  const { clock, engine, manager, cut, heal, told, moments } = await cluster()
  await cut()
  engine.crash('web', 1)
  await clock.advance(6_000)
  manager.assigned = [{ kind: 'task', task: web({}, { desiredState: 'shutdown' }) }]
  await heal()
  t.same(moments, ['web start', 'web signal'])
  t.match(told(), { state: 'shutdown', restarts: { count: 1 } })
})

t.test('a container stays stopped after docker stop, until the user starts it or a leader returns', async (t) => {
  const { clock, engine, cut, heal, told, own, moments, restartWorker } = await cluster()
  const containerId = told()!.container!.ContainerID!
  await cut()
  engine.stopByHand('web')
  await clock.advance(60_000)
  await restartWorker()
  await clock.advance(60_000)
  t.same(moments, [])
  t.match(own(), { State: 'shutdown', NotRestarted: /stopped by hand/ })
  engine.restart(containerId)
  await clock.advance(10_000)
  t.match(own(), { State: 'running', NotRestarted: undefined })
  engine.stopByHand('web')
  await clock.advance(60_000)
  await heal()
  t.same([told()?.state, moments], ['complete', ['web start']])
})

t.test('a crashed container waits while another one has its volume writable that allows one writer', async (t) => {
  const { clock, engine, cut, own, moments } = await cluster([web({}, { soleWriterOf: ['data'] })])
  await cut()
  engine.crash('web', 137)
  engine.writtenByHand.add('data')
  await clock.advance(120_000)
  t.same(moments, [])
  t.match(own(), { NotRestarted: /another container/ })
  engine.writtenByHand.clear()
  await clock.advance(3_000)
  t.same(moments, ['web start'])
})

t.test('a worker that restarts does not take its own stop of an unhealthy container for that of a user', async (t) => {
  const { clock, engine, cut, own, restartWorker } = await cluster([web()], {
    health: [{ afterMs: 100, verdict: 'healthy' }],
  })
  await cut()
  engine.setHealth('web', 'unhealthy')
  await clock.advance(2_000)
  await restartWorker()
  await clock.advance(30_000)
  t.match(own(), { State: 'running', Restarts: 1 })
})
