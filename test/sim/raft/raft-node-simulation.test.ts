// Production's driver, storage and transport of Raft with simulated faults. Repeat a failing seed with `node build/test/sim/main.js
// nodes:SEED`.

import t from 'tap'
import { SystemRandom } from '../../../src/lib/random.ts'
import { IS_SOAK, soakTest, variants } from '../../support/soak.ts'
import { simulateNodes } from './raft-node-simulation.ts'

const FIXED_SEEDS = variants([1, 4, 7])
/** New seeds run until this many events have passed. */
const FRESH_EVENTS = 5_000

t.setTimeout(0) // limited by events, because a busy machine is no failure

t.test('complete nodes keep all guarantees with faults and recover, and a seed repeats its run exactly', async (t) => {
  for (const seed of FIXED_SEEDS) {
    const result = await simulateNodes({ seed })
    t.equal(result.failure, undefined, `seed ${seed}`)
    t.ok(result.acknowledged > 0, `seed ${seed} does something`)
    if (IS_SOAK) t.same(await simulateNodes({ seed }), result, `seed ${seed} again`)
  }
})

t.test('complete nodes notice damaged disks and are replaced, and all guarantees hold', async (t) => {
  for (const [damage, seed] of variants([
    ['files', 16],
    ['set back', 9],
  ] as const)) {
    const { failure, damaged } = await simulateNodes({ seed, damage })
    t.equal(failure, undefined, damage)
    t.ok(damaged > 0, damage)
  }
})

soakTest('complete nodes with new seeds keep all guarantees', async (t) => {
  const random = new SystemRandom()
  const first = random.below(2 ** 31)
  let seed = first
  for (let events = 0; events < FRESH_EVENTS; seed++) {
    const result = await simulateNodes({ seed })
    events += result.events
    t.equal(result.failure, undefined, `seed ${seed}`)
  }
  t.comment(`seeds ${first} to ${seed - 1}`)
})
