// The witness of a simulated machine: the real one, looking at the simulated engine.

import type { WitnessCommand } from '../../../src/api/messages/witness.ts'
import { silentLog } from '../../../src/lib/log.ts'
import type { Dialer } from '../../../src/lib/net/connection.ts'
import { AwakeClock } from '../../../src/lib/time/awake-clock.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { WITNESS_ANSWER_MS } from '../../../src/overlay/control/control-protocol.ts'
import { type WatchedMachine, Witness } from '../../../src/overlay/witness/witness.ts'
import type { WitnessHost } from '../../../src/worker/shutdown/planned-stop.ts'
import type { SimulatedEngine } from './simulated-engine.ts'

export class SimulatedWitness implements WitnessHost {
  readonly #engine: SimulatedEngine
  readonly #dialer: Dialer
  readonly #clock: Clock
  #witness: Witness | undefined
  hasLiveRestore = true
  /** what systemd says */
  isShuttingDown = false
  endedTasks: readonly string[] = []

  constructor(engine: SimulatedEngine, dialer: Dialer, clock: Clock) {
    this.#engine = engine
    this.#dialer = dialer
    this.#clock = AwakeClock.of(clock)
  }

  begin(order: WitnessCommand): Promise<boolean> {
    const runs = (id: string): boolean =>
      this.#engine.containers().some(({ taskId, state }) => taskId === id && state === 'running')
    const machine: WatchedMachine = {
      hasLiveRestore: this.hasLiveRestore,
      look: async () => ({
        engine: this.#engine.up ? 'answers' : 'gone',
        ended: order.containers.map(({ taskId }) => taskId).filter((id) => !runs(id)),
      }),
      isShuttingDown: async () => this.isShuttingDown,
      record: async (taskIds) => {
        this.endedTasks = taskIds
      },
    }
    this.#witness?.dismiss()
    this.#witness = new Witness({ order, machine, dialer: this.#dialer, clock: this.#clock, log: silentLog })
    void this.#witness.run()
    return this.#witness.isHeard(WITNESS_ANSWER_MS)
  }

  async dismiss(): Promise<void> {
    this.#witness?.dismiss()
  }

  /** SIGTERM to swarmd-net */
  async close(): Promise<void> {
    await this.#witness?.close()
  }
}
