// What the agent does with assignments, and with managers and engines that fail.

import t from 'tap'
import { type Assigned, SESSION_CLOSE } from '../../src/api/messages/dispatcher.ts'
import type { Task } from '../../src/api/objects.ts'
import { errorCode } from '../../src/lib/errors.ts'
import { timedOut } from '../../src/lib/net/tls.ts'
import { sleep } from '../../src/lib/time/clock.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { StatusOutbox } from '../../src/worker/session/status-outbox.ts'
import { statusOf } from '../support/objects.ts'
import { quickOrFull } from '../support/soak.ts'
import { LIMIT_MS, world } from './agent-world.ts'
import { makeSecret, makeTask } from './task-factory.ts'

const assigned = (task: Task): Assigned => ({ kind: 'task', task })

t.test(
  'a worker registers, runs its assignments, reports each change once, and acknowledges what it has stored',
  async (t) => {
    const { manager, startAgent, until, engine, clock } = world()
    const m1 = manager('m1')
    m1.assigned = [assigned(makeTask({ id: 'a' })), assigned(makeTask({ id: 'b' }))]
    const { stop, agent } = startAgent([m1])
    await until(() => m1.state('a') === 'running' && m1.state('b') === 'running', 'both tasks running')
    t.match(m1.heard[0], {
      kind: 'hello',
      description: { Hostname: 'host1' },
      featureLevel: OWN_FEATURE_LEVEL,
      previousSessionId: '',
    })
    t.match(m1.heardOf('applied'), [{ sequence: 1 }])
    t.match(agent.connectedTo, { nodeId: 'm1' })
    await until(() => ['a', 'b'].every((id) => m1.statuses.get(id)?.listeningPorts?.length), 'their ports')
    const batches = m1.heardOf('status').length
    await clock.advance(30_000)
    t.equal(m1.heardOf('status').length, batches, 'nothing is reported again')
    t.ok(m1.heardOf('heartbeat').length >= 29, 'a heartbeat each second')
    t.ok(agent.heartbeats.count >= 28, 'and how long each was on its way is counted')
    t.ok(agent.heartbeats.maxMs < 200, `${agent.heartbeats.maxMs} ms`)

    m1.assign([], [{ kind: 'task', id: 'a' }])
    await until(() => engine.containers().length === 1, 'the removed task to be gone')
    await until(() => m1.heardOf('applied').at(-1)?.sequence === 2, 'the acknowledgement')
    m1.assign([assigned(makeTask({ id: 'b', desiredState: 'shutdown' }))])
    await until(() => m1.state('b') === 'shutdown', 'a stopped task')
    await stop()
    await clock.advance(10)
    t.match(m1.heardOf('goodbye'), [{ graceMs: 60_000 }])
    t.match(m1.closes.at(-1), { clean: true })
  },
)

t.test('a heartbeat that is answered after the next one was sent counts with its whole delay', async (t) => {
  const { manager, startAgent, until, network, clock } = world()
  const m1 = manager('m1')
  m1.answersHeartbeats = false
  const { stop, agent } = startAgent([m1])
  await until(() => m1.sessions === 1, 'the session')
  network.faults = { ...network.faults, dialTimeoutRate: 1 } // a leader that is slow to answer is slow to accept too
  await until(() => m1.heardOf('heartbeat').length === 3, 'three heartbeats')
  for (const { sequence } of m1.heardOf('heartbeat')) m1.send({ kind: 'heartbeat-ack', sequence })
  await clock.advance(100)
  t.ok(agent.heartbeats.maxMs >= 2000, `${agent.heartbeats.maxMs} ms`)
  await stop()
})

