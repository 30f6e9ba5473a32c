// The simulator's network: production's Dialer and Connection on virtual time. A stream may be late, stall or break, but its data arrives
// unchanged and in order, as with TLS over TCP. So lost packets appear as lost connections.

import { CodedError } from '../../../src/lib/errors.ts'
import {
  type CloseInfo,
  type Connection,
  type Dialer,
  type DialOptions,
  type Gate,
  isUnreachable,
  type PeerIdentity,
  RELAY_PATH,
} from '../../../src/lib/net/connection.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { type Clock, sleep, type Timer } from '../../../src/lib/time/clock.ts'

export interface NetworkFaults {
  /** one-way delay of a message, uniform in [min, max] */
  readonly latencyMs: readonly [min: number, max: number]
  /** probability that a message breaks its connection instead of arriving */
  readonly breakRate: number
  /** probability that a dial times out */
  readonly dialTimeoutRate: number
  /** how long a connection stalls after its path was cut, until each end closes it; uniform in [min, max] */
  readonly stallMs: readonly [min: number, max: number]
  /** throughput of one connection and direction, in bytes for each millisecond */
  readonly bytesPerMs: number
}

export const CALM: NetworkFaults = {
  latencyMs: [0.2, 0.6],
  breakRate: 0,
  dialTimeoutRate: 0,
  // TCP outlasts every deadline of the product, so a silent peer is never mistaken for one that has closed its connection.
  stallMs: [40_000, 120_000],
  bytesPerMs: 100_000,
}

/** as in src/lib/net/ws-connection.ts */
const MAX_BUFFERED_BYTES = 64 * 1024 * 1024

/** For a relay, returns the address to which the connection is passed on. */
export type Accept = (connection: Connection, path: string) => unknown

interface Listener {
  readonly host: string
  readonly identity: PeerIdentity | undefined
  readonly accept: Accept
  readonly gate: Gate | undefined
}

interface Opened {
  readonly ends: readonly [Connection, Connection]
  readonly answer: unknown
}

/** The host is the part of an address before the colon, or before a `+` that tells its later addresses apart. */
export class SimulatedNetwork {
  readonly #clock: Clock
  readonly #random: SeededRandom
  readonly #listeners = new Map<string, Listener>()
  readonly #pipes = new Set<Pipe>()
  /** cut paths, as `from>to` */
  readonly #cut = new Set<string>()
  readonly #dark = new Set<string>()
  /** by host: what has arrived while the host stands still */
  readonly #unread = new Map<string, (() => void)[]>()
  faults: NetworkFaults

  constructor(options: {
    readonly clock: Clock
    readonly random: SeededRandom
    readonly faults?: Partial<NetworkFaults>
  }) {
    this.#clock = options.clock
    this.#random = options.random
    this.faults = { ...CALM, ...options.faults }
  }

