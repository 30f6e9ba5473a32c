// The leader's side of orders (api/node-order.ts).

import type { NodeOrder, OrderNote } from '../../api/node-order.ts'
import type { Tunnel } from '../../api/tunnel.ts'
import { ALIVE_EVERY_MS, type Progress } from '../../api/volumes/orders.ts'
import type { Clock } from '../../lib/clock.ts'
import { CodedError } from '../../lib/errors.ts'

const SILENCE_MS = 6 * ALIVE_EVERY_MS
export const MAX_MESSAGE_LENGTH = 1_000

export interface OpenOrder {
  readonly tunnel: Tunnel
  /** Waits for the node's next note, which must be of this kind. @throws {CodedError} the node's error; STREAM_LOST */
  expect<K extends OrderNote['kind']>(
    kind: K,
    onProgress?: (progress: Progress) => void,
  ): Promise<Extract<OrderNote, { kind: K }>>
}

export class NodeOrders {
  readonly #dial: (nodeId: string, order: NodeOrder) => Promise<Tunnel>
  readonly #clock: Clock

  constructor(dial: (nodeId: string, order: NodeOrder) => Promise<Tunnel>, clock: Clock) {
    this.#dial = dial
    this.#clock = clock
  }

  /** Gives an order and returns its result, which the caller has to check. */
  call(nodeId: string, order: NodeOrder, signal: AbortSignal): Promise<unknown> {
    return this.during(nodeId, order, signal, async (open) => (await open.expect('done')).result)
  }

  /** Gives an order, which the node aborts as soon as `talk` has ended or `signal` aborts. */
  async during<T>(
    nodeId: string,
    order: NodeOrder,
    signal: AbortSignal,
    talk: (open: OpenOrder) => Promise<T>,
  ): Promise<T> {
    signal.throwIfAborted()
    const dialing = this.#dial(nodeId, order)
    const close = (): void =>
      void dialing.then(
        (tunnel) => tunnel.destroy(),
        () => {},
      )
    let abort = (): void => {}
    try {
      // A leader that steps down must not wait for a node that never connects.
      const tunnel = await new Promise<Tunnel>((resolve, reject) => {
        abort = () => {
          close()
          reject(signal.reason)
        }
        signal.addEventListener('abort', abort, { once: true })
        dialing.then(resolve, reject)
      })
      return await talk({ tunnel, expect: (kind, onProgress) => this.#expect(tunnel, kind, onProgress) })
    } finally {
      signal.removeEventListener('abort', abort)
      close()
    }
  }

  async #expect<K extends OrderNote['kind']>(
    tunnel: Tunnel,
    kind: K,
    onProgress?: (progress: Progress) => void,
  ): Promise<Extract<OrderNote, { kind: K }>> {
    for (;;) {
      const silence = this.#clock.setTimer(SILENCE_MS, () =>
        tunnel.destroy(new CodedError('STREAM_LOST', 'the node does not answer')),
      )
      const note = await tunnel.nextNote().finally(() => silence.cancel())
      if (note.kind === kind) return note as Extract<OrderNote, { kind: K }>
      if (note.kind === 'failed')
        throw new CodedError(String(note.code), String(note.message).slice(0, MAX_MESSAGE_LENGTH))
      if (note.kind === 'progress') onProgress?.({ bytes: Number(note.bytes), percent: Number(note.percent) })
      else if (note.kind !== 'alive') throw new CodedError('MALFORMED', `the node did not answer with ${kind}`)
    }
  }
}
