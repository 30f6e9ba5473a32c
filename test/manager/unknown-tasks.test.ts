// A task on a silent node is unknown. When the node returns, it keeps its place unless a successor has a better claim.

import t, { type Test } from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { duplicateTaskEvent } from '../../src/manager/control/events/duplicate-task-event.ts'
import { silenceOf } from '../../src/manager/dispatcher/silent-task.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { mayRun } from '../../src/manager/tasks/slots.ts'
import { updated } from '../../src/manager/volumes/claims/binding.ts'
import { completeMove } from '../../src/manager/volumes/moves/moves.ts'
import { listed } from './support/problem-watch.ts'
import { replicatedSpec, type SmallCluster } from './support/small-cluster.ts'
import { COPIED, DATA, keep, random, record, report, spec, start } from './support/volume-cluster.ts'

const NFS = {
  ...DATA,
  VolumeOptions: { DriverConfig: { Name: 'local', Options: { type: 'nfs', o: 'addr=10.0.0.9', device: ':/data' } } },
}
const SLOW_JOB = { image: 'ok:exit=600000', Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } } }

function pinned(given: ServiceSpec): ServiceSpec {
  return { ...given, TaskTemplate: { ...given.TaskTemplate, Placement: { Constraints: ['node.id==n1'] } } }
}

/** Cuts n1 off, and resolves with what has become of its first task after the return. */
async function afterCut(c: SmallCluster, meanwhile?: () => Promise<unknown>): Promise<'stays' | 'stops'> {
  const { id } = c.store.tasksOfNode('n1').find(mayRun)!
  await c.takeDown('n1')
  await c.clock.advance(8_000)
  await meanwhile?.()
  await c.clock.advance(8_000)
  await c.heal('n1')
  await c.clock.advance(20_000)
  return c.store.get('task', id)?.status.state === 'running' ? 'stays' : 'stops'
}

/** Collects the events about silent tasks, as "ACTION NODE NODE". */
function events(c: SmallCluster): readonly string[] {
  const told: string[] = []
  c.store.subscribe((all) => {
    for (const { old, new: next } of all) {
      const event = old?.kind === 'task' && next?.kind === 'task' && duplicateTaskEvent(c.store, old, next, 0)
      const nodes = event ? Object.entries(event.attributes).filter(([name]) => name.endsWith('.node')) : []
      if (event) told.push([event.action, ...nodes.map(([name, node]) => `${name}=${node}`)].join(' '))
    }
  })
  return told
}

function expectRunning(t: Test, c: SmallCluster, count: number): void {
  const states = c
    .tasks('db')
    .filter(mayRun)
    .map(({ status, unknownSince }) => [status.state, unknownSince])
  t.strictSame(states, Array(count).fill(['running', undefined]), `${count} run, and nothing else`)
}

const CASES: Readonly<Record<string, readonly [ServiceSpec, 'stays' | 'stops', running: number]>> = {
  'one of several replicas': [replicatedSpec(3), 'stays', 3],
  'a replica with the empty reservations that the CLI sends': [
    replicatedSpec(3, { TaskTemplate: { Resources: { Reservations: {} } } }),
    'stays',
    3,
  ],
  'the task of a global service': [{ ...replicatedSpec(1), Mode: { Global: {} } }, 'stays', 3],
  'a single replica that fits nowhere else': [pinned(replicatedSpec(1)), 'stays', 1],
  'a single replica whose spare serves': [replicatedSpec(1), 'stops', 1],
  'a replica that may not restart': [
    replicatedSpec(1, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }),
    'stays',
    1,
  ],
  'a replica with a volume': [spec([DATA]), 'stays', 1],
  'a writer of shared storage whose spare has started': [spec([NFS], 3), 'stops', 3],
  'a reader of shared storage': [spec([{ ...NFS, ReadOnly: true }], 3), 'stays', 3],
  'the task of a job': [replicatedSpec(1, SLOW_JOB), 'stays', 1],
}

