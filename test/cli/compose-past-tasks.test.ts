// Which tasks `compose start` ignores while it waits.

import t from 'tap'
import { pastTasks } from '../../src/cli/commands/compose/past-tasks.ts'
import { taskJson } from '../../src/manager/render/render.ts'
import { aTask } from '../support/objects.ts'

t.test('no exit from before the stop counts, unless the slot had completed with it', async (t) => {
  const slots = [
    ['failed', 'complete', 'shutdown'],
    ['failed', 'complete'],
  ] as const
  const tasks = slots.flatMap((states, slot) =>
    states.map((state, at) => {
      const task = aTask(`${slot + 1}-${state}`, 'web', { slot: slot + 1 })
      return { ...taskJson({ ...task, status: { ...task.status, state } }), CreatedAt: `2026-01-01T00:00:0${at}Z` }
    }),
  )
  t.strictSame([...pastTasks(tasks)].sort(), ['1-complete', '1-failed', '1-shutdown', '2-failed'])
})