t.test('a worker beats when the leader asks, but within half a period, and each second without answers', async (t) => {
  const { manager, startAgent, until, network, clock } = world()
  const m1 = manager('m1')
  m1.answersHeartbeats = false
  const { stop } = startAgent([m1])
  const beats = (): number => m1.heardOf('heartbeat').length
  const tenthsToNextBeat = async (answer?: { readonly nextMs: unknown; readonly sequence?: number }) => {
    const [before, sinceMs] = [beats(), clock.nowMs()]
    if (answer) m1.send({ kind: 'heartbeat-ack', sequence: before, ...answer, nextMs: answer.nextMs as number })
    while (beats() === before) await clock.advance(10)
    return Math.round((clock.nowMs() - sinceMs) / 100)
  }
  await until(() => m1.heardOf('hello').length === 1, 'the session')
  network.faults = { ...network.faults, dialTimeoutRate: 1 }
  await tenthsToNextBeat()
  t.equal(await tenthsToNextBeat({ nextMs: 1_800 }), 18)
  t.equal(await tenthsToNextBeat(), 10)
  t.equal(await tenthsToNextBeat({ nextMs: 60_000 }), 25)
  t.equal(await tenthsToNextBeat({ nextMs: 2_000, sequence: 1 }), 10, 'the answer to an earlier one is outdated')
  for (const nextMs of [-1, Number.NaN, '2000']) t.equal(await tenthsToNextBeat({ nextMs }), 10)
  await stop()
})

t.test('a fenced task ends a long pause between heartbeats, and its node takes no other', async (t) => {
  const { manager, startAgent, until, clock } = world()
  const m1 = manager('m1')
  m1.answersHeartbeats = false
  m1.periodMs = 30_000
  const { stop } = startAgent([m1])
  const beats = (): number => m1.heardOf('heartbeat').length
  const rest = () => m1.send({ kind: 'heartbeat-ack', sequence: beats(), nextMs: 12_500 })
  await until(() => beats() === 1, 'the first heartbeat')
  rest()
  await clock.advance(11_000)
  t.equal(beats(), 1)
  m1.assign([assigned({ ...makeTask({ id: 'fenced' }), stopAloneAfterMs: 10_000 })])
  await clock.advance(50)
  t.equal(beats(), 2)
  rest()
  await clock.advance(2_600)
  t.equal(beats(), 3)
  await until(() => m1.state('fenced') === 'running', 'the task runs')
  await stop()
})

t.test('a hundred tasks start with only a few batches of statuses', async (t) => {
  const { manager, startAgent, until } = world()
  const m1 = manager('m1')
  const ids = Array.from({ length: 100 }, (_, at) => `t${String(at).padStart(3, '0')}`)
  m1.assigned = ids.map((id) => assigned(makeTask({ id })))
  const { stop } = startAgent([m1])
  await until(() => ids.every((id) => m1.state(id) === 'running'), 'all running')
  t.ok(m1.heardOf('status').length <= 8, `${m1.heardOf('status').length} batches`)
  await stop()
})

t.test('a state that is replaced at once is not reported, one that lasts is', async (t) => {
  const { manager, startAgent, until } = world({
    behaviour: ({ id }) =>
      id === 'slow' ? { pullMs: 2_000, createMs: 10, startMs: 10 } : { pullMs: 5, createMs: 5, startMs: 5 },
  })
  const m1 = manager('m1')
  const waiting = makeTask({ id: 'waiting', desiredState: 'ready' })
  m1.assigned = [makeTask({ id: 'fast' }), makeTask({ id: 'slow' }), waiting].map(assigned)
  const { stop } = startAgent([m1])
  await until(() => m1.state('fast') === 'running', 'the fast one running')
  await until(() => m1.state('waiting') === 'ready', 'the one that is to wait ready')
  await until(() => m1.state('slow') === 'running', 'the slow one running')
  const statesOf = (taskId: string) =>
    m1.heardOf('status').flatMap(({ updates }) => updates.filter((update) => update.taskId === taskId))
  // A running task is reported again when its ports are known.
  const told = (taskId: string) => [...new Set(statesOf(taskId).map(({ status }) => status.state))]
  t.same(told('fast'), ['running'])
  t.same(told('waiting'), ['ready'])
  t.same(told('slow'), ['preparing', 'running'])
  await stop()
})

t.test('a status without an acknowledgement is sent again', async (t) => {
  const { manager, startAgent, until, clock } = world()
  const m1 = manager('m1')
  m1.acknowledges = false
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  const { stop } = startAgent([m1])
  await clock.advance(12_000)
  const sent = m1.heardOf('status')
  t.ok(sent.length >= 2)
  t.ok(new Set(sent.map(({ sequence }) => sequence)).size === sent.length, 'each with a sequence of its own')
  m1.acknowledges = true
  await until(() => m1.state('a') === 'running', 'the newest status to arrive')
  await stop()
})

