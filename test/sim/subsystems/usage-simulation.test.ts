// Runs the simulator of usage.

import t from 'tap'
import { quickOrFull } from '../../support/soak.ts'
import { simulateUsage } from './usage-simulation.ts'

const SEEDS = quickOrFull([1], [1, 2, 3, 1])

t.test('usage is what the tasks use, its sums agree, and a seed repeats', async (t) => {
  const digests: string[] = []
  for (const seed of SEEDS) {
    const { failure, digest, comparisons } = await simulateUsage({ seed })
    t.equal(failure?.message, undefined, `node build/test/sim/main.js usage:${seed}`)
    t.ok(comparisons > 0)
    digests.push(digest)
  }
  t.equal(new Set(digests).size, new Set(SEEDS).size)
})
