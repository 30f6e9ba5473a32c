// What a worker tells the leader when it stops as planned: whether it will return, and whether a witness watches its containers meanwhile.

import type { ManagerAddress, WorkerMessage } from '../../api/dispatcher.ts'
import type { Task } from '../../api/objects.ts'
import { PLANNED_STOP_MS } from '../../api/witness.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import type { Session, Welcome } from '../session/session.ts'
import type { ManagerSession } from '../session/session-keeper.ts'
import type { TaskManager } from '../tasks/task-manager.ts'
import { Departure, type WitnessHost, watched } from './departure.ts'

export interface PlannedStopOptions {
  readonly nodeId: string
  readonly dataPlane?: DataPlane
  readonly witness?: WitnessHost
  readonly clock: Clock
}

export interface DepartingWorker {
  readonly taskManager: Pick<TaskManager, 'hold' | 'container'>
  readonly tasks: readonly Task[]
  readonly managers: readonly ManagerAddress[]
  readonly current: ManagerSession | undefined
}

export class PlannedStop {
  readonly #options: PlannedStopOptions
  #welcome: Welcome | undefined
  #departure: Departure | undefined
  #isDeparting = false
  #isForGood = false
  #hasWitness = false

  constructor(options: PlannedStopOptions) {
    this.#options = options
  }

  sessionBegan(welcome: Welcome, session: Session): void {
    if (!this.#welcome) void this.#options.witness?.dismiss()
    this.#welcome = welcome
    // Repeat `leaving`, or the leader would take the new session as the node's return.
    if (this.#isDeparting && welcome.takesDepartures) session.send({ kind: 'leaving' })
  }

  announceLeave(): void {
    this.#isForGood = true
  }

  /** Moves traffic away from this node's tasks, and starts the witness (api/witness.ts). Does nothing if the worker never had a session. */
  async depart({ taskManager, tasks, managers, current }: DepartingWorker): Promise<void> {
    const { nodeId, witness, dataPlane, clock } = this.#options
    const welcome = this.#welcome
    if (!welcome) return
    this.#isDeparting = true
    taskManager.hold()
    const others = managers.filter((one) => one.nodeId !== nodeId)
    const first = current ? [current.via ?? current.manager] : []
    const witnessed = witness?.begin({
      managers: welcome.takesDepartures && others.length > 0 ? [...first, ...others] : [],
      heartbeatMs: welcome.heartbeatMs,
      containers: tasks.flatMap((task) => watched(task, taskManager.container(task.id))),
    })
    if (current && welcome.takesDepartures)
      this.#departure = new Departure({ session: current.session, tasks, dataPlane, clock })
    await this.#departure?.run()
    this.#hasWitness = (await witnessed) === true
  }

  bypassed(taskIds: readonly string[]): void {
    this.#departure?.bypassed(taskIds)
  }

  goodbye(): Extract<WorkerMessage, { kind: 'goodbye' }> {
    return {
      kind: 'goodbye',
      graceMs: this.#isForGood ? 0 : PLANNED_STOP_MS,
      ...(this.#hasWitness && { hasWitness: true }),
    }
  }
}
