// Writes the task statuses that a worker reports into the store.

import type { WorkerMessage } from '../../api/messages/dispatcher.ts'
import { errorCode } from '../../lib/errors.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import type { Change } from '../store/types.ts'
import type { Session } from './session.ts'

const CHANGES_PER_TRANSACTION = 100

/**
 * Stores the statuses that a worker reports of its own tasks, then acknowledges the report. Without an
 * acknowledgement, the worker repeats the report.
 */
export async function storeStatuses(
  { view, proposer, log }: Pick<LoopOptions, 'view' | 'proposer' | 'log'>,
  session: Pick<Session, 'nodeId' | 'send'>,
  message: Extract<WorkerMessage, { kind: 'status' }>,
): Promise<void> {
  const changes = message.updates
    .filter(({ taskId }) => view.get('task', taskId)?.nodeId === session.nodeId)
    .map(({ taskId, status }): Change => ({ kind: 'task-status', taskId, status }))
  const parts: Change[][] = []
  for (let at = 0; at < changes.length; at += CHANGES_PER_TRANSACTION) {
    parts.push(changes.slice(at, at + CHANGES_PER_TRANSACTION))
  }
  try {
    await Promise.all(parts.map((part) => proposer.propose(part)))
    session.send({ kind: 'status-ack', sequence: message.sequence })
  } catch (error) {
    log.warn({ nodeId: session.nodeId, code: errorCode(error) }, 'could not store reported task statuses')
  }
}