t.test('a status that is sent again does not displace a newer one', async (t) => {
  const outbox = new StatusOutbox()
  outbox.add('a', statusOf('running'), 0)
  outbox.take(0)
  outbox.add('a', statusOf('failed'), 0)
  outbox.requeue()
  t.match(outbox.take(0)?.updates, [{ taskId: 'a', status: { state: 'failed' } }])
})

t.test('a batch has at most the 500 statuses that managers accept', async (t) => {
  const outbox = new StatusOutbox()
  for (let at = 0; at < 501; at++) outbox.add(`t${at}`, statusOf('running'), 0)
  const first = outbox.take(0)!
  outbox.acknowledge(first.sequence)
  t.same([first.updates.length, outbox.take(0)?.updates.length], [500, 1])
})

t.test('statuses that the old leader has lost reach the new one', async (t) => {
  const { manager, startAgent, until, network } = world()
  const [m1, m2] = [manager('m1'), manager('m2')]
  m1.managers = m2.managers = [m1.address, m2.address]
  m1.acknowledges = false
  m1.assigned = m2.assigned = [assigned(makeTask({ id: 'a' }))]
  const { stop } = startAgent([m1])
  await until(() => m1.heardOf('status').length > 0, 'a report that is lost')
  network.killProcess('m1')
  await until(() => m2.state('a') === 'running', 'the status at the new leader')
  t.notOk(m1.state('a'))
  await stop()
})

t.test('a set in several parts is applied when it is complete', async (t) => {
  const { manager, startAgent, until, engine } = world()
  const m1 = manager('m1')
  m1.assigned = ['a', 'b', 'c'].map((id) => assigned(makeTask({ id })))
  const first = startAgent([m1])
  await until(() => m1.state('c') === 'running', 'three tasks')
  await first.stop()
  const before = engine.containers()
  m1.parts = 3
  const second = startAgent([m1])
  await until(() => m1.sessions === 2 && m1.heardOf('applied').length === 2, 'the whole set')
  t.match(m1.heardOf('applied').at(-1), { sequence: 3 })
  t.strictSame(engine.containers(), before, 'no task was taken for removed in between')
  await second.stop()
})

t.test('after a gap in the increments the worker asks for the complete set', async (t) => {
  const { manager, startAgent, until } = world()
  const m1 = manager('m1')
  const { stop } = startAgent([m1])
  await until(() => m1.sessions === 1, 'a session')
  m1.assign([assigned(makeTask({ id: 'a' }))], [], 1)
  await until(() => m1.heardOf('resync').length === 1, 'a resync')
  await until(() => m1.state('a') === 'running', 'the task of the COMPLETE set')
  m1.assign([assigned(makeTask({ id: 'b' }))])
  await until(() => m1.state('b') === 'running', 'an increment after it')
  t.equal(m1.heardOf('resync').length, 1)
  t.equal(m1.sessions, 1, 'in the same session')
  await stop()
})

t.test('a worker follows redirects to the leader and stores all managers', async (t) => {
  const { manager, startAgent, until, storage, clock } = world()
  const [m1, m2, m3] = [manager('m1'), manager('m2'), manager('m3')]
  m1.managers = m2.managers = m3.managers = [m1.address, m2.address, m3.address]
  m1.mode = { kind: 'redirects', leader: m3.address }
  m2.mode = { kind: 'redirects', leader: undefined }
  const first = startAgent([m2, m1])
  await until(() => first.agent.connectedTo?.nodeId === 'm3', 'a session with the leader')
  t.ok(clock.nowMs() < 1_000, `found after ${clock.nowMs()} ms`)
  await first.stop()
  t.strictSame(
    (await storage.open()).managers.map(({ nodeId }) => nodeId),
    ['m1', 'm2', 'm3'],
  )
  const second = startAgent([])
  await until(() => m3.sessions === 2, 'a session again, from memory alone')
  t.match(m3.heardOf('hello').at(-1), { previousSessionId: 'm3-session-1' })
  await second.stop()
})

t.test('managers that redirect to each other are not asked in a tight loop', async (t) => {
  const { manager, startAgent, clock } = world()
  const [m1, m2] = [manager('m1'), manager('m2')]
  m1.managers = m2.managers = [m1.address, m2.address]
  m1.mode = { kind: 'redirects', leader: m2.address }
  m2.mode = { kind: 'redirects', leader: m1.address }
  const { stop } = startAgent([m1, m2])
  await clock.advance(60_000)
  const hellos = m1.heardOf('hello').length + m2.heardOf('hello').length
  t.ok(hellos > 15 && hellos < 60, `${hellos} hellos in a minute`)
  await stop()
})

