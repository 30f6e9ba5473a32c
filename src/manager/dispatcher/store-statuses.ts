// Writes the task statuses that a worker reports into the store.

import { LEVELS } from '../../api/feature-levels.ts'
import type { WorkerMessage } from '../../api/messages/dispatcher.ts'
import { errorCode } from '../../lib/errors.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import { OWN_FEATURE_LEVEL } from '../store/own-level.ts'
import type { Change } from '../store/types.ts'
import { explainedForOldWorker } from './image-sources.ts'
import { withoutEarlyRunning } from './older-early-check.ts'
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
  const level = view.get('node', session.nodeId)?.olderLevel ?? OWN_FEATURE_LEVEL
  const changes = message.updates.flatMap(({ taskId, status }): readonly Change[] => {
    const task = view.get('task', taskId)
    if (task?.nodeId !== session.nodeId) return []
    const told = level < LEVELS.builtImages ? explainedForOldWorker(task, status) : status
    return [
      { kind: 'task-status', taskId, status: level < LEVELS.earlyTraffic ? withoutEarlyRunning(task, told) : told },
    ]
  })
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
