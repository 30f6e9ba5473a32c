// Sends one DNS query to several name servers in turn, until one answers or the time is up. Uses UDP, then TCP
// if the answer is truncated. An answer from a slow server is accepted even after the next server was asked.

import dgram from 'node:dgram'
import net from 'node:net'
import type { Random } from '../../lib/random.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { plainAddress } from './dns-clients.ts'
import { encodeForward, type Query, RCODE, type Response, readResponse } from './message.ts'
import { FrameReader, frame } from './tcp-session.ts'

export interface NameServer {
  readonly address: string
  /** For a server on a cluster network: the network namespace of the container from which it is asked (see container-transport.ts). */
  readonly sandbox?: string
}

/** Sends `packet` to a server and passes the server's answers to `on.message`, until the returned function is called. */
export type Transport = (
  server: NameServer,
  packet: Buffer,
  on: { readonly message: (message: Buffer) => void; readonly error: (error: unknown) => void },
) => () => void

export interface LookupOptions {
  readonly query: Query
  /** The packet from which `query` was parsed. */
  readonly message: Buffer
  /** Name servers in the order in which they are asked; at least one. */
  readonly servers: readonly NameServer[]
  readonly clock: Clock
  readonly random: Random
  readonly udp: Transport
  readonly tcp: Transport
  readonly onSilent: (server: NameServer) => void
}

/** The time limit for a whole lookup. Resolvers in containers give up after 5 s, so the answer must come earlier. */
const TOTAL_MS = 4500
const ATTEMPT_MS = 1500
const ATTEMPTS_MAX = 6

/**
 * Returns the first whole answer other than SERVFAIL and REFUSED. If there is none, returns a truncated one, or else the last SERVFAIL or
 * REFUSED; `undefined`: no server answered.
 */
export function lookUp(options: LookupOptions): Promise<Response | undefined> {
  return new Promise((resolve) => {
    new Lookup(options, resolve).next()
  })
}

class Lookup {
  readonly #options: LookupOptions
  readonly #resolve: (response: Response | undefined) => void
  readonly #open: (() => void)[] = []
  readonly #failed = new Set<NameServer>()
  readonly #deadline: Timer
  #turn: Timer | undefined
  #attempts = 0
  #refusal: Response | undefined
  #truncated: Response | undefined
  #done = false

  constructor(options: LookupOptions, resolve: (response: Response | undefined) => void) {
    this.#options = options
    this.#resolve = resolve
    this.#deadline = options.clock.setTimer(TOTAL_MS, () => this.#finish(this.#truncated ?? this.#refusal))
  }

  /** Sends the query to the next server that has not failed. */
  next(): void {
    const { servers, clock, onSilent } = this.#options
    this.#turn?.cancel()
    const able = servers.filter((server) => !this.#failed.has(server))
    if (able.length === 0) this.#finish(this.#truncated ?? this.#refusal)
    if (able.length === 0 || this.#attempts === ATTEMPTS_MAX) return
    const server = able[this.#attempts++ % able.length]!
    this.#turn = clock.setTimer(ATTEMPT_MS, () => {
      onSilent(server)
      this.next()
    })
    this.#ask(server, this.#options.udp, (response) => {
      if (response.truncated) {
        this.#truncated = response
        this.#ask(server, this.#options.tcp, (whole) => this.#take(server, whole))
      } else this.#take(server, response)
    })
  }

  #ask(server: NameServer, transport: Transport, take: (response: Response) => void): void {
    const { query, message, random } = this.#options
    const id = random.below(0x1_0000)
    let answered = false
    const close = transport(server, encodeForward(query, message, id), {
      message: (bytes) => {
        const response = this.#done || answered ? undefined : readResponse(bytes, query, id)
        if (!response) return // an unrelated or forged message: the right answer may still come
        answered = true
        take(response)
      },
      error: () => {
        if (!this.#done && !answered) this.#fail(server)
      },
    })
    if (this.#done) close()
    else this.#open.push(close)
  }

  #take(server: NameServer, response: Response): void {
    const able = response.rcode !== RCODE.SERVFAIL && response.rcode !== RCODE.REFUSED
    if (able && !response.truncated) {
      this.#finish(response)
      return
    }
    if (!response.truncated) this.#refusal = response
    this.#fail(server)
  }

  #fail(server: NameServer): void {
    this.#failed.add(server)
    this.next()
  }

  #finish(response: Response | undefined): void {
    if (this.#done) return
    this.#done = true
    this.#turn?.cancel()
    this.#deadline.cancel()
    for (const close of this.#open) close()
    this.#resolve(response)
  }
}

/** Sends queries over UDP. Each query gets a new socket, whose random port makes answers harder to forge. */
export function udpTransport(port: number): Transport {
  return ({ address }, packet, on) => {
    const socket = dgram.createSocket(net.isIP(address) === 6 ? 'udp6' : 'udp4')
    let open = true
    socket.on('error', on.error)
    socket.on('message', on.message)
    // a connected socket receives only this server's packets, and reports a closed port at once
    socket.connect(port, address, (error?: Error) => {
      if (!open) return
      if (error) on.error(error)
      else socket.send(packet, (failure) => failure && open && on.error(failure))
    })
    return () => {
      open = false
      socket.close()
    }
  }
}

export function tcpTransport(port: number): Transport {
  return ({ address }, packet, on) => {
    const socket = net.connect({ host: address, port })
    askOverTcp(socket, packet, on)
    return () => socket.destroy()
  }
}

export function askOverTcp(socket: net.Socket, packet: Buffer, on: Parameters<Transport>[2]): void {
  const frames = new FrameReader()
  socket.on('data', (bytes) => {
    // copied, since a slice in the cache would keep the whole received chunk in memory
    for (const message of frames.push(bytes)) on.message(Buffer.from(message))
  })
  socket.on('error', on.error)
  socket.on('close', () => on.error(new Error('connection closed')))
  socket.write(frame(packet))
}

/**
 * Asks name servers in containers of this node over UDP, through the socket on which the name server also receives the queries of
 * containers. Unlike a socket in the asking container's namespace, that one is open already.
 */
export class GatewayTransport {
  readonly #send: (packet: Buffer, address: string) => void
  /** For the address of each name server: the functions that receive its answers. */
  readonly #waiting = new Map<string, Set<(message: Buffer) => void>>()

  constructor(options: { readonly socket: dgram.Socket | undefined; readonly port: number }) {
    const { socket, port } = options
    this.#send = (packet, address) => socket?.send(packet, port, address)
  }

  readonly udp: Transport = ({ address }, packet, on) => {
    const key = plainAddress(address)
    const waiting = this.#waiting.get(key) ?? new Set()
    this.#waiting.set(key, waiting)
    waiting.add(on.message)
    this.#send(packet, address)
    return () => {
      waiting.delete(on.message)
      if (waiting.size === 0 && this.#waiting.get(key) === waiting) this.#waiting.delete(key)
    }
  }

  /** Passes an answer to all lookups that wait for this server. Each lookup ignores answers to other queries. */
  deliver(address: string, message: Buffer): void {
    for (const take of this.#waiting.get(plainAddress(address)) ?? []) take(message)
  }
}
