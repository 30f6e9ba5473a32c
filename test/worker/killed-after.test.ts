// A worker tells that a task was killed after its grace period, and takes no other end for that.

import t from 'tap'
import type { TaskStatus } from '../../src/api/objects.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { killedAfterMs } from '../../src/worker/tasks/killed-after.ts'
import type { Behaviour } from '../sim/machine/simulated-engine.ts'
import { world } from './agent-world.ts'
import { makeTask } from './task-factory.ts'

const DEAF = { afterMs: 600_000, code: 0 }

function taskWith(graceMs: number) {
  return { ...makeTask({ id: 'a' }), spec: { ContainerSpec: { Image: 'web', StopGracePeriod: graceMs * 1e6 } } }
}

async function stopped(graceMs: number, stop: NonNullable<Behaviour['stop']>, killAtMs?: number): Promise<TaskStatus> {
  const { manager, startAgent, until, engine, clock } = world({ behaviour: () => ({ stop }) })
  const task = taskWith(graceMs)
  const m1 = manager('m1')
  m1.assigned = [{ kind: 'task', task }]
  if (killAtMs) engine.onStopSignal = () => void clock.setTimer(killAtMs, () => engine.kill('a'))
  startAgent([m1])
  await until(() => m1.state('a') === 'running', 'the start')
  m1.assign([{ kind: 'task', task: { ...task, desiredState: 'shutdown' } }])
  await until(() => m1.state('a') === 'shutdown', 'the end')
  return m1.statuses.get('a')!
}

t.test('a task that outlasts its grace period says so, without an error or a cause', async (t) => {
  const { killedAfterMs, error, cause } = await stopped(3_000, DEAF)
  t.strictSame({ killedAfterMs, error, cause }, { killedAfterMs: 3_000, error: '', cause: undefined })
})

t.test('no other end of a stop counts', async (t) => {
  t.equal((await stopped(3_000, { afterMs: 3_000, code: 143 })).killedAfterMs, undefined, 'just in time')
  t.equal((await stopped(0, DEAF)).killedAfterMs, undefined, 'no grace period')
  t.equal((await stopped(3_000, DEAF, 1_000)).killedAfterMs, undefined, 'docker kill')
})

t.test('a kill for memory during the stop does not count, and an earlier one hides nothing', async (t) => {
  const before = { exitCode: 0 } as ObservedContainer
  const after = { ...before, exitCode: 137, outOfMemory: { LimitBytes: 1024 } }
  t.equal(killedAfterMs(taskWith(1_000), { before, after, tookMs: 1_100 }), undefined)
  t.equal(killedAfterMs(taskWith(1_000), { before: { ...after, exitCode: 0 }, after, tookMs: 1_100 }), 1_000)
})
