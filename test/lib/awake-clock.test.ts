// A clock that leaves out the stalls of its process.

import t from 'tap'
import { AwakeClock, LOOKS, realClock } from '../../src/lib/time/awake-clock.ts'
import { untilMultipleMs } from '../../src/lib/time/clock.ts'
import { StallingClock } from '../sim/world/stalling-clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

function world(lookMs: number = LOOKS.close) {
  const time = new VirtualClock()
  const machine = new StallingClock(time)
  const stall = async (durationMs: number): Promise<void> => {
    machine.stall()
    await time.advance(durationMs)
    machine.resume()
    await time.advance(0)
  }
  return { time, clock: AwakeClock.of(machine, lookMs), stall }
}

t.test('a stall counts towards no timer and no duration, but on the real clock it does', async (t) => {
  const { time, clock, stall } = world()
  const fired: string[] = []
  clock.setTimer(5_000, () => fired.push('awake'))
  realClock(clock).setTimer(5_000, () => fired.push('real'))
  await time.advance(1_000)
  await stall(60_000)
  t.same(fired, ['real'])
  t.equal(clock.nowMs(), 1_750)
  t.same(clock.stalls, [{ endMs: time.wallMs(), durationMs: 60_000 }])
  await time.advance(3_249)
  t.same(fired, ['real'])
  await time.advance(1)
  t.same(fired, ['real', 'awake'])
  t.equal(time.nextMs(), undefined, 'a clock without timers does not wake its process')
})

t.test('a worker looks every two seconds, and more closely once it is a manager', async (t) => {
  const { time, clock, stall } = world(LOOKS.relaxed)
  clock.setTimer(60_000, () => {})
  t.equal(time.nextMs(), 2_000)
  await time.advance(3_900)
  t.same([clock.nowMs(), clock.stalls], [3_900, []], 'its long gaps are no stalls')
  await stall(10_000)
  t.equal(clock.nowMs(), 6_150)
  await time.advance(900)
  t.equal(AwakeClock.of(clock), clock)
  AwakeClock.of(clock, LOOKS.relaxed)
  await stall(10_000)
  t.equal(clock.nowMs(), 7_800)
})

t.test('a timer that a stall has put off can be cancelled', async (t) => {
  const { time, clock, stall } = world()
  const timer = clock.setTimer(1_000, () => t.fail('it fired'))
  await stall(2_000)
  timer.cancel()
  timer.cancel()
  t.equal(time.nextMs(), undefined)
})

t.test('time passes for a process that is always late', async (t) => {
  const { clock, stall } = world()
  let hasFired = false
  clock.setTimer(2_000, () => {
    hasFired = true
  })
  for (let turn = 0; turn < 4; turn++) await stall(3_000)
  t.ok(hasFired)
})

t.test('a jump of the wall clock alone is listed as a stall and moves no timer', async (t) => {
  const { time, clock } = world()
  clock.setTimer(5_000, () => {})
  time.setAhead(3_600_000)
  t.match(clock.stalls, [{ durationMs: 3_600_000 }])
  time.setAhead(-7_200_000)
  await time.advance(1_000)
  t.equal(clock.stalls.length, 1)
  t.equal(clock.nowMs(), 1_000)
})

t.test('loops with different periods and beginnings wake up together, and only once for an early timer', async (t) => {
  t.equal(1_234 + untilMultipleMs(1_234, 2_000), 1_777 + untilMultipleMs(1_777, 500))
  t.equal(untilMultipleMs(1_999.2, 500), 501)
})
