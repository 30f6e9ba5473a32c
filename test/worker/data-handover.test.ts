// The data of a database moves from its anonymous volume at the end of its task, and at no other time.

import t from 'tap'
import { databaseVolumeMount } from '../../src/api/mounts/database-volumes.ts'
import type { TaskState } from '../../src/api/spec.ts'
import type { Databases, ObservedContainer } from '../../src/worker/executor.ts'
import { DataHandover } from '../../src/worker/tasks/data-handover.ts'
import type { Step } from '../../src/worker/tasks/next-step.ts'
import { NO_STATUS, newEntry, type TaskEntry } from '../../src/worker/tasks/task-entry.ts'
import { makeTask } from './task-factory.ts'

const EXITED: ObservedContainer = {
  taskId: 'db',
  containerId: 'c',
  state: 'exited',
  pid: 0,
  exitCode: 1,
  error: '',
  health: 'none',
  ports: [],
  volumes: 'anonymous',
}
const FAILURE: Step = { kind: 'report', state: 'failed', message: '', error: 'exit' }
const REMOVAL: Step = { kind: 'remove', container: EXITED }

function entryOf(state: TaskState, container = EXITED, Mounts = [databaseVolumeMount('db', {}, '/data')]): TaskEntry {
  const task = makeTask({ id: 'db', spec: { ContainerSpec: { Mounts } } })
  return { ...newEntry('db', container), task, status: { ...NO_STATUS, state } }
}

/** Whether the step waits at first, and whether it still does when the entry is poked. */
function waits(
  entry: TaskEntry,
  step: Step,
  keep = (): Promise<void> => Promise.resolve(),
): Promise<readonly boolean[]> {
  return new Promise((resolve) => {
    const handover: DataHandover = new DataHandover({
      executor: { databases: { keep } as Partial<Databases> as Databases },
      poke: () => resolve([true, handover.holdsBack(entry, step)]),
      log: { warn: () => {} },
    })
    if (!handover.holdsBack(entry, step)) resolve([false])
  })
}

t.test('the end of a task waits for the move', async (t) => {
  t.same(await waits(entryOf('running'), FAILURE), [true, false])
  t.same(await waits(entryOf('running'), REMOVAL), [true, false], 'also if its assignment has gone')
  t.same(await waits(entryOf('running'), FAILURE, () => Promise.reject(new Error('no engine'))), [true, false])
})

t.test('other data stays where it is', async (t) => {
  t.same(await waits(entryOf('running'), { kind: 'restart', container: EXITED }), [false], 'a restart needs it')
  t.same(await waits(entryOf('failed'), REMOVAL), [false], 'that of the task history is outdated')
  t.same(await waits(entryOf('running', { ...EXITED, volumes: 'named' }), FAILURE), [false])
  t.same(await waits(entryOf('running', EXITED, []), FAILURE), [false], 'another program')
})
