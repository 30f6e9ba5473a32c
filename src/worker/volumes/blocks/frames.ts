// The protocol between two nodes for a volume with large files. rsync would read the files' holes, and would need both nodes while it
// compares them. So the nodes compare these files block by block, and rsync does the rest, including their attributes. This is format 1:
//
//   receiver: key
//   sender: file, receiver: digests          for each large file
//   sender: pages…, checksum                 its patch
//   sender: rsync, both: bytes…, bytesEnd    rsync, which skips the large files because they have their final size and time
//   sender: end
//
// Patches come in the order of their files. The sender may delay them until rsync has ended and its containers run again.

import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { Scope } from '../../../lib/async/scope.ts'
import { CodedError } from '../../../lib/errors.ts'
import { duplexPair } from '../../../lib/net/duplex-pair.ts'
import { MAX_DIGESTS_BYTES } from './digests.ts'

export const BLOCKS_FORMAT = 1

/** A frame has the index of its kind in one byte, and the length of its body in four. */
const KINDS = ['key', 'file', 'digests', 'pages', 'checksum', 'rsync', 'bytes', 'bytesEnd', 'end'] as const
const HEAD_BYTES = 5
const MAX_BODY_BYTES = 8 * 1024 * 1024

export type FrameKind = (typeof KINDS)[number]

export interface Frame {
  readonly kind: FrameKind
  readonly body: Buffer
}

export function frameOf(kind: FrameKind, body: readonly Buffer[] = []): readonly Buffer[] {
  const head = Buffer.of(KINDS.indexOf(kind), 0, 0, 0, 0)
  head.writeUInt32BE(bytesIn(body), 1)
  return [head, ...body]
}

export function bytesIn(parts: readonly Buffer[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0)
}

export function malformed(what: string): CodedError {
  return new CodedError('MALFORMED', `the other node has sent ${what}`)
}

/**
 * Reads and writes frames on a stream. Reads must not overlap, and neither must writes. All methods throw STREAM_LOST, MALFORMED or the
 * signal's reason.
 */
export class Frames {
  readonly #stream: Duplex
  readonly #signal: AbortSignal

  constructor(stream: Duplex, signal: AbortSignal) {
    this.#stream = stream
    this.#signal = signal
  }

  async next(expected: readonly FrameKind[], signal = this.#signal): Promise<Frame> {
    const head = await this.#read(HEAD_BYTES, signal)
    const [kind, length] = [KINDS[head[0]!], head.readUInt32BE(1)]
    if (!kind || !expected.includes(kind)) throw malformed(`something other than ${expected.join(' or ')}`)
    if (length > (kind === 'digests' ? MAX_DIGESTS_BYTES : MAX_BODY_BYTES)) throw malformed(`too long a frame`)
    return { kind, body: await this.#read(length, signal) }
  }

  /** Sends a copy of the buffers, so the caller may reuse them afterwards. */
  async write(parts: readonly Buffer[], signal = this.#signal): Promise<void> {
    if (parts.length > 0 && !this.#stream.write(Buffer.concat(parts))) await this.#until('drain', signal)
  }

  /** Runs rsync over a stream that is tunnelled through `bytes` frames. */
  async carry(rsync: (bytes: Duplex, signal: AbortSignal) => Promise<void>): Promise<void> {
    const [inner, outer] = duplexPair()
    const scope = new Scope(this.#signal)
    scope.spawn('rsync', async (signal) => {
      await rsync(inner, signal)
      inner.unpipe().resume().end()
    })
    scope.spawn('out', async (signal) => {
      signal.addEventListener('abort', () => outer.destroy(), { once: true })
      for await (const chunk of outer.iterator({ destroyOnReturn: false }))
        await this.write(frameOf('bytes', [chunk]), signal)
      await this.write(frameOf('bytesEnd'), signal)
    })
    scope.spawn('in', async (signal) => {
      for (;;) {
        const { kind, body } = await this.next(['bytes', 'bytesEnd'], signal)
        if (kind === 'bytesEnd') return void outer.end()
        if (!outer.write(body)) await once(outer, 'drain', { signal })
      }
    })
    try {
      await scope.wait()
    } finally {
      await scope.close()
    }
    this.#signal.throwIfAborted()
  }

  async #read(length: number, signal: AbortSignal): Promise<Buffer> {
    const parts: Buffer[] = []
    for (let left = length; left > 0; ) {
      signal.throwIfAborted()
      // Asking for more than the stream has would make its buffer grow.
      const part: Buffer | null = this.#stream.read(Math.min(left, this.#stream.readableLength) || 1)
      if (part) {
        parts.push(part)
        left -= part.length
      } else if (this.#stream.readableEnded) throw lost()
      else await this.#until('readable', signal)
    }
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
  }

  async #until(event: 'readable' | 'drain', signal: AbortSignal): Promise<void> {
    const stream = this.#stream
    const events = [event, 'end', 'close']
    if (!stream.destroyed && !signal.aborted) {
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          for (const name of events) stream.off(name, wake)
          signal.removeEventListener('abort', wake)
          resolve()
        }
        for (const name of events) stream.on(name, wake)
        signal.addEventListener('abort', wake)
      })
    }
    signal.throwIfAborted()
    if (stream.destroyed) throw stream.errored ?? lost()
  }
}

function lost(): CodedError {
  return new CodedError('STREAM_LOST', 'the other node has ended the transfer')
}
