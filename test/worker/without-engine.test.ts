// What becomes of a task whose process has ended while its engine is away.

import t from 'tap'
import type { RestartPolicy } from '../../src/api/spec.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { type Outcome, outcomeWithoutEngine } from '../../src/worker/tasks/without-engine.ts'
import { aTask, statusOf } from '../support/objects.ts'

const CONTAINER: ObservedContainer = {
  taskId: 't',
  containerId: 'c',
  state: 'running',
  pid: 7,
  exitCode: 0,
  error: '',
  health: 'none',
  ports: [],
}

function fateOfListener(RestartPolicy: RestartPolicy, hasLiveRestore: boolean): Outcome {
  const task = aTask('t', 's', { spec: { ContainerSpec: { Image: 'busybox' }, RestartPolicy } })
  const status = { ...statusOf('running'), listeningPorts: [80] }
  const known = { taskId: 't', task, status, container: CONTAINER, hasTriedStart: true, hasStep: false }
  return outcomeWithoutEngine(known, false, { hasLiveRestore, isShuttingDown: false })
}

t.test('a program that may have completed waits for its exit code, also if it has listened', async (t) => {
  t.equal(fateOfListener({ Condition: 'on-failure' }, true), 'unsettled')
  t.equal(fateOfListener({ Condition: 'none' }, true), 'unsettled')
})

t.test('a task fails at once if its exit code decides nothing, or is lost', async (t) => {
  t.equal(fateOfListener({ Condition: 'any' }, true), 'failed')
  t.equal(fateOfListener({ Condition: 'on-failure' }, false), 'failed')
})

t.test('a task whose step may run waits for the engine, unless the engine has shut down', async (t) => {
  const status = statusOf('starting')
  const known = {
    taskId: 't',
    task: aTask('t', 's'),
    status,
    container: undefined,
    hasTriedStart: false,
    hasStep: true,
  }
  const fate = (isShuttingDown: boolean) =>
    outcomeWithoutEngine(known, undefined, { hasLiveRestore: false, isShuttingDown })
  t.same([fate(false), fate(true)], ['unsettled', 'failed'])
})
