// The simulated operator understands the advice of waiting tasks.

import t from 'tap'
import { gatheringIn } from './data-advice.ts'

t.test('the operator moves a volume by hand if only unused data is in its way', async (t) => {
  const apart = 'waiting for volumes on different nodes (w2/log, w3/data): data cannot move: node w2'
  t.same(gatheringIn(`${apart} has other data under the name data`), ['w3/data', 'w2'])
  t.same(gatheringIn(`${apart} cannot take it: other tasks have their own volume data there`), [])
})
