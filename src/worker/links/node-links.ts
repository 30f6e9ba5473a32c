// Runs the leader's `link` command (api/links/commands.ts) on this node, and holds the open links until other commands take them.

import type { Duplex } from 'node:stream'
import { LIMITS } from '../../api/limits.ts'
import {
  FLOW_EVERY_MS,
  LINK_BROKEN,
  LINK_DIAL_MS,
  type LinkCommand,
  LOCAL_LINK_PREFIX,
  TICKET_LENGTH,
} from '../../api/links/commands.ts'
import type { Tunnel } from '../../api/messages/tunnel.ts'
import { Scope } from '../../lib/async/scope.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { duplexPair } from '../../lib/net/duplex-pair.ts'
import type { PeerSockets } from '../../lib/net/peer-sockets.ts'
import { BufferCollector } from '../../lib/process/buffer-collector.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { LinkStream } from './link-stream.ts'

export class NodeLinks {
  readonly #gate: LinkGate
  readonly #clock: Clock
  /** the open links that no command has taken yet, by ticket */
  readonly #unused = new Map<string, Duplex>()
  #commands = 0

  constructor(sockets: PeerSockets, clock: Clock) {
    this.#gate = new LinkGate(sockets, clock)
    this.#clock = clock
  }

  /** Hands over the open link with this ticket. Each link can be taken only once. @throws {CodedError} STREAM_LOST */
  take(ticket: string, signal: AbortSignal): Duplex {
    const stream = this.#unused.get(ticket)
    if (!stream && ticket.startsWith(LOCAL_LINK_PREFIX)) return this.#openLocal(ticket, signal)
    if (!stream) throw new CodedError('STREAM_LOST', 'the link to the other node has ended')
    this.#unused.delete(ticket)
    return stream
  }

  /** Opens the link to the other node, and keeps it open until `signal` aborts. @throws {CodedError} LINK_BROKEN, LINKS_EXHAUSTED */
  async keep(command: LinkCommand, tunnel: Tunnel, signal: AbortSignal): Promise<void> {
    if (this.#commands >= LIMITS.linksPerNode)
      throw new CodedError('LINKS_EXHAUSTED', `a node already has ${LIMITS.linksPerNode} links`)
    let stream: LinkStream | undefined
    this.#commands++
    try {
      stream = await this.#meet(command, tunnel, signal)
      const broken = new AbortController()
      stream.once('error', () => broken.abort())
      this.#unused.set(command.ticket, stream)
      tunnel.sendNote({ kind: 'linked' })
      while (!signal.aborted) {
        if (stream.errored) throw stream.errored
        tunnel.sendNote({ kind: 'flow', ...stream.flow })
        await sleep(this.#clock, FLOW_EVERY_MS, signal, broken.signal)
      }
    } finally {
      this.#commands--
      this.#unused.delete(command.ticket)
      stream?.destroy()
    }
  }

  /** Returns one end, and keeps the other for the second command until `signal` aborts. */
  #openLocal(ticket: string, signal: AbortSignal): Duplex {
    const collector = new BufferCollector()
    const [near, far] = duplexPair((sizeBytes) => collector.count(sizeBytes))
    this.#unused.set(ticket, far)
    signal.addEventListener('abort', () => this.#unused.delete(ticket), { once: true })
    return near
  }

  async #meet(command: LinkCommand, tunnel: Tunnel, signal: AbortSignal): Promise<LinkStream> {
    const meeting = new Scope(signal)
    const ends = new Map<'dialed' | 'accepted', LinkStream>()
    try {
      const problem = await this.#gate
        .expect(command, (stream) => ends.set('accepted', stream), meeting.signal)
        .then(() => '', listenProblem(command.port))
      tunnel.sendNote({ kind: 'listening', problem })
      let note = await tunnel.nextNote()
      if (note.kind === 'dial') {
        const { address } = note
        meeting.spawn('dial', async (dialing) => {
          const dialed = this.#gate.dial(command, address, dialing).then((stream) => ends.set('dialed', stream))
          tunnel.sendNote({ kind: 'dialed', problem: await dialed.then(() => '', errorMessage) })
        })
        note = await tunnel.nextNote()
      }
      const chosen = note.kind === 'use' && ends.get(note.end)
      if (note.kind !== 'use' || !chosen)
        throw new CodedError(LINK_BROKEN, 'the leader chose no connection that exists')
      ends.delete(note.end)
      return chosen
    } finally {
      await meeting.close()
      for (const stream of ends.values()) stream.destroy()
    }
  }
}

function listenProblem(port: number): (error: unknown) => string {
  return (error) => (errorCode(error) === 'EADDRINUSE' ? `port ${port} is in use` : errorMessage(error))
}

const ACCEPTED = '+'

interface Expected {
  readonly command: LinkCommand
  readonly onAccepted: (stream: LinkStream) => void
}

interface Port {
  readonly listening: Promise<() => void>
  users: number
}

/**
 * Opens direct connections (links) between two nodes. A node listens only while it expects a peer. The leader gives both nodes a ticket
 * that identifies the link. A node accepts one connection for each ticket, and only from the node that the leader has named.
 */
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