  /** The dialer for a process on `host`. */
  dialer(host: string, identity?: PeerIdentity): Dialer {
    return { dial: (options) => this.#dial(host, identity, options) }
  }

  /** Accepts connections on `address` until the returned function is called or the host's process is killed. */
  listen(address: string, accept: Accept, identity?: PeerIdentity, gate?: Gate): () => void {
    const listener = { host: hostOf(address), identity, accept, gate }
    this.#listeners.set(address, listener)
    return () => {
      if (this.#listeners.get(address) === listener) this.#listeners.delete(address)
    }
  }

  /** The process on `host` is killed: its kernel closes its connections and refuses new ones. */
  killProcess(host: string): void {
    for (const [address, listener] of this.#listeners) if (listener.host === host) this.#listeners.delete(address)
    for (const pipe of [...this.#pipes]) if (pipe.hosts.includes(host)) pipe.die(host)
  }

  /** The machine loses power: its peers get no message, and dials to it time out. */
  powerOff(host: string): void {
    this.#dark.add(host)
    for (const [address, listener] of this.#listeners) if (listener.host === host) this.#listeners.delete(address)
    for (const pipe of [...this.#pipes]) if (pipe.hosts.includes(host)) pipe.goDark(host)
  }

  powerOn(host: string): void {
    this.#dark.delete(host)
  }

  /** The host stands still: it answers no dial, and reads what arrives on its connections only after `resume`. */
  stall(host: string): void {
    if (!this.#unread.has(host)) this.#unread.set(host, [])
  }

  resume(host: string): void {
    const unread = this.#unread.get(host) ?? []
    this.#unread.delete(host)
    for (const read of unread) this.#clock.setTimer(0, read)
  }

  /** Returns false if the host runs. Otherwise `read` is called when it continues. */
  postpones(host: string, read: () => void): boolean {
    return this.#unread.get(host)?.push(read) !== undefined
  }

  /** Cuts the path from `from` to `to`; the other direction stays. */
  cutOneWay(from: string, to: string): void {
    this.#cut.add(`${from}>${to}`)
    for (const pipe of [...this.#pipes]) if (pipe.hosts.includes(from) && pipe.hosts.includes(to)) pipe.stall()
  }

  cut(a: string, b: string): void {
    this.cutOneWay(a, b)
    this.cutOneWay(b, a)
  }

  heal(a: string, b: string): void {
    this.#cut.delete(`${a}>${b}`)
    this.#cut.delete(`${b}>${a}`)
    for (const pipe of [...this.#pipes]) if (pipe.hosts.includes(a) && pipe.hosts.includes(b)) pipe.resume()
  }

  healAll(): void {
    this.#cut.clear()
    for (const pipe of [...this.#pipes]) pipe.resume()
  }

  /** Breaks the current connections between two hosts. */
  disconnect(a: string, b: string): void {
    for (const pipe of [...this.#pipes]) if (pipe.hosts.includes(a) && pipe.hosts.includes(b)) pipe.break()
  }

  passes(from: string, to: string): boolean {
    return !this.#cut.has(`${from}>${to}`) && !this.#dark.has(from) && !this.#dark.has(to)
  }

  latencyMs(): number {
    return this.#uniform(this.faults.latencyMs)
  }

  async #dial(host: string, identity: PeerIdentity | undefined, { via, ...options }: DialOptions): Promise<Connection> {
    if (!via) return (await this.#connect(host, identity, options)).ends[0]
    const { nodeId: _target, ...common } = options
    const first = { ...common, address: via.address, path: `${RELAY_PATH}${options.nodeId}` }
    const { ends, answer } = await this.#connect(host, identity, first)
    try {
      // The second manager sees the node's own identity, because TLS runs from end to end.
      const onward = await this.#dial(hostOf(via.address), identity, { ...options, address: String(answer) })
      passOn(ends[1], onward)
      passOn(onward, ends[1])
      return Object.assign(ends[0], { peer: onward.peer })
    } catch (error) {
      for (const end of ends) end.destroy()
      if (!isUnreachable(error)) throw error
      throw new CodedError('CONNECTION_REFUSED', `${via.address} cannot reach ${options.address} either`, {
        retryable: true,
      })
    }
  }

  async #connect(host: string, identity: PeerIdentity | undefined, options: DialOptions): Promise<Opened> {
    const { address, path, timeoutMs, signal } = options
    const target = hostOf(address)
    const isCut = !this.passes(host, target) || !this.passes(target, host)
    const isStalled = !isCut && this.#unread.has(target)
    if (isCut || isStalled || this.#random.float() < this.faults.dialTimeoutRate) {
      await this.#pause(timeoutMs, signal)
      const details = { unreachable: !isStalled }
      throw new CodedError('CONNECTION_TIMEOUT', `${address} does not answer`, { retryable: true, details })
    }
    await this.#pause(this.latencyMs() + this.latencyMs(), signal)
    const listener = this.#listeners.get(address)
    if (!listener || !(await this.#isAdmitted(host, listener, options)))
      throw new CodedError('CONNECTION_REFUSED', `${address} refuses connections`, {
        retryable: true,
        details: { refused: true, unreachable: !listener },
      })
    if (options.nodeId !== undefined && listener.identity?.nodeId !== options.nodeId)
      throw new CodedError('CONNECTION_REFUSED', `${address} is not ${options.nodeId}`, { retryable: true })
    const pipe: Pipe = new Pipe(this, this.#clock, [host, target], [listener.identity, identity], () =>
      this.#pipes.delete(pipe),
    )
    this.#pipes.add(pipe)
    return { ends: pipe.ends, answer: listener.accept(pipe.ends[1], path) }
  }

  /** The listener may end or be cut off while the dial waits at its gate. */
  async #isAdmitted(host: string, listener: Listener, options: DialOptions): Promise<boolean> {
    const { address, leaderOnly, timeoutMs, signal } = options
    if (!leaderOnly || !listener.gate) return true
    const decided = new AbortController()
    let isAdmitted = false
    listener.gate((answer) => {
      isAdmitted = answer
      decided.abort()
    })
    await sleep(this.#clock, timeoutMs, decided.signal, signal)
    const isOpen = this.#listeners.get(address) === listener && !signal?.aborted
    return isAdmitted && isOpen && this.passes(host, listener.host) && this.passes(listener.host, host)
  }

  async #pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      const abort = () => {
        timer.cancel()
        reject(new CodedError('CONNECTION_ABORTED', 'the dial was aborted', { cause: signal?.reason }))
      }
      const timer = this.#clock.setTimer(delayMs, () => {
        signal?.removeEventListener('abort', abort)
        resolve()
      })
      if (signal?.aborted) abort()
      else signal?.addEventListener('abort', abort, { once: true })
    })
  }

  breaksNow(): boolean {
    return this.faults.breakRate > 0 && this.#random.float() < this.faults.breakRate
  }

  stallMs(): number {
    return this.#uniform(this.faults.stallMs)
  }

  #uniform([min, max]: readonly [number, number]): number {
    return min + this.#random.float() * (max - min)
  }
}

function passOn(from: Connection, to: Connection): void {
  from.listen({
    onMessage: (message) => {
      try {
        to.send(message)
      } catch {
        // `to` is closing, and its end closes `from`.
      }
    },
    onClose: ({ clean, code, reason }) => (clean ? to.close(code, reason) : to.destroy()),
  })
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/\+\d+$/, '')
}

type Item = { readonly order: number } & (
  | { readonly kind: 'message'; readonly message: Uint8Array }
  | { readonly kind: 'close'; readonly info: CloseInfo }
)

const BROKEN: CloseInfo = { clean: false, code: 1006, reason: '' }

/** Both ends of one connection. End 0 has dialed, end 1 has accepted. */
class Pipe {
  readonly hosts: readonly [string, string]
  readonly ends: readonly [End, End]
  readonly #network: SimulatedNetwork
  readonly #clock: Clock
  readonly #forget: () => void
  #stalled: Timer | undefined

  constructor(
    network: SimulatedNetwork,
    clock: Clock,
    hosts: readonly [string, string],
    peers: readonly [PeerIdentity | undefined, PeerIdentity | undefined],
    forget: () => void,
  ) {
    this.#network = network
    this.#clock = clock
    this.hosts = hosts
    this.#forget = forget
    this.ends = [
      new End(network, clock, this, hosts[0], hosts[1], peers[0]),
      new End(network, clock, this, hosts[1], hosts[0], peers[1]),
    ]
  }

  other(end: End): End {
    return end === this.ends[0] ? this.ends[1] : this.ends[0]
  }

  /** One end is gone. When both are, the network forgets the connection. */
  ended(): void {
    if (!this.ends[0].closed || !this.ends[1].closed) return
    this.#stalled?.cancel()
    this.#forget()
  }

  die(host: string): void {
    for (const end of this.ends) {
      if (end.host === host) end.vanish()
      // Behind a cut path, the other end learns it later: data that it sends there is answered with a reset.
      else if (this.#network.passes(host, end.host)) end.endAfterLatency()
    }
  }

  goDark(host: string): void {
    for (const end of this.ends) if (end.host === host) end.vanish()
    this.stall()
  }

  break(): void {
    for (const end of this.ends) end.finish(BROKEN)
  }

  stall(): void {
    this.#stalled ??= this.#clock.setTimer(this.#network.stallMs(), () => {
      this.#stalled = undefined
      if (!this.#bothWays()) this.break()
    })
  }

  resume(): void {
    if (!this.#bothWays()) {
      for (const end of this.ends) end.flush()
      return
    }
    this.#stalled?.cancel()
    this.#stalled = undefined
    for (const end of this.ends) end.flush()
  }

  #bothWays(): boolean {
    const [a, b] = this.hosts
    return this.#network.passes(a, b) && this.#network.passes(b, a)
  }
}

class End implements Connection {
  readonly host: string
  readonly remoteAddress: string
  readonly peer: PeerIdentity | undefined
  readonly #network: SimulatedNetwork
  readonly #clock: Clock
  readonly #pipe: Pipe
  #handlers: Parameters<Connection['listen']>[0] | undefined
  /** messages that arrived before `listen` */
  #waiting: Item[] = []
  /** messages that were sent while the path was cut */
  #held: Item[] = []
  #sent = 0
  #lastArrivalMs = 0
  #bufferedBytes = 0
  #closing = false
  #closed = false
  #vanished = false
  /** TCP delivers nothing that was sent after a lost message. */
  #lostOrder = Infinity
  #closeInfo: CloseInfo | undefined

  constructor(
    network: SimulatedNetwork,
    clock: Clock,
    pipe: Pipe,
    host: string,
    remoteHost: string,
    peer: PeerIdentity | undefined,
  ) {
    this.#network = network
    this.#clock = clock
    this.#pipe = pipe
    this.host = host
    this.remoteAddress = remoteHost
    this.peer = peer
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  get closed(): boolean {
    return this.#closed
  }

  send(message: Uint8Array): void {
    if (this.#closed || this.#closing) throw new CodedError('CONNECTION_CLOSED', 'the connection is closed')
    if (this.#bufferedBytes + message.length > MAX_BUFFERED_BYTES)
      throw new CodedError('CONNECTION_FULL', 'too much is waiting to be sent', { retryable: true })
    this.#bufferedBytes += message.length
    // The sender may reuse its buffer, as with a real socket.
    this.#transmit({ order: this.#sent++, kind: 'message', message: new Uint8Array(message) })
  }

  listen(handlers: Parameters<Connection['listen']>[0]): void {
    this.#handlers = handlers
    if (this.#waiting.length === 0 && !this.#closeInfo) return
    this.#clock.setTimer(0, () => {
      const waiting = this.#waiting
      this.#waiting = []
      for (const item of waiting) this.#handle(item)
      if (this.#closeInfo) this.#handlers?.onClose(this.#closeInfo)
    })
  }

  close(code = 1000, reason = ''): void {
    if (this.#closed || this.#closing) return
    this.#closing = true
    this.#transmit({ order: this.#sent++, kind: 'close', info: { clean: true, code, reason } })
    this.#clock.setTimer(0, () => this.finish({ clean: true, code, reason }))
  }

  destroy(): void {
    if (this.#closed) return
    this.#closing = true
    this.#held = []
    this.#transmit({ order: this.#sent++, kind: 'close', info: BROKEN })
    this.#clock.setTimer(0, () => this.finish(BROKEN))
  }

  /** Ends this side and calls its `onClose` once. */
  finish(info: CloseInfo): void {
    if (this.#closed || this.#network.postpones(this.host, () => this.finish(info))) return
    this.#closed = true
    this.#closing = true
    // An end without a listener, or with waiting messages, gets those first.
    if (this.#handlers && this.#waiting.length === 0) this.#handlers.onClose(info)
    else this.#closeInfo = info
    this.#pipe.ended()
  }

  /** This side's process is gone, so nobody gets its events. */
  vanish(): void {
    this.#vanished = true
    this.#closed = true
    this.#closing = true
    this.#held = []
    this.#handlers = undefined
    this.#pipe.ended()
  }

  flush(): void {
    // Messages that were on their way when the path was cut come before those that were sent later.
    const held = this.#held.sort((a, b) => a.order - b.order)
    this.#held = []
    for (const item of held) this.#transmit(item)
  }

  #transmit(item: Item): void {
    const other = this.#pipe.other(this)
    if (!this.#network.passes(this.host, other.host)) {
      this.#held.push(item)
      this.#pipe.stall()
      return
    }
    if (item.kind === 'message' && this.#network.breaksNow()) {
      this.#lostOrder = Math.min(this.#lostOrder, item.order)
      this.#clock.setTimer(this.#network.latencyMs(), () => this.#pipe.break())
      return
    }
    const sizeBytes = item.kind === 'message' ? item.message.length : 0
    const startMs = Math.max(this.#lastArrivalMs, this.#clock.nowMs() + this.#network.latencyMs())
    this.#lastArrivalMs = startMs + sizeBytes / this.#network.faults.bytesPerMs
    this.#clock.setTimer(this.#lastArrivalMs - this.#clock.nowMs(), () => {
      // TCP sends messages that were on their way again after the path is healed.
      if (!this.#network.passes(this.host, other.host)) {
        this.#held.push(item)
        this.#pipe.stall()
        return
      }
      this.#bufferedBytes -= sizeBytes
      if (item.order < this.#lostOrder) other.receive(item)
    })
  }

  /** The other side's process is gone, and its kernel closes the connection, behind the data that it has sent. */
  endAfterLatency(): void {
    const sentMs = this.#pipe.other(this).#lastArrivalMs - this.#clock.nowMs()
    this.#clock.setTimer(Math.max(sentMs, this.#network.latencyMs()), () => this.finish(BROKEN))
  }

  receive(item: Item): void {
    // The kernel of a killed process, or of a restarted machine, answers with a reset.
    if (this.#vanished) this.#pipe.other(this).endAfterLatency()
    if (this.#closed || this.#network.postpones(this.host, () => this.receive(item))) return
    if (this.#handlers && this.#waiting.length === 0) this.#handle(item)
    else this.#waiting.push(item)
  }

  #handle(item: Item): void {
    if (item.kind === 'close') this.finish(item.info)
    else this.#handlers?.onMessage(item.message)
  }
}