for (const [what, [given, verdict, count]] of Object.entries(CASES)) {
  t.test(`${what} ${verdict}`, async (t) => {
    const c = await start(given)
    t.equal(await afterCut(c), verdict)
    expectRunning(t, c, count)
    if (verdict === 'stays') t.equal(c.tasks('db').length, count, 'its spare leaves no history')
  })
}

t.test('a single replica stays if its spare does not serve yet', async (t) => {
  const c = await start(replicatedSpec(1))
  c.stallOn('n2')
  c.stallOn('n3')
  t.equal(await afterCut(c), 'stays')
})

t.test('a task that its worker is restarting stays if it fits nowhere else', async (t) => {
  const c = await start(pinned(replicatedSpec(1)))
  const { id } = c.store.tasksOfNode('n1').find(mayRun)!
  const restart = (): Promise<unknown> => {
    const { status } = c.store.get('task', id)!
    const restarting = { error: 'exit', restartPhase: 'starting', timestamp: formatTime(c.clock.wallMs()) } as const
    return c.write([{ kind: 'task-status', taskId: id, status: { ...status, ...restarting } }])
  }
  t.equal(await afterCut(c, restart), 'stays')
  t.equal(c.store.get('task', id)?.status.restartPhase, 'starting')
})

t.test('an outdated task stops if its spare serves, and else stays until its turn', async (t) => {
  const moved = await start(replicatedSpec(3))
  t.equal(await afterCut(moved, () => moved.setImage('db', 'ok:v2')), 'stops')
  expectRunning(t, moved, 3)

  const tied = await start(pinned(replicatedSpec(1)))
  t.equal(await afterCut(tied, () => tied.setImage('db', 'missing')), 'stays', 'the new version cannot start')
})

t.test('a slot that was scaled away, and a job that has begun again, get no task back', async (t) => {
  const scaled = await start(pinned(replicatedSpec(1)))
  t.equal(await afterCut(scaled, () => scaled.scale('db', 0)), 'stops')
  expectRunning(t, scaled, 0)

  const job = await start(replicatedSpec(1, SLOW_JOB))
  await job.changeService('db', () => ({ jobStatus: { iteration: 0, lastExecution: '' } }))
  t.equal(await afterCut(job, () => job.force('db')), 'stops')
  expectRunning(t, job, 1)
})

t.test('a task stops if a copy has taken over, although its successor has not started', async (t) => {
  const c = await start(spec([COPIED]))
  await report(c, 'n1', {})
  const copy = { nodeId: 'n2', generation: 1, takenAt: formatTime(c.clock.wallMs()), pauseMs: 0 }
  await c.write([updated(record(c), { copies: [copy] })])
  c.stallOn('n2')
  const takeOver = async (): Promise<void> => {
    t.strictSame(
      silenceOf(c.store, c.store.tasksOfNode('n1')[0]!),
      { lost: true },
      'it gets no writes that the copy would lack',
    )
    await c.clock.advance(300_000)
    await keep(c)
    const context = { nowMs: c.clock.wallMs(), random }
    await c.write(completeMove(c.store, [record(c)], record(c).move!, new Map(), context))
  }
  t.equal(await afterCut(c, takeOver), 'stops')
})

t.test('the spare stays until the node has looked at the original, which may have ended', async (t) => {
  const c = await start(replicatedSpec(3))
  await c.takeDown('n1')
  await c.clock.advance(8_000)
  t.has(silenceOf(c.store, c.store.tasksOfNode('n1')[0]!), { unknown: true, hasSiblings: true })
  const serving = c.running('db')
  c.stallOn('n1')
  await c.heal('n1')
  await c.clock.advance(60_000)
  t.strictSame(c.running('db'), serving)
})

t.test('a spare waits a moment for its original when another node returns first', async (t) => {
  const c = await start(spec([NFS], 3))
  const originals = c.running('db').map(({ id }) => id)
  await c.write(c.store.list('node').map((node) => updateTo({ ...node, status: { ...node.status, state: 'down' } })))
  await c.clock.advance(30_000)
  for (const id of ['n3', 'n2', 'n1']) {
    await c.heal(id)
    await c.clock.advance(2_000)
  }
  t.strictSame(new Set(c.running('db').map(({ id }) => id)), new Set(originals))
})

