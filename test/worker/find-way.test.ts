// What a real agent does while its heartbeats get no answer, and how soon it is back after a silence.

import t from 'tap'
import { world } from './agent-world.ts'

async function started(count: number, seed = 1) {
  const made = world({ seed })
  const managers = Array.from({ length: count }, (_, at) => made.manager(`m${at + 1}`))
  const leader = managers[0]!
  for (const manager of managers) {
    manager.managers = managers.map(({ address }) => address)
    manager.pace = { nextMs: 2_000 }
    if (manager !== leader) manager.mode = { kind: 'redirects', leader: leader.address }
  }
  const running = made.startAgent([leader])
  await made.until(() => leader.heardOf('heartbeat').length > 0, 'the first heartbeat')
  await made.clock.advance(10)
  return { ...made, ...running, leader, managers }
}

t.test('a worker takes the one follower that it reaches, a second after its heartbeat', async (t) => {
  const { leader, agent, network, clock } = await started(5)
  for (const name of ['m1', 'm2', 'm3', 'm5']) network.cut('worker1', name)
  await clock.advance(3_100)
  t.equal(agent.connectedTo?.nodeId, 'm4')
  t.equal(leader.sessions, 2)
})

t.test('of several connections that open, one becomes the session and the others close', async (t) => {
  const { leader, network, clock } = await started(5)
  network.cut('worker1', 'm1')
  await clock.advance(3_100)
  t.equal(leader.heardOf('hello').length, 2)
  t.equal(leader.connections - leader.closes.length, 2, 'only the leader’s end of the cut connection is left too')
})

t.test('a leader that answers late keeps its session', async (t) => {
  const { leader, network, clock } = await started(3)
  network.stall('m1')
  await clock.advance(4_500)
  network.resume('m1')
  await clock.advance(20_000)
  t.equal(leader.sessions, 1)
})

t.test('a stuck connection is replaced once, and the next one gets the whole period', async (t) => {
  const { leader, clock } = await started(1)
  leader.answersHeartbeats = false
  await clock.advance(3_100)
  t.equal(leader.sessions, 2)
  await clock.advance(4_800)
  t.equal(leader.sessions, 2)
})

t.test('other messages of the leader are no answer', async (t) => {
  const { leader, clock } = await started(1)
  leader.answersHeartbeats = false
  for (let sent = 0; sent < 31; sent++) {
    leader.send({ kind: 'withdrawn', taskIds: [] })
    await clock.advance(100)
  }
  t.equal(leader.sessions, 2)
})

t.test('a worker is back within 3 s after a silence of any length', async (t) => {
  for (const count of [1, 3])
    for (const silenceMs of [8_000, 40_000, 300_000]) {
      let longestMs = 0
      for (let seed = 1; seed <= 8; seed++) {
        const { leader, managers, network, clock, until, stop } = await started(count, seed)
        for (const { address } of managers) network.cut('worker1', address.nodeId)
        await clock.advance(silenceMs + 250 * seed)
        network.healAll()
        const healedMs = clock.nowMs()
        await until(() => leader.sessions === 2, 'a new session')
        longestMs = Math.max(longestMs, clock.nowMs() - healedMs)
        await stop()
      }
      t.ok(longestMs <= 3_050, `${count} managers, ${silenceMs} ms: ${Math.round(longestMs)} ms`)
    }
})
