// Acts on the leader's assignments: stores them, hands tasks to the task manager and records to the data plane, and reports the statuses
// that the leader lacks.

import { type Holdings, statusDigest } from '../../api/messages/resumption.ts'
import { ATTACHMENT_MESSAGES, isAttachment, isFenced } from '../../api/object-facts.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import { compareTaskStates } from '../../api/spec.ts'
import type { Log } from '../../lib/log.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { DataPlaneLink } from '../network/data-plane-link.ts'
import type { LeaderContact } from '../session/leader-contact.ts'
import type { Session } from '../session/session.ts'
import type { StatusSender } from '../session/status-sender.ts'
import type { ResumeRecords } from '../storage/resume-records.ts'
import type { StorageWriter } from '../storage/storage-writer.ts'
import type { WorkerChange } from '../storage/worker-storage.ts'
import type { TaskManager } from '../tasks/task-manager.ts'
import { type AssignmentSet, type AssignmentsMessage, replacesObjects } from './assignment-set.ts'

export interface AssignmentReceiverOptions {
  readonly assignments: AssignmentSet
  readonly tasks: TaskManager
  readonly link: DataPlaneLink
  readonly statuses: StatusSender
  readonly writer: StorageWriter
  readonly resumeRecords: Pick<ResumeRecords, 'assignmentsReceived'>
  readonly contact: LeaderContact
  readonly log: Log
  /** Called when the worker knows all of its tasks. */
  readonly onComplete: () => void
}

export class AssignmentReceiver {
  readonly #options: AssignmentReceiverOptions
  /**
   * Records that the leader has answered `hello`. Tasks that need recent contact with a leader may start after that. So this function is
   * called only when the complete assignments have arrived, because they may say that such a task must not start.
   */
  #helloAnswered: () => void = () => {}

  constructor(options: AssignmentReceiverOptions) {
    this.#options = options
  }

  /** Call this just before `hello` is sent. @returns digests of the assignments and statuses that this node has, for `hello` */
  beginSession(): Holdings {
    const { assignments, tasks, link, contact } = this.#options
    assignments.beginSession()
    link.beginSession()
    this.#helloAnswered = contact.sent()
    const known = assignments.tasks().map(({ id, status }) => ({ id, status: tasks.status(id) ?? status }))
    return { digests: assignments.digests(), statuses: statusDigest(known) }
  }

  receive(message: AssignmentsMessage, session: Session): void {
    const { assignments, tasks, link, statuses, writer, log, onComplete } = this.#options
    const change = assignments.apply(message)
    if (change === 'more') return
    if (change === 'gap') {
      log.warn({ sequence: message.sequence }, 'an assignment message is missing: requesting the complete set')
      session.send({ kind: 'resync' })
      return
    }
    const changes: WorkerChange[] = [
      ...change.removed.map((key) => ({ kind: 'removed' as const, key })),
      ...change.set.map((assigned) => ({ kind: 'assigned' as const, assigned })),
    ]
    if (!message.quiet) writer.addDurable(changes, () => session.send({ kind: 'applied', sequence: message.sequence }))
    else if (changes.length > 0) writer.addDurable(changes, () => {})
    this.#options.resumeRecords.assignmentsReceived(changes.length > 0)
    for (const key of change.removed)
      if (key.kind === 'task') {
        statuses.drop(key.id)
        tasks.unassign(key.id)
      }
    // `assignments` already contains the secrets, configs and networks to which these tasks refer.
    for (const assigned of change.set) {
      if (assigned.kind !== 'task') continue
      if (isFenced(assigned.task)) session.endLongPause()
      if (isAttachment(assigned.task)) this.#reportAttached(assigned.task)
      else tasks.assign(assigned.task)
    }
    // Tasks may be waiting for a secret, config or registry login. No task waits for a network: it arrives with the first task on it.
    if (change.set.some(({ kind }) => kind !== 'task' && kind !== 'network')) tasks.pokeAll()
    // The data plane gets its records after the task manager has got the tasks, because the tasks decide which addresses are still in use.
    link.accept({ ...change, ...change.records }, message.sequence)
    if (!message.quiet) link.answer()
    if (!change.complete) return
    this.#helloAnswered()
    // A leader that has not resent the tasks already has all their statuses, so there is nothing to report to it.
    if (replacesObjects(change)) this.#reportNews()
    tasks.confirm()
    onComplete()
  }

  /** Reports the attachment of a plain container (`docker run --network`) as running at once: there is no container to start. */
  #reportAttached({ id, status, desiredState }: Task): void {
    if (compareTaskStates(status.state, 'running') >= 0 || compareTaskStates(desiredState, 'running') > 0) return
    // The report keeps the time of the assignment. With a later time, it could replace the leader's record that the container has stopped.
    this.#options.statuses.add(id, { ...status, state: 'running', message: ATTACHMENT_MESSAGES.runs })
  }

  /** Resends each status that is newer than the one the leader has. A new leader may lack statuses that the previous one acknowledged. */
  #reportNews(): void {
    const { assignments, tasks, statuses } = this.#options
    for (const task of assignments.tasks()) {
      const status = tasks.status(task.id)
      if (status && isNewer(status, task.status)) statuses.add(task.id, status)
    }
  }
}

function isNewer(ours: TaskStatus, theirs: TaskStatus): boolean {
  const rank = compareTaskStates(ours.state, theirs.state)
  return rank > 0 || (rank === 0 && parseTime(ours.timestamp) > parseTime(theirs.timestamp))
}
