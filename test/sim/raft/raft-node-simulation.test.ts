// Production's driver, storage and transport of Raft with simulated faults. Repeat a failing seed with `node build/test/sim/main.js
// nodes:SEED`.

import t from 'tap'
import { quickOrFull } from '../../support/soak.ts'
import { runUntraced } from '../../support/untraced.ts'
import { simulateNodes } from './raft-node-simulation.ts'

runUntraced(t)
t.setTimeout(0) // limited by events, because a busy machine is no failure

t.test('complete nodes keep all guarantees with faults and recover', async (t) => {
  const { failure, acknowledged } = await simulateNodes({ seed: quickOrFull(1, 4) })
  t.equal(failure, undefined)
  t.ok(acknowledged > 0, 'the seed does something')
})

t.test('complete nodes notice damaged disks and are replaced, and all guarantees hold', async (t) => {
  const { failure, damaged } = await simulateNodes({
    seed: quickOrFull(16, 9),
    damage: quickOrFull('files', 'set back'),
  })
  t.equal(failure, undefined)
  t.ok(damaged > 0)
})
