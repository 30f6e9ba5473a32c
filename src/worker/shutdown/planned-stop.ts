// What a worker tells the leader when it stops as planned: whether it will return, and whether a witness watches its containers meanwhile.
// The machine may be about to shut down, so traffic is moved to tasks on other nodes. No container is touched.

import { setMaxListeners } from 'node:events'
import type { WorkerMessage } from '../../api/messages/dispatcher.ts'
import type { WatchedContainer, WitnessCommand } from '../../api/messages/witness.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { drainTimeMs } from '../../api/services/service-labels.ts'
import { TIMES } from '../../api/times.ts'
import { unlessAborted } from '../../lib/async/scope.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import type { ObservedContainer } from '../executor.ts'
import type { Session, Welcome } from '../session/session.ts'
import type { ManagerSession } from '../session/session-keeper.ts'
import { QUIET_MS, type TaskManager } from '../tasks/task-manager.ts'

export interface PlannedStopOptions {
  readonly nodeId: string
  readonly dataPlane?: DataPlane
  readonly witness?: WitnessHost
  readonly clock: Clock
}

export interface DepartingWorker {
  readonly taskManager: Pick<TaskManager, 'halt' | 'container'>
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
    if (this.#isDeparting) session.send({ kind: 'leaving' })
  }

  announceLeave(): void {
    this.#isForGood = true
  }

  /** Moves traffic away from this node's tasks, and starts the witness (api/messages/witness.ts). Does nothing if the worker never had a session. */
  async depart({ taskManager, tasks, managers, current }: DepartingWorker): Promise<void> {
    const { nodeId, witness, dataPlane, clock } = this.#options
    const welcome = this.#welcome
    if (!welcome) return
    this.#isDeparting = true
    taskManager.halt()
    const others = managers.filter((one) => one.nodeId !== nodeId)
    const first = current ? [current.via ?? current.manager] : []
    const witnessed = witness?.begin({
      managers: others.length > 0 ? [...first, ...others] : [],
      heartbeatMs: welcome.heartbeatMs,
      containers: tasks.flatMap((task) => watched(task, taskManager.container(task.id))),
    })
    if (current) this.#departure = new Departure({ session: current.session, tasks, dataPlane, clock })
    await this.#departure?.run()
    this.#hasWitness = (await witnessed) === true
  }

  bypassed(taskIds: readonly string[]): void {
    this.#departure?.bypassed(taskIds)
  }

  goodbye(): Extract<WorkerMessage, { kind: 'goodbye' }> {
    return {
      kind: 'goodbye',
      graceMs: this.#isForGood ? 0 : TIMES.plannedStopMs,
      ...(this.#hasWitness && { hasWitness: true }),
    }
  }
}

/** Starts and dismisses the witness: a process that watches the containers while the worker is stopped. The methods never throw. */
export interface WitnessHost {
  /** @returns whether the witness has reached a leader */
  begin(order: WitnessCommand): Promise<boolean>
  dismiss(): Promise<void>
}

interface DepartureOptions {
  readonly session: Session
  readonly tasks: readonly Task[]
  readonly dataPlane: Pick<DataPlane, 'drained'> | undefined
  readonly clock: Clock
}

/** Time limits for moving traffic away from this node's tasks. They are short, because they also delay every restart of swarmd. */
const BYPASS_MAX_MS = 3_000
const DRAIN_MAX_MS = 2_000
/** The drain may last this long while a task has requests that it has not begun to answer. */
const UNSERVED_MAX_MS = 10_000

class Departure {
  readonly #options: DepartureOptions
  readonly #answered = new AbortController()
  #taskIds: ReadonlySet<string> = new Set()

  constructor(options: DepartureOptions) {
    this.#options = options
  }

  /** Resolves when the tasks that no longer get new connections are idle, or after the time limits. */
  async run(): Promise<void> {
    const { session, tasks, dataPlane, clock } = this.#options
    session.send({ kind: 'leaving' })
    await sleep(clock, BYPASS_MAX_MS, this.#answered.signal, session.signal)
    const late = new AbortController()
    setMaxListeners(0, late.signal)
    const timer = clock.setTimer(UNSERVED_MAX_MS, () => late.abort())
    const drains = tasks.map(async ({ id, serviceLabels }) => {
      const maxMs = Math.min(drainTimeMs(serviceLabels), DRAIN_MAX_MS)
      if (maxMs > 0 && this.#taskIds.has(id))
        await dataPlane?.drained({ taskId: id, quietMs: Math.min(QUIET_MS, maxMs), maxMs }, late.signal)
    })
    await unlessAborted(Promise.all(drains), late.signal)
    timer.cancel()
  }

  bypassed(taskIds: readonly string[]): void {
    this.#taskIds = new Set(taskIds)
    this.#answered.abort()
  }
}

function watched(task: Task, container: ObservedContainer | undefined): readonly WatchedContainer[] {
  if (container?.state !== 'running') return []
  return [{ taskId: task.id, containerId: container.containerId, pid: container.pid, writes: writesToMount(task) }]
}
