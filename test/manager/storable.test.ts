// The compiler refuses to store the fields that a task has only on its worker. The build checks this: it fails at each `@ts-expect-error`
// whose line compiles.

import t from 'tap'
import { DISPATCHER_PROTOCOL_VERSION } from '../../src/api/messages/dispatcher.ts'
import type { Task } from '../../src/api/objects.ts'
import type { AssignedTask, WorkerNotes, WorkerStatus } from '../../src/api/worker-task.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { parseWorkerMessage } from '../../src/manager/dispatcher/worker-message.ts'
import { type Transaction, updateTo } from '../../src/manager/store/types.ts'
import { statusOf } from '../support/objects.ts'

// The values are variables, because TypeScript refuses an unknown field in a literal anyway.
void ((task: Task, assigned: AssignedTask, status: WorkerStatus): Transaction => {
  const marked = { ...task, hasWaitingSuccessor: true as const }
  const noted = { ...task, status }
  return [
    { kind: 'create', object: task },
    updateTo(task),
    { kind: 'task-status', taskId: task.id, status: task.status },
    // @ts-expect-error an assignment is no new task
    { kind: 'create', object: assigned },
    // @ts-expect-error nor does it replace a task
    { kind: 'update', object: assigned, expectedVersion: 1 },
    // @ts-expect-error one mark is enough
    updateTo(marked),
    // @ts-expect-error a worker's status may have notes
    { kind: 'task-status', taskId: task.id, status },
    // @ts-expect-error also inside a task
    { kind: 'create', object: noted },
  ]
})

t.test("the leader drops a worker's notes from a reported status", async (t) => {
  const notes: Required<WorkerNotes> = { isStoppedByHand: true, resumedAt: '2026-01-01T00:00:00.000Z' }
  const status = statusOf('running')
  const report = (status: WorkerStatus) => ({ kind: 'status', sequence: 1, updates: [{ taskId: 'a', status }] })
  const frame = encode([DISPATCHER_PROTOCOL_VERSION, report({ ...status, ...notes })])
  t.strictSame(parseWorkerMessage(frame), report(status))
})
