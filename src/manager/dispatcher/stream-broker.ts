// Node streams: this manager uses a worker's session to tell the worker to open a stream. The worker then connects to
// `/bulk`, and sends only as many bytes as the manager has allowed with `credit` frames.

import { STREAM_CREDIT_BYTES, type StreamFrame } from '../../api/messages/dispatcher.ts'
import { decodeFrame, encodeFrame } from '../../api/messages/stream-frame.ts'
import { Tunnel } from '../../api/messages/tunnel.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import type { Connection } from '../../lib/net/connection.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'

const OPEN_TIMEOUT_MS = 10_000

interface Receiver {
  receive(frame: StreamFrame): void
  lost(): void
}

class Pipe implements Receiver {
  readonly #chunks: Uint8Array[] = []
  #wake: (() => void) | undefined
  #end: { readonly error: Error | undefined } | undefined

  receive(frame: StreamFrame): void {
    if (frame.kind === 'data') {
      this.#chunks.push(frame.data)
      this.#wake?.()
    } else if (frame.kind === 'end') this.end(undefined)
    else if (frame.kind === 'error') this.end(new CodedError(frame.code, frame.message))
  }

  lost(): void {
    this.end(new CodedError('STREAM_LOST', 'the connection to the node was lost'))
  }

  end(error: Error | undefined): void {
    this.#end ??= { error }
    this.#wake?.()
  }

  /**
   * The next chunk; undefined at the end.
   * @throws the error that ended the stream
   */
  async next(): Promise<Uint8Array | undefined> {
    for (;;) {
      const chunk = this.#chunks.shift()
      if (chunk) return chunk
      if (this.#end?.error) throw this.#end.error
      if (this.#end) return undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#wake = undefined
    }
  }
}

interface Pending {
  readonly nodeId: string
  readonly connected: (connection: Connection) => Receiver
}

function send(connection: Connection, frame: StreamFrame): void {
  connection.send(encodeFrame(frame))
}

/**
 * Allows the worker to send more. It is no error if the worker has closed the connection: data that has arrived is
 * still read.
 */
function grant(connection: Connection, bytes: number): void {
  try {
    send(connection, { kind: 'credit', bytes })
  } catch (error) {
    if (errorCode(error) !== 'CONNECTION_CLOSED') throw error
  }
}

export class StreamBroker {
  readonly #clock: Clock
  readonly #random: Random
  readonly #pending = new Map<string, Pending>()

  constructor(options: { readonly clock: Clock; readonly random: Random }) {
    this.#clock = options.clock
    this.#random = options.random
  }

  /** Accepts a connection to `/bulk`. The first frame names the stream. */
  accept(connection: Connection): void {
    let receiver: Receiver | undefined
    connection.listen({
      onMessage: (bytes) => {
        try {
          const frame = decodeFrame(bytes)
          if (receiver) receiver.receive(frame)
          else if (frame.kind === 'open') receiver = this.#claim(frame.streamId, connection).connected(connection)
          else throw new CodedError('MALFORMED', 'a stream begins with open')
        } catch {
          connection.close(4004, 'malformed stream frame')
        }
      },
      onClose: () => receiver?.lost(),
    })
  }

  /**
   * Requests a stream from the node with `ask` and yields its data. Ends when the worker ends it or `signal` aborts.
   * @throws {CodedError} STREAM_TIMEOUT, STREAM_LOST, or the worker's error
   */
  async *open(nodeId: string, ask: (streamId: string) => void, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const streamId = this.#random.id()
    const pipe = new Pipe()
    let connection: Connection | undefined
    const connected = (opened: Connection): Receiver => {
      timeout.cancel()
      connection = opened
      send(opened, { kind: 'credit', bytes: STREAM_CREDIT_BYTES })
      return pipe
    }
    const timeout = this.#clock.setTimer(OPEN_TIMEOUT_MS, () => pipe.end(notOpened(nodeId)))
    const abort = (): void => pipe.end(undefined)
    signal.addEventListener('abort', abort, { once: true })
    this.#pending.set(streamId, { nodeId, connected })
    try {
      if (signal.aborted) return
      ask(streamId)
      for (let chunk = await pipe.next(); chunk; chunk = await pipe.next()) {
        yield chunk
        if (connection) grant(connection, chunk.byteLength)
      }
    } finally {
      timeout.cancel()
      signal.removeEventListener('abort', abort)
      this.#pending.delete(streamId)
      connection?.close()
    }
  }

  /**
   * Like `open`, for data in both directions.
   * @param ask tells the node to open the stream. If it rejects, so does this method.
   */
  async tunnel(nodeId: string, ask: (streamId: string) => Promise<void>): Promise<Tunnel> {
    const streamId = this.#random.id()
    try {
      return await new Promise<Tunnel>((resolve, reject) => {
        const timeout = this.#clock.setTimer(OPEN_TIMEOUT_MS, () => reject(notOpened(nodeId)))
        const connected = (connection: Connection): Receiver => {
          timeout.cancel()
          const tunnel = new Tunnel({ send: (frame) => send(connection, frame), close: () => connection.close() })
          resolve(tunnel)
          return tunnel
        }
        this.#pending.set(streamId, { nodeId, connected })
        ask(streamId).catch((error: unknown) => {
          timeout.cancel()
          reject(error instanceof Error ? error : new Error(String(error)))
        })
      })
    } finally {
      this.#pending.delete(streamId)
    }
  }

  #claim(streamId: string, connection: Connection): Pending {
    const pending = this.#pending.get(streamId)
    if (pending?.nodeId !== connection.peer?.nodeId || !pending) {
      throw new CodedError('STREAM_UNKNOWN', 'no request waits for this stream')
    }
    this.#pending.delete(streamId)
    return pending
  }
}

function notOpened(nodeId: string): CodedError {
  return new CodedError('STREAM_TIMEOUT', `node ${nodeId} did not open the stream`, { retryable: true })
}
