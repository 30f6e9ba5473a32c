// Both ends of standby connections: a real agent, and managers that the test controls apart from their `Standbys`.

import t from 'tap'
import { type Assigned, DISPATCHER_PROTOCOL_VERSION, STANDBY_CALL } from '../../src/api/messages/dispatcher.ts'
import type { Task } from '../../src/api/objects.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

const FENCED: Assigned = { kind: 'task', task: { ...makeTask({ id: 'a' }), stopAloneAfterMs: 10_000 } satisfies Task }

async function started(pace = {}) {
  const made = world()
  const [m1, m2, m3] = [made.manager('m1'), made.manager('m2'), made.manager('m3')]
  for (const manager of [m1, m2, m3]) {
    manager.managers = [m1.address, m2.address, m3.address]
    manager.pace = pace
    if (manager !== m1) manager.mode = { kind: 'redirects', leader: m1.address }
  }
  const running = made.startAgent([m1])
  await made.clock.advance(1_100)
  const held = (): readonly number[] => [m1, m2, m3].map(({ standbys }) => standbys.size)
  return { ...made, ...running, m1, m2, m3, held }
}

t.test('a worker leaves a silent leader as soon as another one calls, and needs no new connection', async (t) => {
  const { m1, m2, held, agent, network, clock, stop } = await started()
  t.same(held(), [0, 1, 1])
  network.cut('worker1', 'm1')
  const { connections } = m2
  m2.lead()
  await clock.advance(20)
  t.equal(agent.connectedTo?.nodeId, 'm2')
  t.equal(m2.connections, connections)
  network.healAll()
  m1.mode = { kind: 'redirects', leader: m2.address }
  await clock.advance(1_100)
  t.same(held(), [1, 0, 1])
  await stop()
  await clock.advance(20)
  t.same(held(), [0, 0, 0])
})

t.test('a worker follows a call with a field of a later version, and ignores other messages', async (t) => {
  const { m2, agent, clock } = await started()
  m2.mode = { kind: 'leads' }
  m2.standby!.send(encode([DISPATCHER_PROTOCOL_VERSION, { kind: 'later' }]))
  m2.standby!.send(Uint8Array.of(0x92))
  await clock.advance(20)
  t.equal(agent.connectedTo?.nodeId, 'm1')
  m2.standby!.send(encode([DISPATCHER_PROTOCOL_VERSION, { ...STANDBY_CALL, term: 7 }]))
  await clock.advance(20)
  t.equal(agent.connectedTo?.nodeId, 'm2')
})

t.test('a call from a manager that has lost its leadership again leads back to the leader', async (t) => {
  const { m1, m2, held, agent, clock } = await started()
  m2.standbys.callAll()
  await clock.advance(1_200)
  t.equal(agent.connectedTo?.nodeId, 'm1')
  t.equal(m1.sessions, 2)
  t.same(held(), [0, 1, 1])
})

t.test('a worker that is not called finds the leader by itself', async (t) => {
  const { m3, agent, network, clock } = await started()
  network.killProcess('m1')
  m3.mode = { kind: 'leads' }
  await clock.advance(1_000)
  t.equal(agent.connectedTo?.nodeId, 'm3')
  t.equal(m3.standbys.size, 0)
})

t.test('standby connections follow the list of managers, and come again after they were closed', async (t) => {
  const { m1, m2, held, clock } = await started()
  m2.standbys.closeAll()
  await clock.advance(1_100)
  t.same(held(), [0, 1, 1])
  m1.tellCluster({ managers: [m1.address, m2.address] })
  await clock.advance(60_000)
  t.same(held(), [0, 1, 0])
})

t.test('heartbeats are quiet only while the worker would be called, and has no fenced task', async (t) => {
  const { m1, network, clock } = await started({ nextMs: 2_000, quietMs: 2_000 })
  /** `.` is a quiet heartbeat */
  const beats = async (count: number): Promise<string> => {
    const before = m1.heardOf('heartbeat').length
    await clock.until(() => m1.heardOf('heartbeat').length === before + count, 2_100 * count, 'the heartbeats')
    return m1
      .heardOf('heartbeat')
      .slice(before)
      .map(({ quiet }) => (quiet ? '.' : '?'))
      .join('')
  }
  t.equal(await beats(9), '...?...?.')
  t.equal(m1.sessions, 1)
  m1.assign([FENCED])
  t.equal(await beats(4), '????')
  m1.assign([], [{ kind: 'task', id: 'a' }])
  t.equal(await beats(2), '?.')
  network.killProcess('m3')
  t.equal(await beats(4), '????')
})

t.test('a worker with quiet heartbeats still leaves a leader that answers none', async (t) => {
  const { m1, clock } = await started({ nextMs: 2_000, quietMs: 2_000 })
  m1.answersHeartbeats = false
  await clock.advance(12_500)
  t.equal(m1.sessions, 2)
})

t.test('only a worker that resumes, and has no fenced task, lets its assignments wait', async (t) => {
  const { m1, clock } = await started()
  const mayWait = async (set: readonly Assigned[]): Promise<boolean | undefined> => {
    m1.send({
      kind: 'assignments',
      complete: true,
      more: false,
      sequence: 1,
      set,
      removed: [],
      summary: { digests: [['net', 1]] },
    })
    m1.close(1000)
    await clock.advance(500)
    return m1.heardOf('hello').at(-1)?.mayWait
  }
  t.equal(m1.heardOf('hello')[0]?.mayWait, false)
  t.equal(await mayWait([]), true)
  t.equal(await mayWait([FENCED]), false)
})