t.test('work that was done during a silence is not done again', async (t) => {
  const oneShot = replicatedSpec(1, { TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } })
  for (const given of [replicatedSpec(1, SLOW_JOB), oneShot, pinned(oneShot)]) {
    const c = await start(given)
    const finish = (): Promise<number> => {
      const { id, status } = c.store.tasksOfNode('n1')[0]!
      return c.write([{ kind: 'task-status', taskId: id, status: { ...status, state: 'complete' } }])
    }
    await afterCut(c, finish)
    t.strictSame(
      c.tasks('db').map(({ status }) => status.state),
      ['complete'],
    )
  }
})

t.test('an event says which of two tasks was dropped', async (t) => {
  const single = await start(replicatedSpec(1))
  const several = await start(replicatedSpec(3))
  const told = [events(single), events(several)]
  await afterCut(single)
  await afterCut(several)
  t.match(told, [[/^task_drop dropped.node=n1 kept.node=n[23]$/], [/^task_drop dropped.node=n[23] kept.node=n1$/]])
})

t.test('a job waits a minute for its silent node, and an event says if it then runs twice', async (t) => {
  const c = await start(replicatedSpec(1, SLOW_JOB))
  const told = events(c)
  const started = (): number => c.tasks('db').filter(({ status }) => status.state === 'running').length
  await c.takeDown('n1')
  await c.clock.advance(59_000)
  t.same([started(), told], [1, []])
  await c.clock.advance(2_000)
  t.equal(started(), 2)
  t.match(told, [/^run_twice first.node=n1 second.node=n[23]$/])
})

t.test('a job does not wait for a node that is drained or has shut down', async (t) => {
  for (const isDrained of [true, false]) {
    const c = await start(replicatedSpec(1, SLOW_JOB))
    await c.takeDown('n1')
    await c.clock.advance(5_000)
    await (isDrained ? c.setAvailability('n1', 'drain') : c.changeNode('n1', () => ({ stoppingTaskIds: [] })))
    await c.clock.advance(2_000)
    t.ok(c.tasks('db').some(({ nodeId, status }) => nodeId !== 'n1' && status.state === 'running'))
  }
})

t.test('a run that may not restart fails only when its node has been silent for a minute', async (t) => {
  for (const [silentMs, outcome] of [
    [50_000, undefined],
    [70_000, 'failed'],
  ] as const) {
    const given = { ...SLOW_JOB, TaskTemplate: { RestartPolicy: { Condition: 'none' } } } as const
    const c = await start(replicatedSpec(1, given))
    const history = [{ number: 1, iteration: 0, startedMs: c.clock.wallMs() }]
    await c.changeService('db', () => ({
      jobStatus: { iteration: 0, lastExecution: '' },
      runs: { history, totals: {} },
    }))
    await c.takeDown('n1')
    await c.clock.advance(silentMs)
    t.equal(c.service('db').runs?.history[0]?.outcome, outcome)
  }
})

t.test('a global job does not count as failed while one of its nodes is silent', async (t) => {
  const c = await start(replicatedSpec(1, { ...SLOW_JOB, Mode: { GlobalJob: {} } }))
  const jobStatus = { iteration: 0, lastExecution: formatTime(c.clock.wallMs()) }
  await c.write([updateTo({ ...c.store.byName('service', 'db')!, jobStatus })])
  const finishOthers = async (): Promise<void> => {
    for (const { id, status } of c.tasks('db').filter(({ nodeId }) => nodeId !== 'n1'))
      await c.write([{ kind: 'task-status', taskId: id, status: { ...status, state: 'complete' } }])
    t.notMatch(listed(c).join('\n'), /job-failed/)
  }
  t.equal(await afterCut(c, finishOthers), 'stays')
})
