// Runs the simulator of kept logs.

import t from 'tap'
import { quickOrFull } from '../../support/soak.ts'
import { simulateLogs } from './log-simulation.ts'

const SEEDS = quickOrFull([1], [1, 2, 3, 1])

t.test('kept logs stay bounded, fair, whole and deleted through crashes, and a seed repeats', async (t) => {
  const digests: string[] = []
  for (const seed of SEEDS) {
    const { failure, digest, quietLogs } = await simulateLogs({ seed })
    t.equal(failure?.message, undefined, `node build/test/sim/main.js logs:${seed}`)
    t.ok(quietLogs > 0)
    digests.push(digest)
  }
  t.equal(new Set(digests).size, new Set(SEEDS).size)
})