t.test('a worker finds the next leader within half a second after a crash of the old one', async (t) => {
  for (let seed = 1; seed <= quickOrFull(5, 20); seed++) {
    const { manager, startAgent, until, network, clock } = world({ seed })
    const [m1, m2, m3] = [manager('m1'), manager('m2'), manager('m3')]
    m1.managers = m2.managers = m3.managers = [m1.address, m2.address, m3.address]
    m2.mode = m3.mode = { kind: 'redirects', leader: m1.address }
    const { stop, agent } = startAgent([m1])
    await until(() => agent.connectedTo !== undefined, 'a session')
    network.killProcess('m1')
    m2.mode = m3.mode = { kind: 'redirects', leader: undefined }
    clock.setTimer(300, () => {
      m2.mode = { kind: 'leads' }
      m3.mode = { kind: 'redirects', leader: m2.address }
    })
    const killedMs = clock.nowMs()
    await until(() => m2.sessions === 1, 'a session with the new leader')
    t.ok(clock.nowMs() - killedMs < 900, `seed ${seed}: ${Math.round(clock.nowMs() - killedMs)} ms`)
    await stop()
  }
})

t.test('a worker leaves a silent manager for another', async (t) => {
  const { manager, startAgent, until, network, clock } = world()
  const [m1, m2] = [manager('m1'), manager('m2')]
  m1.managers = m2.managers = [m1.address, m2.address]
  const { stop, agent } = startAgent([m1])
  await until(() => agent.connectedTo !== undefined, 'a session')
  const cutMs = clock.nowMs()
  network.faults = { ...network.faults, stallMs: [100_000, 100_000] }
  for (const host of ['worker1', 'm2']) network.cut(host, 'm1')
  await until(() => m2.sessions === 1, 'a session with another')
  t.ok(clock.nowMs() - cutMs < 8_000)
  m2.answersHeartbeats = false
  network.healAll()
  await until(() => m1.sessions === 2, 'away from the one that does not answer')
  await stop()
})

t.test('an invalid frame, or one of another version, ends the session but not the worker', async (t) => {
  const { manager, startAgent, until } = world()
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  const { stop } = startAgent([m1])
  for (const [at, nonsense] of [[99, { kind: 'heartbeat-ack' }], 'nonsense', [1, { kind: 'unheard-of' }]].entries()) {
    await until(() => m1.sessions === at + 1, 'a session')
    m1.sendRaw(nonsense)
    await until(() => m1.closes.length === at + 1, 'its end')
    t.equal(m1.closes.at(-1)?.code, SESSION_CLOSE.malformed)
  }
  await until(() => m1.state('a') === 'running', 'work goes on')
  await stop()
})

t.test('the agent of a removed node ends with NODE_REMOVED; containers are removed on request', async (t) => {
  const { manager, startAgent, until, engine, clock } = world()
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  const { ended, agent } = startAgent([m1])
  await until(() => m1.state('a') === 'running', 'a running task')
  m1.close(SESSION_CLOSE.removed, 'the node was removed')
  const code = await clock.wait(
    ended.then(() => undefined, errorCode),
    LIMIT_MS,
  )
  t.equal(code, 'NODE_REMOVED')
  t.match(engine.containers(), [{ state: 'running' }])
  await clock.wait(agent.removeContainers({ signal: new AbortController().signal }), LIMIT_MS)
  t.strictSame(engine.containers(), [])
})

t.test('containers keep running without managers and through a restart of the worker', async (t) => {
  const { manager, startAgent, until, engine, network, clock } = world()
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' })), assigned(makeTask({ id: 'gone' }))]
  const first = startAgent([m1])
  await until(() => m1.state('a') === 'running' && m1.state('gone') === 'running', 'running tasks')
  const before = engine.containers()
  network.cut('worker1', 'm1')
  await clock.advance(120_000)
  t.strictSame(engine.containers(), before)
  await first.stop()
  t.strictSame(engine.containers(), before)

  const second = startAgent([m1])
  await clock.advance(60_000)
  t.strictSame(engine.containers(), before, 'restarted without any manager')
  m1.assigned = m1.assigned.slice(0, 1)
  engine.crash('a', 9)
  network.healAll()
  await until(() => m1.state('a') === 'failed', 'what happened meanwhile')
  t.match(m1.statuses.get('a'), { message: 'started', error: 'task: non-zero exit (9)' })
  await until(() => engine.containers().length === 1, 'the task that is assigned no more to be removed')
  await second.stop()
})

