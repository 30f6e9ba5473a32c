// Opens direct connections (links) between two nodes. A node listens only while it expects a peer. The leader gives both nodes a ticket
// that identifies the link. A node accepts one connection for each ticket, and only from the node that the leader has named.

import type { Duplex } from 'node:stream'
import { LINK_DIAL_MS, type LinkCommand, TICKET_LENGTH } from '../../api/links/commands.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError } from '../../lib/errors.ts'
import type { PeerSockets } from '../../lib/net/peer-sockets.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { LinkStream } from './link-stream.ts'

const ACCEPTED = '+'

interface Expected {
  readonly command: LinkCommand
  readonly onAccepted: (stream: LinkStream) => void
}

interface Port {
  readonly listening: Promise<() => void>
  users: number
}

export class LinkGate {
  readonly #sockets: PeerSockets
  readonly #clock: Clock
  /** the connections that this node waits for, by their ticket */
  readonly #expected = new Map<string, Expected>()
  readonly #ports = new Map<number, Port>()

  constructor(sockets: PeerSockets, clock: Clock) {
    this.#sockets = sockets
    this.#clock = clock
  }

  /**
   * Listens for the command's peer until `signal` aborts. Resolves as soon as the port is open.
   * @throws {Error} EADDRINUSE
   */
  async expect(command: LinkCommand, onAccepted: Expected['onAccepted'], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const port = this.#ports.get(command.port) ?? {
      listening: this.#sockets.listen(command.port, (socket, nodeId) => void this.#admit(socket, nodeId)),
      users: 0,
    }
    port.users++
    this.#ports.set(command.port, port)
    this.#expected.set(command.ticket, { command, onAccepted })
    const leave = (): void => {
      this.#expected.delete(command.ticket)
      if (--port.users > 0) return
      this.#ports.delete(command.port)
      port.listening.then(
        (close) => close(),
        () => {},
      )
    }
    signal.addEventListener('abort', leave, { once: true })
    await port.listening
  }

  /** Resolves when the other node has accepted the ticket. @throws {CodedError} CONNECTION_… */
  async dial({ ticket, peerId }: LinkCommand, address: string, signal: AbortSignal): Promise<LinkStream> {
    const stream = new LinkStream(await this.#sockets.dial(address, peerId, LINK_DIAL_MS, signal), this.#clock)
    stream.write(ticket)
    if ((await this.#read(stream, ACCEPTED.length, signal)) === ACCEPTED) return stream
    stream.destroy()
    throw new CodedError('CONNECTION_FORBIDDEN', `${address} did not accept this node`)
  }

  async #admit(socket: Duplex, nodeId: string): Promise<void> {
    const stream = new LinkStream(socket, this.#clock)
    const ticket = await this.#read(stream, TICKET_LENGTH, new AbortController().signal)
    const expected = this.#expected.get(ticket)
    if (expected?.command.peerId !== nodeId) return void stream.destroy()
    this.#expected.delete(ticket)
    expected.onAccepted(stream)
    stream.write(ACCEPTED)
  }

  /** Reads `length` bytes. The result is shorter if the stream ends or the time is up. */
  #read(stream: Duplex, length: number, signal: AbortSignal): Promise<string> {
    return withinTime(
      this.#clock,
      LINK_DIAL_MS,
      signal,
      (limited) =>
        new Promise((resolve) => {
          const settle = (text = ''): void => {
            stream.off('readable', look).off('close', settle)
            resolve(text)
          }
          const look = (): void => {
            const read = stream.read(length) as Buffer | null
            if (read || limited.aborted) settle(read?.toString('latin1'))
          }
          stream.on('readable', look).on('end', settle).on('close', settle)
          limited.addEventListener('abort', look, { once: true })
          look()
        }),
    )
  }
}
