// What a worker does about a missing image if its leader is old, or its task ends. test/sim/subsystems/image-simulation.ts has the rest.

import t from 'tap'
import type { WorkerMessage } from '../../src/api/messages/dispatcher.ts'
import { ImageRequests } from '../../src/worker/images/image-requests.ts'

t.test('a task that has ended is not asked for again', async (t) => {
  const [requests, sent, ended] = [new ImageRequests(), [] as WorkerMessage[], new AbortController()]
  const answer = requests.ask({ taskId: 't1' }, ended.signal)
  ended.abort()
  await t.rejects(answer, { code: 'STEP_ABORTED' })
  requests.sessionBegan((message) => sent.push(message))
  t.same(sent, [])
})