t.test('a worker that has lost its disk keeps healthy containers and removes unassigned ones', async (t) => {
  const { manager, startAgent, until, engine, clock, storage } = world()
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' })), assigned(makeTask({ id: 'b' }))]
  const first = startAgent([m1])
  await until(() => m1.state('a') === 'running' && m1.state('b') === 'running', 'running tasks')
  await first.stop()
  const [kept] = engine.containers()
  await storage.write(
    (await storage.open()).assigned.map((one) => ({
      kind: 'removed',
      key: { kind: 'task', id: one.kind === 'task' ? one.task.id : '' },
    })),
  )
  m1.assigned = [assigned({ ...makeTask({ id: 'a' }), status: m1.statuses.get('a')! })]
  const second = startAgent([m1])
  await until(() => engine.containers().length === 1, 'the container of no task to be removed')
  await clock.advance(5_000)
  t.strictSame(engine.containers(), [kept], 'the other runs on')
  t.equal(m1.state('a'), 'running')
  await second.stop()
})

t.test('a worker whose storage is older than the cluster runs no forgotten task again', async (t) => {
  const { manager, startAgent, until, engine, clock, storage, network } = world()
  const m1 = manager('m1')
  await storage.open()
  await storage.write([{ kind: 'assigned', assigned: assigned(makeTask({ id: 'forgotten' })) }])
  await storage.close()
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  network.cut('worker1', 'm1')
  const { stop } = startAgent([m1])
  await clock.advance(10_000)
  t.equal(engine.containers().length, 0)
  network.healAll()
  await until(() => m1.state('a') === 'running', 'the present task')
  t.equal(engine.containers().length, 1)
  await stop()
})

t.test('a restart of the engine fails its tasks; with live-restore they keep running', async (t) => {
  const { manager, startAgent, until, engine, clock } = world()
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  const { stop } = startAgent([m1])
  await until(() => m1.state('a') === 'running', 'a running task')
  const before = engine.containers()
  engine.goDown({ liveRestore: true })
  await clock.advance(5_000)
  engine.goUp()
  await clock.advance(5_000)
  t.strictSame(engine.containers(), before)
  t.equal(m1.state('a'), 'running')

  engine.goDown()
  m1.assign([assigned(makeTask({ id: 'b' }))])
  await clock.advance(5_000)
  t.equal(m1.state('b'), 'preparing', 'a task that comes meanwhile waits for the engine')
  engine.goUp()
  await until(() => m1.state('a') === 'failed', 'the killed task to be told')
  t.equal(m1.statuses.get('a')?.error, 'task: non-zero exit (255)')
  await until(() => m1.state('b') === 'running', 'the waiting one')
  await stop()
})

t.test('a task waits for its secrets, whose payload and credentials never reach the disk', async (t) => {
  const { manager, startAgent, until, storage, network, clock, engine } = world()
  const m1 = manager('m1')
  const spec = { ContainerSpec: { Image: 'box', Secrets: [{ SecretID: 's1', File: { Name: 'pw' } }] } }
  m1.assigned = [
    assigned(makeTask({ id: 'a', spec })),
    { kind: 'registry-auth', serviceId: 'service1', auth: 'CREDENTIALS' },
  ]
  const first = startAgent([m1])
  await clock.advance(5_000)
  t.equal(m1.state('a'), 'preparing')
  m1.assign([{ kind: 'secret', secret: makeSecret('s1', 'PAYLOAD') }])
  await until(() => m1.state('a') === 'running', 'the task with its secret')
  const bytes = Buffer.concat([...storage.records().values()])
  t.ok(bytes.includes('box'), 'the task is on disk')
  t.notOk(bytes.includes(Buffer.from('PAYLOAD').toString('base64')))
  t.notOk(bytes.includes('PAYLOAD'))
  t.notOk(bytes.includes('CREDENTIALS'))

  m1.assign([assigned(makeTask({ id: 'b', spec: { ...spec }, desiredState: 'ready' }))])
  await until(() => m1.state('b') === 'ready', 'a second one')
  await first.stop()
  network.cut('worker1', 'm1')
  const second = startAgent([m1])
  await clock.advance(2_000)
  engine.destroy('b')
  await clock.advance(2_000)
  t.equal(engine.containers().length, 1, 'what ran runs on without the payload')
  await second.stop()
})

