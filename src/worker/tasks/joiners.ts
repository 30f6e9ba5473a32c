// Ties the tasks that run in the network namespace of another task to that owner: joiners start after it and stop before it.

import { isTerminal } from '../../api/spec.ts'
import type { ContactWatch } from './contact-watch.ts'
import type { LeaderlessRestarts } from './leaderless-restarts.ts'
import type { Step } from './next-step.ts'
import { type OwnerState, ownerState } from './owner-state.ts'
import { containerRuns, type TaskEntry } from './task-entry.ts'

export interface JoinersOptions {
  readonly entries: ReadonlyMap<string, TaskEntry>
  readonly contact: Pick<ContactWatch, 'of'>
  readonly restarts: Pick<LeaderlessRestarts, 'mayRestart'>
}

export class Joiners {
  readonly #options: JoinersOptions
  readonly #joiners = new Set<TaskEntry>()
  /** the owners whose stop waits for their joiners */
  readonly #waitingOwners = new WeakSet<TaskEntry>()

  constructor(options: JoinersOptions) {
    this.#options = options
  }

  add(joiner: TaskEntry): void {
    this.#joiners.add(joiner)
  }

  forget(entry: TaskEntry): void {
    this.#joiners.delete(entry)
  }

  all(): readonly TaskEntry[] {
    return [...this.#joiners]
  }

  /** Whether the owner's step must wait for its joiners. They then see it as stopping, until `release`. */
  holdsBack(owner: TaskEntry, step: Step): boolean {
    const waits = this.#stopsJoinersFirst(owner, step)
    if (waits) this.#waitingOwners.add(owner)
    return waits
  }

  release(owner: TaskEntry): void {
    this.#waitingOwners.delete(owner)
  }

  /** undefined if the task has its own network namespace */
  ownerOf({ task }: TaskEntry): OwnerState | undefined {
    if (task?.joinedTaskId === undefined) return undefined
    const owner = this.#options.entries.get(task.joinedTaskId)
    if (!owner) return ownerState(task, undefined)
    const { container, status, performing } = owner
    const isOver =
      typeof container === 'object' &&
      (container.state === 'exited' || owner.unhealthy || status.restartPhase === 'stopping')
    const isRestarting = isOver && this.#options.restarts.mayRestart(owner)
    return ownerState(task, {
      container,
      status,
      isStopping: this.#waitingOwners.has(owner) || performing?.kind === 'stop',
      isRestarting,
    })
  }

  /**
   * Joiners need the network until their end, and must not run on while a VPN client takes its tunnel down. But a task that has failed, or
   * that the managers may already have replaced, stops at once, together with its joiners. A restart waits too, because a joiner would stay
   * in the old network namespace.
   */
  #stopsJoinersFirst(entry: TaskEntry, step: Step): boolean {
    if (step.kind === 'restart') return this.#hasRunningJoiner(entry)
    if (step.kind !== 'stop' || step.why !== 'wanted') return false
    if (entry.status.error !== '' || isTerminal(entry.status.state) || this.#options.contact.of(entry)?.kind === 'lost')
      return false
    return this.#hasRunningJoiner(entry)
  }

  /** One that the engine is starting counts too. Its start would fail without the namespace, and with it the joiner's update. */
  #hasRunningJoiner(owner: TaskEntry): boolean {
    return this.all().some(
      (joiner) =>
        joiner.task?.joinedTaskId === owner.taskId && (containerRuns(joiner) || joiner.performing?.kind === 'start'),
    )
  }
}
