// The worker's part of a planned stop. The machine may be about to shut down, so traffic is moved to tasks on other nodes, and a witness
// (api/witness.ts) is started. No container is touched.

import { setMaxListeners } from 'node:events'
import { writesToMount } from '../../api/object-facts.ts'
import type { Task } from '../../api/objects.ts'
import { drainTimeMs } from '../../api/service-labels.ts'
import type { WatchedContainer, WitnessOrder } from '../../api/witness.ts'
import { unlessAborted } from '../../lib/async/scope.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { DataPlane } from '../../overlay/control/client.ts'
import type { ObservedContainer } from '../executor.ts'
import type { Session } from '../session/session.ts'
import { QUIET_MS } from '../tasks/task-manager.ts'

/** Starts and dismisses the witness: a process that watches the containers while the worker is stopped. The methods never throw. */
export interface WitnessHost {
  /** @returns whether the witness has reached a leader */
  begin(order: WitnessOrder): Promise<boolean>
  dismiss(): Promise<void>
}

export interface DepartureOptions {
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

export class Departure {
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

export function watched(task: Task, container: ObservedContainer | undefined): readonly WatchedContainer[] {
  if (container?.state !== 'running') return []
  return [{ taskId: task.id, containerId: container.containerId, pid: container.pid, writes: writesToMount(task) }]
}