t.test('a task can be stopped although its pull has outlasted a restart of the engine', async (t) => {
  const { manager, startAgent, until, engine, clock } = world({ behaviour: () => ({ pullMs: 600_000 }) })
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  const { stop } = startAgent([m1])
  await until(() => m1.state('a') === 'preparing', 'the pull')
  engine.goDown()
  await clock.advance(5_000)
  engine.goUp()
  await clock.advance(5_000)
  m1.assign([assigned(makeTask({ id: 'a', desiredState: 'shutdown' }))])
  await clock.advance(5_000)
  t.equal(m1.state('a'), 'shutdown')
  await stop()
})

t.test('a pull that a restart interrupts waits for its login', async (t) => {
  const { manager, startAgent, until, network, clock, engine } = world({ behaviour: () => ({ pullMs: 2_000 }) })
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' })), { kind: 'registry-auth', serviceId: 'service1', auth: 'CREDENTIALS' }]
  const first = startAgent([m1])
  await until(() => m1.state('a') === 'preparing', 'the pull')
  await clock.advance(500)
  await first.stop()
  network.cut('worker1', 'm1')
  const second = startAgent([m1])
  await clock.advance(10_000)
  t.equal(engine.containers().length, 0, 'nothing is pulled without it')
  network.heal('worker1', 'm1')
  await until(() => m1.state('a') === 'running', 'the task')
  await second.stop()
})

t.test('a changed description is reported, an unchanged one is not', async (t) => {
  const { manager, startAgent, until, labels, clock } = world()
  const m1 = manager('m1')
  const { stop, agent } = startAgent([m1])
  await until(() => m1.sessions === 1, 'a session')
  await clock.advance(130_000)
  t.equal(m1.heardOf('describe').length, 0)
  labels.disk = 'ssd'
  agent.refreshDescription()
  await until(() => m1.heardOf('describe').length === 1, 'a description')
  t.match(m1.heardOf('describe')[0], { description: { Engine: { Labels: { disk: 'ssd' } } } })
  await stop()
})

t.test('a description that changes while the session begins is reported', async (t) => {
  for (let afterMs = 0; afterMs < 40; afterMs++) {
    const { manager, startAgent, labels, clock } = world()
    const m1 = manager('m1')
    const { stop, agent } = startAgent([m1])
    await clock.advance(afterMs)
    labels.disk = 'ssd'
    agent.refreshDescription()
    await clock.advance(1_000)
    const last = [...m1.heardOf('hello'), ...m1.heardOf('describe')].at(-1)
    t.equal(last?.description.Engine?.Labels?.disk, 'ssd', `after ${afterMs} ms`)
    await stop()
  }
})

t.test('a worker asks a 0.9.0 leader for withdrawals, rows and a pace', async (t) => {
  const { manager, startAgent, until } = world()
  const m1 = manager('m1')
  const { stop } = startAgent([m1])
  await until(() => m1.heardOf('heartbeat').length > 0, 'a heartbeat')
  t.has(m1.heardOf('hello')[0], { awaitsWithdrawals: true, takesRows: true })
  t.has(m1.heardOf('heartbeat')[0], { takesPace: true })
  await stop()
})

t.test('changes of the cluster reach the daemon, and the managers are stored on disk', async (t) => {
  const { manager, startAgent, until, clusterChanges, storage, clock } = world()
  const m1 = manager('m1')
  const { stop } = startAgent([m1])
  await until(() => m1.sessions === 1, 'a session')
  const managers = [m1.address, { nodeId: 'm9', address: 'm9:2377' }]
  m1.tellCluster({ managers, role: 'manager', availability: 'drain', nodeLabels: { a: 'b' }, rootDigest: 'd' })
  await until(() => clusterChanges.length === 1, 'the news')
  t.match(clusterChanges[0], { role: 'manager', availability: 'drain' })
  await clock.advance(10)
  t.strictSame((await storage.open()).managers, managers)
  await stop()
})

