// When workers that look for the leader are let in.

import t from 'tap'
import { type LeaderState, SessionGate } from '../../src/manager/session-gate.ts'
import { StallingClock } from '../sim/world/stalling-clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

function afterLeaderLoss(workers: number) {
  const clock = new VirtualClock()
  const manager: { standing: LeaderState } = { standing: 'undecided' }
  const gate = new SessionGate(clock, () => manager.standing)
  const answers: boolean[] = []
  gate.leaderChanged()
  for (let at = 0; at < workers; at++) gate.ask((isAdmitted) => answers.push(isAdmitted))
  return { clock, manager, gate, answers }
}

t.test('workers wait for the election: the winner admits them, and the others turn them away', async (t) => {
  for (const standing of ['leads', 'follows'] as const) {
    const { clock, manager, answers } = afterLeaderLoss(20)
    await clock.advance(500)
    t.strictSame(answers, [])
    manager.standing = standing
    await clock.advance(10)
    t.strictSame(answers, Array(20).fill(standing === 'leads'))
  }
})

t.test('a manager that stays without a leader lets nobody wait', async (t) => {
  const { clock, gate, answers } = afterLeaderLoss(1)
  await clock.advance(1010)
  gate.ask((isAdmitted) => answers.push(isAdmitted))
  await clock.advance(1)
  t.strictSame(answers, [false, false])
})

t.test('other work of the leader runs between the workers of a rush', async (t) => {
  const { clock, manager, answers } = afterLeaderLoss(100)
  manager.standing = 'leads'
  let admittedBefore = 0
  clock.setTimer(0, () => {
    admittedBefore = answers.length
  })
  await clock.advance(1)
  t.strictSame([admittedBefore, answers.length], [8, 100])
})

t.test('a turn admits more calls than handshakes', async (t) => {
  const { clock, manager, gate, answers } = afterLeaderLoss(0)
  for (let at = 0; at < 100; at++) gate.askToCall((isAdmitted) => answers.push(isAdmitted))
  manager.standing = 'leads'
  let admittedBefore = 0
  clock.setTimer(0, () => {
    admittedBefore = answers.length
  })
  await clock.advance(1)
  t.strictSame([admittedBefore, answers.length], [64, 100])
})

t.test('workers wait as long as the leader is busy with those before them', async (t) => {
  const { clock, manager, answers } = afterLeaderLoss(3)
  manager.standing = 'busy'
  await clock.advance(5000)
  t.strictSame(answers, [])
  manager.standing = 'leads'
  await clock.advance(10)
  t.strictSame(answers, [true, true, true])
})

t.test('after a long turn of other work, more workers get in', async (t) => {
  const clock = new VirtualClock()
  const machine = new StallingClock(clock)
  const gate = new SessionGate(machine, () => 'leads')
  let admitted = 0
  machine.stall()
  for (let at = 0; at < 100; at++) gate.ask(() => admitted++)
  await clock.advance(120)
  machine.resume()
  clock.setTimer(0, () => machine.stall())
  await clock.advance(1)
  t.equal(admitted, 20)
})
