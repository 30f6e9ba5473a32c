// Many small jobs share the event loop with other work.

import t from 'tap'
import { SlicedQueue } from '../../src/lib/async/slices.ts'
import type { Clock } from '../../src/lib/time/clock.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

t.test('jobs run once, in order, and a slice in each turn', async (t) => {
  const virtual = new VirtualClock()
  let workedMs = 0
  const clock: Clock = { nowMs: () => workedMs, wallMs: () => 0, setTimer: (...asked) => virtual.setTimer(...asked) }
  const queue = new SlicedQueue(clock, 10)
  const done: string[] = []
  const jobs = [...'abcdef'].map((name) => () => {
    done.push(name)
    workedMs += 4
  })
  for (const job of [...jobs, ...jobs]) queue.add(job)
  t.ok(queue.delete(jobs[1]!))
  clock.setTimer(0, () => done.push('other'))
  await virtual.advance(1)
  t.equal(done.join(' '), 'a c d other e f')
  t.notOk(queue.delete(jobs[0]!))
})

t.test('a job that adds itself waits for the next turn', async (t) => {
  const clock = new VirtualClock()
  const queue = new SlicedQueue(clock)
  const done: string[] = []
  const job = (): void => {
    if (done.push('job') === 1) queue.add(job)
  }
  queue.add(job)
  clock.setTimer(0, () => done.push('other'))
  await clock.advance(1)
  t.equal(done.join(' '), 'job other job')
})