t.test('logs are streamed with credit', async (t) => {
  const output = Array.from({ length: 100 }, (_, at) => `line ${at} ${'x'.repeat(100)}`)
  const { manager, startAgent, until, clock } = world({
    behaviour: () => ({ output, exit: { afterMs: 20_000, code: 0 } }),
  })
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  const { stop } = startAgent([m1])
  await until(() => m1.state('a') === 'running', 'a running task')
  const options = { follow: true, tail: undefined, since: '', until: '', stdout: true, stderr: true }
  m1.send({ kind: 'open-stream', streamId: 'stream1', request: { kind: 'task-logs', taskId: 'a', options } })
  await until(() => m1.frames.length === 1, 'the stream to be opened')
  t.strictSame(m1.frames[0], { kind: 'open', streamId: 'stream1' })
  const receivedBytes = () => m1.frames.reduce((sum, frame) => sum + (frame.kind === 'data' ? frame.data.length : 0), 0)
  await clock.advance(1_000)
  t.equal(receivedBytes(), 0, 'nothing without credit')
  m1.frame({ kind: 'credit', bytes: 1_000 })
  await clock.advance(1_000)
  t.equal(receivedBytes(), 1_000)
  m1.frame({ kind: 'credit', bytes: 1_000_000 })
  await until(() => m1.frames.at(-1)?.kind === 'end', 'the end, with the container')
  t.ok(receivedBytes() > 100 * 100)

  m1.frames.length = 0
  const nowhere = { kind: 'task-logs', taskId: 'nobody', options } as const
  m1.send({ kind: 'open-stream', streamId: 'stream2', request: nowhere })
  await until(() => m1.frames.length === 2, 'the end of a stream of no task')
  t.strictSame(m1.frames[1], { kind: 'end' })
  await stop()
})

t.test('the log of a running task is an error while the engine is down, and not empty', async (t) => {
  const { manager, startAgent, until, engine } = world()
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a' }))]
  const { stop } = startAgent([m1])
  await until(() => m1.state('a') === 'running', 'a running task')
  engine.goDown({ liveRestore: true })
  const options = { follow: false, tail: undefined, since: '', until: '', stdout: true, stderr: true }
  m1.send({ kind: 'open-stream', streamId: 'stream1', request: { kind: 'task-logs', taskId: 'a', options } })
  await until(() => m1.frames.length === 2, 'the end of the stream')
  t.match(m1.frames[1], { kind: 'error', code: 'ENGINE_UNAVAILABLE' })
  await stop()
})

t.test('a stream opens although the leader or a follower needs five seconds to accept it', async (t) => {
  const { manager, startAgent, until, clock, network } = world()
  const direct = network.dialer('worker1')
  network.dialer = () => ({
    dial: async (options) => {
      if (options.path !== '/bulk') return direct.dial(options)
      await sleep(clock, Math.min(options.timeoutMs, 5_000))
      if (options.timeoutMs < 5_000) throw timedOut(options.address)
      return direct.dial(options)
    },
  })
  const [m1, m2] = [manager('m1'), manager('m2')]
  const { stop } = startAgent([m1])
  await until(() => m1.heardOf('applied').length > 0, 'a session')
  for (const asker of [m1, m2]) {
    const startMs = clock.nowMs()
    const request = { kind: 'delete-logs', serviceName: 'web' } as const
    m1.send({ kind: 'open-stream', streamId: 's', request, ...(asker === m2 && { manager: m2.address }) })
    await until(() => asker.frames.length > 0, 'the stream to be opened')
    t.ok(clock.nowMs() - startMs < 10_000, 'while the manager still waits')
  }
  await stop()
})

