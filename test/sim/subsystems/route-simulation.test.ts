// Runs the simulator of guarded routes.

import t from 'tap'
import { quickOrFull } from '../../support/soak.ts'
import { simulateRoutes } from './route-simulation.ts'

const SEEDS = quickOrFull([1], [1, 2, 1])

t.test('no worker gets a route without its guard, none loses an open one, and a seed repeats', async (t) => {
  const digests: string[] = []
  for (const seed of SEEDS) {
    const { failure, digest } = await simulateRoutes({ seed })
    t.equal(failure?.message, undefined, `node build/test/sim/main.js routes:${seed}`)
    digests.push(digest)
  }
  t.equal(new Set(digests).size, new Set(SEEDS).size)
})
