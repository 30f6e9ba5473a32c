// Which of the engine's facts become the cause in a task's status, and what is left of a health check's output.

import t from 'tap'
import type { TaskStatus } from '../../src/api/objects.ts'
import type { TaskState } from '../../src/api/spec.ts'
import { observed } from '../../src/worker/docker/observed.ts'
import type { ObservedContainer } from '../../src/worker/executor.ts'
import { type CauseView, secretsOf, statusCause, unhealthyCause } from '../../src/worker/tasks/status-cause.ts'
import { makeResolvedTask, makeSecret, makeTask } from './task-factory.ts'

const outOfMemory = { LimitBytes: 1024 }
const failedCheck = { ExitCode: 1, Output: 'down' }

function inspected(Log: readonly { readonly ExitCode: number; readonly Output: string }[] = []): ObservedContainer {
  const State = { Status: 'running', Pid: 1, ExitCode: 0, Error: '', Health: { Status: 'starting', Log } }
  return observed({ Id: 'c', State, Config: { Labels: {}, Tty: false }, NetworkSettings: {} })
}

function view(status: Partial<TaskStatus>, container: Partial<ObservedContainer>, more = {}): CauseView {
  return {
    status: { ...makeTask({ id: 't' }).status, ...status },
    container: { ...inspected(), ...container },
    unhealthy: false,
    secrets: () => [],
    ...more,
  }
}

t.test('a kill for memory explains an end that the task has come to by itself', async (t) => {
  const cause = (state: TaskState) => statusCause(state, view({ state: 'running' }, { state: 'exited', outOfMemory }))
  t.strictSame(cause('failed'), { OutOfMemory: outOfMemory })
  t.strictSame(cause('complete'), { OutOfMemory: outOfMemory })
  t.equal(cause('shutdown'), undefined)
})

t.test('a failed check explains a start that lasts, but neither a running task nor a crash', async (t) => {
  const cause = { HealthCheck: failedCheck }
  t.strictSame(statusCause('starting', view({ state: 'starting' }, { failedCheck })), cause)
  t.equal(statusCause('running', view({ state: 'starting', cause }, { failedCheck })), undefined)
  t.equal(statusCause('failed', view({ state: 'starting', cause }, { state: 'exited', failedCheck })), undefined)
})

t.test('the check that has led to a stop stays, whatever the checks during the stop say', async (t) => {
  const cause = { HealthCheck: failedCheck }
  const killed = { state: 'exited', failedCheck: { ExitCode: 137, Output: '' } } as const
  t.strictSame(statusCause('failed', view({ state: 'running', cause }, killed, { unhealthy: true })), cause)
})

t.test('a task that is stopped as unhealthy says whether its check has ever passed', async (t) => {
  t.equal(unhealthyCause(view({ state: 'starting' }, { failedCheck }))?.HealthCheck?.NeverPassed, true)
  t.strictSame(unhealthyCause(view({ state: 'running' }, { failedCheck })), { HealthCheck: failedCheck })
})

t.test('only the last check counts, and a timeout is told as such', async (t) => {
  const late = (Output: string) => inspected([{ ExitCode: -1, Output }]).failedCheck
  t.equal(inspected([failedCheck, { ExitCode: 0, Output: 'ok' }]).failedCheck, undefined)
  t.strictSame(late('Health check exceeded timeout (1m30s)'), { ExitCode: -1, Output: '', TimeoutMs: 90_000 })
  t.strictSame(late('Health check exceeded timeout (2s): so far'), { ExitCode: -1, Output: 'so far', TimeoutMs: 2_000 })
  t.strictSame(late('OCI runtime exec failed'), { ExitCode: -1, Output: 'OCI runtime exec failed' })
})

t.test("a check's output is bounded and has no part of a secret", async (t) => {
  const shown = (Output: string, secrets: readonly string[] | undefined) =>
    unhealthyCause(view({}, { failedCheck: { ExitCode: 1, Output } }, { secrets: () => secrets }))?.HealthCheck?.Output
  t.equal(shown('login hunter22 refused\n', ['hunter22\n']), 'login *** refused')
  t.equal(shown('login hunter22 refused', undefined), '', 'nothing is shown while a secret is unknown')
  t.equal(shown(`${'😀'.repeat(900)}end`, []), `…${'😀'.repeat(496)}end`)
  t.notMatch(shown(`${'x'.repeat(4090)}hunter...`, ['hunter22']), /hun/, 'the engine has cut the secret')
})

t.test("a task's secrets are known only with all their values", async (t) => {
  const task = makeTask({ id: 't', spec: { ContainerSpec: { Secrets: [{ SecretID: 's' }] } } })
  const secret = makeSecret('s', 'first{{.Task.Slot}}second')
  const of = (spec: typeof secret.spec) => secretsOf(task, makeResolvedTask(task, { secrets: [{ ...secret, spec }] }))
  t.strictSame(secretsOf(makeTask({ id: 't' }), undefined), [])
  t.equal(secretsOf(task, undefined), undefined)
  t.equal(of({ Name: 'key', Driver: { Name: 'vault' } }), undefined)
  t.strictSame(of({ ...secret.spec, Templating: { Name: 'golang' } }), ['first', 'second'])
})