t.test('a followed log that is opened before its container starts has the lines of that container', async (t) => {
  const { manager, startAgent, until, clock } = world({
    behaviour: () => ({ output: ['first line'], exit: { afterMs: 20_000, code: 0 } }),
  })
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'a', desiredState: 'ready' }))]
  const { stop } = startAgent([m1])
  await until(() => m1.state('a') === 'ready', 'a created container')
  const options = { follow: true, tail: undefined, since: '', until: '', stdout: true, stderr: true }
  m1.send({ kind: 'open-stream', streamId: 'stream1', request: { kind: 'task-logs', taskId: 'a', options } })
  await until(() => m1.frames.length === 1, 'the stream to be opened')
  m1.frame({ kind: 'credit', bytes: 1_000 })
  await clock.advance(1_000)
  m1.assign([assigned(makeTask({ id: 'a' }))])
  await until(() => m1.frames.at(-1)?.kind === 'end', 'the end, with the container')
  t.match(
    Buffer.concat(m1.frames.flatMap((frame) => (frame.kind === 'data' ? [frame.data] : []))).toString(),
    'first line',
  )
  await stop()
})

t.test('a stop announces a minute, leaving the cluster none', async (t) => {
  for (const leaves of [false, true]) {
    const { manager, startAgent, until } = world()
    const m1 = manager('m1')
    const { agent, stop } = startAgent([m1])
    await until(() => m1.sessions === 1, 'a session')
    if (leaves) agent.announceLeave()
    await stop()
    await until(() => m1.heardOf('goodbye').length === 1, 'a goodbye')
    t.match(m1.heardOf('goodbye'), [{ graceMs: leaves ? 0 : 60_000 }])
  }
})

t.test('a task starts only when a stopping writer of its volume has ended, unless they are replicas', async (t) => {
  const overlaps = async (change: Partial<Task>, desiredState: Task['desiredState'], mount = {}): Promise<boolean> => {
    const { manager, startAgent, until, engine, clock } = world({
      behaviour: () => ({ stop: { afterMs: 8_000, code: 0 } }),
    })
    const spec = { ContainerSpec: { Image: 'db', Mounts: [{ Source: 'data', Target: '/data', ...mount }] } }
    const m1 = manager('m1')
    m1.assigned = [assigned(makeTask({ id: 'old', spec }))]
    const { stop } = startAgent([m1])
    await until(() => m1.state('old') === 'running', 'the old task')
    const next = { ...makeTask({ id: 'new', spec }), ...change }
    m1.assign([assigned(makeTask({ id: 'old', spec, desiredState })), assigned(next)])
    await clock.advance(4_000)
    const running = engine.containers().filter(({ state }) => state === 'running').length
    m1.assign([], [{ kind: 'task', id: 'old' }])
    await until(() => m1.state('new') === 'running', 'the new task')
    await stop()
    return running === 2
  }
  t.equal(await overlaps({}, 'remove'), false, 'scaled to 0 and back')
  t.equal(await overlaps({ serviceId: 'renamed' }, 'remove'), false, 'renamed')
  t.equal(await overlaps({ slot: 2 }, 'shutdown'), true, 'another replica')
  t.equal(await overlaps({}, 'running'), true, 'start-first')
  t.equal(await overlaps({ soleWriterOf: ['data'] }, 'running'), false, 'start-first with one writer')
  const [bind, other] = [{ Type: 'bind', Source: '/srv/db' }, { serviceId: 'other' }]
  t.equal(await overlaps(other, 'remove', bind), false, 'renamed, on a bind mount')
  t.equal(await overlaps(other, 'shutdown', bind), true, 'the update of a service that shares the folder')
  t.equal(await overlaps({ ...other, origin: { kind: 'restart' } }, 'remove', bind), true, 'a restart')
})

t.test('a writer waits for a stopping container whose assignment the worker has lost', async (t) => {
  const { manager, startAgent, until, engine, clock, storage } = world({
    behaviour: () => ({ stop: { afterMs: 8_000, code: 0 } }),
  })
  const spec = { ContainerSpec: { Image: 'db', Mounts: [{ Source: 'data', Target: '/data' }] } }
  const m1 = manager('m1')
  m1.assigned = [assigned(makeTask({ id: 'old', spec }))]
  const first = startAgent([m1])
  await until(() => m1.state('old') === 'running', 'the old task')
  await first.stop()
  await storage.write([{ kind: 'removed', key: { kind: 'task', id: 'old' } }])
  m1.assigned = [assigned(makeTask({ id: 'new', spec }))]
  const second = startAgent([m1])
  await clock.advance(4_000)
  t.equal(engine.containers().filter(({ state }) => state === 'running').length, 1)
  await until(() => m1.state('new') === 'running', 'the new task')
  await second.stop()
})
