// Delays that grow with each failure.

import t from 'tap'
import { backoffMs, jitteredMs } from '../../src/lib/async/backoff.ts'
import { SeededRandom } from '../../src/lib/random.ts'

t.test('a delay grows up to its limit, and stays there after any number of retries', async (t) => {
  t.same(
    [0, 1, 2, 3, 5000].map((retries) => backoffMs({ first: 100, max: 500 }, retries)),
    [100, 200, 400, 500, 500],
  )
  t.equal(backoffMs({ first: 100, max: 500, growth: 1.5 }, 2), 225)
})

t.test('jitter takes one random number, and leaves at least half of the delay', async (t) => {
  const [random, twin] = [new SeededRandom(1), new SeededRandom(1)]
  for (let draw = 0; draw < 3; draw++)
    t.equal(Math.round(jitteredMs(1000, random)), Math.round(500 + 500 * twin.float()))
})
