// The status that a control loop gives a task must replace the stored one.

import t from 'tap'
import { formatTime, parseTime } from '../../src/lib/time/clock.ts'
import { statusAfter } from '../../src/manager/loop/task-status.ts'
import { makeTask } from '../worker/task-factory.ts'

t.test('a second status within one millisecond is newer, also if the clock has fractions', async (t) => {
  const task = makeTask({ id: 'a' })
  const stored = { ...task, status: { ...task.status, timestamp: formatTime(1_000) } }
  for (const nowMs of [900, 1_000, 1_000.8])
    t.equal(parseTime(statusAfter(stored, stored.status, nowMs).timestamp), 1_001, `at ${nowMs}`)
})
