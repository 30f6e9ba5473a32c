// Sends commands from the leader to nodes (api/messages/node-command.ts).

import type { CommandNote, NodeCommand } from '../../api/messages/node-command.ts'
import type { Tunnel } from '../../api/messages/tunnel.ts'
import { ALIVE_EVERY_MS, type Progress } from '../../api/volumes/commands.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Clock } from '../../lib/time/clock.ts'

const SILENCE_MS = 6 * ALIVE_EVERY_MS
export const MAX_MESSAGE_LENGTH = 1_000

export interface OpenCommand {
  readonly tunnel: Tunnel
  /**
   * Waits for the node's next message, which must be of this kind.
   * @throws {CodedError} the node's error; STREAM_LOST
   */
  expect<K extends CommandNote['kind']>(
    kind: K,
    onProgress?: (progress: Progress) => void,
  ): Promise<Extract<CommandNote, { kind: K }>>
}

export class NodeCommands {
  readonly #dial: (nodeId: string, command: NodeCommand) => Promise<Tunnel>
  readonly #clock: Clock

  constructor(dial: (nodeId: string, command: NodeCommand) => Promise<Tunnel>, clock: Clock) {
    this.#dial = dial
    this.#clock = clock
  }

  /** Sends a command and returns its result, which the caller must validate. */
  call(nodeId: string, command: NodeCommand, signal: AbortSignal): Promise<unknown> {
    return this.during(nodeId, command, signal, async (open) => (await open.expect('done')).result)
  }

  /** Sends a command, which the node aborts as soon as `talk` has ended or `signal` aborts. */
  async during<T>(
    nodeId: string,
    command: NodeCommand,
    signal: AbortSignal,
    talk: (open: OpenCommand) => Promise<T>,
  ): Promise<T> {
    signal.throwIfAborted()
    const dialing = this.#dial(nodeId, command)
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

  async #expect<K extends CommandNote['kind']>(
    tunnel: Tunnel,
    kind: K,
    onProgress?: (progress: Progress) => void,
  ): Promise<Extract<CommandNote, { kind: K }>> {
    for (;;) {
      const silence = this.#clock.setTimer(SILENCE_MS, () =>
        tunnel.destroy(new CodedError('STREAM_LOST', 'the node does not answer')),
      )
      const note = await tunnel.nextNote().finally(() => silence.cancel())
      if (note.kind === kind) return note as Extract<CommandNote, { kind: K }>
      if (note.kind === 'failed')
        throw new CodedError(String(note.code), String(note.message).slice(0, MAX_MESSAGE_LENGTH))
      if (note.kind === 'progress') onProgress?.({ bytes: Number(note.bytes), percent: Number(note.percent) })
      else if (note.kind !== 'alive') throw new CodedError('MALFORMED', `the node did not answer with ${kind}`)
    }
  }
}
