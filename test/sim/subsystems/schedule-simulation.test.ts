// Runs the simulator of schedules.

import t from 'tap'
import { quickOrFull, soakTest } from '../../support/soak.ts'
import { simulateSchedules } from './schedule-simulation.ts'

t.setTimeout(900_000)

t.test('for a year, each due time runs once or is recorded as missed or skipped, and no runs overlap', async (t) => {
  t.setTimeout(900_000)
  for (let seed = 1; seed <= quickOrFull(1, 40); seed++) {
    const { failure, marks } = await simulateSchedules({ seed })
    t.equal(failure?.message, undefined, `node build/test/sim/main.js schedules:${seed}`)
    t.ok(marks['run succeeded']! > 50 && marks['run missed']! > 0, 'jobs have run, and outages have cost runs')
  }
})

soakTest('a seed repeats its run', async (t) => {
  t.setTimeout(900_000)
  const [first, second] = [await simulateSchedules({ seed: 2 }), await simulateSchedules({ seed: 2 })]
  t.equal(first.digest, second.digest)
})
