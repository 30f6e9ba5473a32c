// Runs the witness (witness.ts) with the real machine and network. A new witness replaces the previous one.

import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { WITNESS_ANSWER_MS, type WitnessCall } from '../control/control-protocol.ts'
import { LocalMachine } from './local-machine.ts'
import { Witness } from './witness.ts'

export interface WitnessRunnerOptions {
  readonly stateDirectory: string
  readonly clock: Clock
  readonly log: Log
}

export class WitnessRunner {
  readonly #options: WitnessRunnerOptions
  #witness: Witness | undefined

  constructor(options: WitnessRunnerOptions) {
    this.#options = options
  }

  /** @returns whether the witness has reached a leader */
  async begin({ order, credentials, engine, hasLiveRestore }: WitnessCall): Promise<boolean> {
    const { clock, log } = this.#options
    const machine = new LocalMachine({ ...this.#options, engine, hasLiveRestore, containers: order.containers })
    // The WebSocket code is loaded only now, because it is rarely needed and would delay every start of swarmd-net.
    const { WsDialer } = await import('../../lib/net/ws-connection.ts')
    const dialer = new WsDialer({ credentials: () => credentials, clock })
    const witness = new Witness({ order, machine, dialer, clock, log })
    this.dismiss()
    this.#witness = witness
    void witness
      .run()
      .catch((error: unknown) => log.error({ reason: errorMessage(error) }, 'the witness has failed'))
      .finally(() => {
        witness.dismiss()
        machine.close()
        if (this.#witness === witness) this.#witness = undefined
      })
    return witness.isHeard(WITNESS_ANSWER_MS)
  }

  dismiss(): void {
    this.#witness?.dismiss()
  }

  async close(): Promise<void> {
    await this.#witness?.close()
  }
}
