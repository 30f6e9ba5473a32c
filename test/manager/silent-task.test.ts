// What data planes are told about a task on a node that is down.

import t from 'tap'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { silenceOf } from '../../src/manager/dispatcher/silent-task.ts'
import { replicatedSpec } from './support/small-cluster.ts'
import { start } from './support/volume-cluster.ts'

const CASES: Readonly<Record<string, readonly [ServiceSpec, single: boolean]>> = {
  'a single replica': [replicatedSpec(1), true],
  'one of several replicas': [replicatedSpec(3), false],
  'the task of a global service': [{ ...replicatedSpec(1), Mode: { Global: {} } }, false],
  'the task of a job': [
    replicatedSpec(1, { image: 'ok:exit=600000', Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } } }),
    false,
  ],
}

for (const [name, [spec, single]] of Object.entries(CASES))
  t.test(`${name} ${single ? 'loses' : 'keeps'} its clients when another task serves`, async (t) => {
    const c = await start(spec)
    const { id } = c.store.tasksOfNode('n1')[0]!
    await c.takeDown('n1')
    await c.clock.advance(120_000)
    const silence = silenceOf(c.store, c.store.get('task', id)!)
    t.same([silence.replaced, silence.single ?? false], [true, single])
  })
