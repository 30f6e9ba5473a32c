// Runs the leader's `link` command (api/links/commands.ts) on this node, and holds the open links until other commands take them.

import type { Duplex } from 'node:stream'
import { LIMITS } from '../../api/limits.ts'
import { FLOW_EVERY_MS, LINK_BROKEN, type LinkCommand } from '../../api/links/commands.ts'
import type { Tunnel } from '../../api/tunnel.ts'
import { Scope } from '../../lib/async/scope.ts'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import type { PeerSockets } from '../../lib/net/peer-sockets.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { LinkGate } from './link-gate.ts'
import type { LinkStream } from './link-stream.ts'

export class NodeLinks {
  readonly #gate: LinkGate
  readonly #clock: Clock
  /** the open links that no command has taken yet, by ticket */
  readonly #unused = new Map<string, LinkStream>()
  #commands = 0

  constructor(sockets: PeerSockets, clock: Clock) {
    this.#gate = new LinkGate(sockets, clock)
    this.#clock = clock
  }

  /** Hands over the open link with this ticket. Each link can be taken only once. @throws {CodedError} STREAM_LOST */
  take(ticket: string): Duplex {
    const stream = this.#unused.get(ticket)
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
