// The witness's connection to the leader: finds the leader, also after an election, and repeats the current report.

import {
  DISPATCHER_PROTOCOL_VERSION,
  type ManagerMessage,
  SESSION_CLOSE,
  type WorkerMessage,
} from '../../api/messages/dispatcher.ts'
import type { WitnessReport } from '../../api/messages/witness.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { TIMES, timesAt } from '../../api/times.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { decode, encode } from '../../lib/encoding/codec.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Connection, type Dialer, isUnreachable } from '../../lib/net/connection.ts'
import { type Clock, sleep, type Timer } from '../../lib/time/clock.ts'

export interface WitnessLinkOptions {
  readonly managers: readonly ManagerAddress[]
  /** Returns the current report; `undefined`: reporting is over. The leader needs the next report within `silenceMs`. */
  readonly testimony: () => { readonly testimony: WitnessReport; readonly silenceMs: number } | undefined
  readonly dialer: Dialer
  readonly clock: Clock
  readonly log: Log
}

const PAUSE_MS = { first: 50, max: 1_000, growth: 1.3 }

export class WitnessLink {
  readonly #options: WitnessLinkOptions
  #beat: (() => void) | undefined
  #sequence = 0
  /** Sequence number of the first message that contains the current report. */
  #newsSequence = 1
  #heard = new AbortController()
  #leader: ManagerAddress | undefined
  #failures = 0
  /** Set if the leader has refused the witness, for example because this node was removed. */
  #isRefused = false

  constructor(options: WitnessLinkOptions) {
    this.#options = options
  }

  async run(signal: AbortSignal): Promise<void> {
    const { managers, testimony, clock, log } = this.#options
    let previous: ManagerAddress | undefined
    for (let turn = 0; !signal.aborted && !this.#isRefused && testimony(); ) {
      const namedBy = this.#leader && previous
      const manager = this.#leader ?? managers[turn++ % managers.length]
      if (!manager) return
      this.#leader = undefined
      previous = manager
      try {
        await this.#report(await this.#dial(manager, namedBy, signal), signal)
      } catch (error) {
        log.debug({ address: manager.address, reason: errorMessage(error) }, 'the witness could not reach a manager')
      }
      await sleep(clock, backoffMs(PAUSE_MS, this.#failures++), signal)
    }
  }

  /** Sends the report at once. */
  changed(): void {
    if (this.#heard.signal.aborted) this.#heard = new AbortController()
    this.#newsSequence = this.#sequence + 1
    this.#beat?.()
  }

  /** Waits up to `withinMs` for a leader to acknowledge the current report, and returns whether it has. */
  async isHeard(withinMs: number): Promise<boolean> {
    const { signal } = this.#heard
    if (this.#options.managers.length > 0 && !this.#isRefused) await sleep(this.#options.clock, withinMs, signal)
    return signal.aborted
  }

  /** @param via the follower that redirected to this leader; it relays the connection if this node cannot reach the leader */
  async #dial(
    { nodeId, address }: ManagerAddress,
    via: ManagerAddress | undefined,
    signal: AbortSignal,
  ): Promise<Connection> {
    const { dialer } = this.#options
    const dial = { address, path: '/session', ...(nodeId && { nodeId }), timeoutMs: TIMES.dialMs, signal }
    try {
      return await dialer.dial(dial)
    } catch (error) {
      if (!via || !isUnreachable(error)) throw error
      return dialer.dial({ ...dial, via })
    }
  }

  /** Sends the report again and again on this connection. Resolves when the connection has ended. */
  #report(connection: Connection, signal: AbortSignal): Promise<void> {
    const { testimony, clock } = this.#options
    return new Promise((resolve) => {
      let next: Timer | undefined
      let answeredMs = clock.nowMs()
      const end = (): void => {
        next?.cancel()
        signal.removeEventListener('abort', leave)
        if (this.#beat === beat) this.#beat = undefined
        resolve()
      }
      const leave = (): void => {
        end()
        connection.close(1000, 'the witness leaves')
      }
      const beat = (): void => {
        const now = testimony()
        if (!now || signal.aborted || clock.nowMs() - answeredMs > TIMES.witnessAnswerMs) {
          leave()
          return
        }
        next?.cancel()
        next = clock.setTimer(timesAt(now.silenceMs).beatMs, beat)
        const message: WorkerMessage = { kind: 'witness', sequence: ++this.#sequence, testimony: now.testimony }
        try {
          connection.send(encode([DISPATCHER_PROTOCOL_VERSION, message]))
        } catch {
          leave()
        }
      }
      connection.listen({
        onMessage: (bytes) => {
          const message = parse(bytes)
          if (message?.kind === 'redirect' && message.leader?.address) this.#leader = message.leader
          if (message?.kind !== 'heartbeat-ack') return
          answeredMs = clock.nowMs()
          this.#failures = 0
          if (message.sequence >= this.#newsSequence) this.#heard.abort()
        },
        onClose: ({ code }) => {
          this.#isRefused ||= code === SESSION_CLOSE.malformed || code === SESSION_CLOSE.removed
          end()
        },
      })
      signal.addEventListener('abort', leave, { once: true })
      this.#beat = beat
      beat()
    })
  }
}

function parse(bytes: Uint8Array): ManagerMessage | undefined {
  try {
    const [version, message] = decode(bytes) as [number, ManagerMessage]
    return version === DISPATCHER_PROTOCOL_VERSION ? message : undefined
  } catch {
    return undefined // without an answer that it understands, the witness tries the next manager
  }
}
