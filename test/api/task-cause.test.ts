// The line that says why a task has failed.

import t from 'tap'
import { causeLine, withCause } from '../../src/api/observe/task-cause.ts'

const MEMORY = { OutOfMemory: { LimitBytes: 64 * 1024 * 1024 } }

t.test('a cause is one line', async (t) => {
  const line = (ExitCode: number, Output: string, more = {}) =>
    causeLine({ HealthCheck: { ExitCode, Output, ...more } }, 'with-output')
  t.equal(causeLine(undefined, 'with-output'), '')
  t.equal(causeLine(MEMORY, 'with-output'), 'out of memory (limit 64MiB)')
  t.equal(
    causeLine({ OutOfMemory: { LimitBytes: 0 } }, 'with-output'),
    'out of memory (no limit; the node had none left)',
  )
  t.equal(line(7, 'no\r\n\tdatabase\n'), 'health check exited with 7: no database')
  t.equal(line(1, ''), 'health check exited with 1')
  t.equal(line(-1, '', { TimeoutMs: 1500 }), 'health check timed out after 1.5s')
  t.equal(line(-1, '"curl": not found'), 'health check could not start: "curl": not found')
  t.equal(line(1, '\x1b[31mred\x1b[0m \x1b]0;title\x07'), 'health check exited with 1: red \\u001b]0;title\\u0007')
})

t.test("the cause leads Docker's error, and quotes the output only on request", async (t) => {
  const both = { ...MEMORY, HealthCheck: { ExitCode: 1, Output: 'private' } }
  t.equal(
    withCause('task: non-zero exit (137)', both, 'without-output'),
    'out of memory (limit 64MiB); health check exited with 1; task: non-zero exit (137)',
  )
  t.equal(withCause('task: non-zero exit (1)', undefined, 'with-output'), 'task: non-zero exit (1)')
  t.equal(
    withCause('task: non-zero exit (3)', MEMORY, 'with-output'),
    'out of memory (limit 64MiB) in a child process, earlier; task: non-zero exit (3)',
  )
  t.equal(withCause('', MEMORY, 'with-output'), 'out of memory (limit 64MiB)')
})
