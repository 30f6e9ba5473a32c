// Waiting by repeated looks.

import t from 'tap'
import { poll } from '../../src/lib/async/poll.ts'
import type { Clock } from '../../src/lib/time/clock.ts'

/** A clock that jumps to each timer. */
function jumpingClock(): Clock {
  let nowMs = 0
  return {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer(delayMs, fire) {
      nowMs += delayMs
      queueMicrotask(fire)
      return { cancel() {} }
    },
  }
}

t.test('only false and undefined let a poll go on', async (t) => {
  const clock = jumpingClock()
  const results = [false, undefined, 0, 1]
  t.equal(await poll(clock, { everyMs: 10 }, () => results.shift()), 0)
  t.equal(clock.nowMs(), 20)
})

t.test('a poll looks once more when its time is over', async (t) => {
  const clock = jumpingClock()
  const looksMs: number[] = []
  t.equal(await poll(clock, { everyMs: 10, withinMs: 20 }, () => void looksMs.push(clock.nowMs())), undefined)
  t.same(looksMs, [0, 10, 20])
})

t.test('a signal or an error ends a poll', async (t) => {
  const clock = jumpingClock()
  const stop = new AbortController()
  t.equal(await poll(clock, { everyMs: 10, signal: stop.signal }, () => stop.abort()), undefined)
  t.equal(clock.nowMs(), 0)
  await t.rejects(
    poll(clock, { everyMs: 10 }, () => Promise.reject(new Error('broken'))),
    /broken/,
  )
})
