// The simulated operator understands the advice of waiting tasks.

import t from 'tap'
import { gatheringIn, usableCopyIn } from './data-advice.ts'

t.test('the operator moves a volume by hand if only unused data is in its way', async (t) => {
  const apart = 'waiting for volumes on different nodes (w2/log, w3/data): data cannot move: node w2'
  t.same(gatheringIn(`${apart} has other data under the name data`), ['w3/data', 'w2'])
  t.same(gatheringIn(`${apart} cannot take it: other tasks have their own volume data there`), [])
})

t.test('the operator passes over a copy whose node cannot take the volume', async (t) => {
  const blocked = '`swarmctl volume move --from-copy w1/data w2` starts, but that node cannot take it yet: it is down'
  t.same(usableCopyIn(`${blocked}; \`swarmctl volume move --from-copy w1/data w3\` starts`), ['w1/data', 'w3'])
  t.same(usableCopyIn(blocked), [])
})
