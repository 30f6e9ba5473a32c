// Runs the simulator of notifications.

import t from 'tap'
import { quickOrFull, soakTest } from '../../support/soak.ts'
import { simulateNotifications } from './notify-simulation.ts'

t.setTimeout(900_000)

t.test('each lasting problem and its end are told once, at a bounded rate', async (t) => {
  t.setTimeout(900_000)
  for (let seed = 1; seed <= quickOrFull(1, 40); seed++) {
    const { failure, marks } = await simulateNotifications({ seed, durationMs: quickOrFull(3, 24) * 3_600_000 })
    t.equal(failure?.message, undefined, `node build/test/sim/main.js notify:${seed}`)
    t.ok(marks['a message with news']! > 5)
  }
})

soakTest('a seed repeats its run', async (t) => {
  const [first, second] = [await simulateNotifications({ seed: 2 }), await simulateNotifications({ seed: 2 })]
  t.equal(first.digest, second.digest)
})
