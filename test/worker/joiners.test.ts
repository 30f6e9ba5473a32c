// The order in which a worker stops an owner and the tasks that have joined its network namespace.

import t from 'tap'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

t.test('an owner does not stop while the engine starts a joiner, because that start would fail', async (t) => {
  const { manager, startAgent, until, clock } = world({
    behaviour: ({ id }) => (id === 'joiner' ? { startMs: 5_000 } : {}),
  })
  const m1 = manager('m1')
  const owner = makeTask({ id: 'owner' })
  m1.assigned = [{ kind: 'task', task: owner }]
  const { stop } = startAgent([m1])
  await until(() => m1.state('owner') === 'running', 'the owner')
  m1.assign([{ kind: 'task', task: { ...makeTask({ id: 'joiner' }), joinedTaskId: 'owner' } }])
  await until(() => m1.state('joiner') === 'starting', 'the start of the joiner')
  m1.assign([{ kind: 'task', task: { ...owner, desiredState: 'shutdown' } }])
  await clock.advance(4_000)
  t.equal(m1.state('owner'), 'running')
  await until(() => m1.state('owner') === 'shutdown', 'the end of the owner')
  t.equal(m1.state('joiner'), 'shutdown', 'the joiner has ended first, and has not failed')
  await stop()
})
