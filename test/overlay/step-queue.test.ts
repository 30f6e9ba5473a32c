// The queue of the data plane's steps.

import t from 'tap'
import { StepQueue } from '../../src/overlay/report/step-queue.ts'

t.test('a step that is requested as soon as the last one has ended runs too', async (t) => {
  let steps = 0
  const queue = new StepQueue(async () => {
    steps++
  })
  await queue.take(undefined)
  void queue.take(undefined)
  await queue.settled()
  t.equal(steps, 2)
})
