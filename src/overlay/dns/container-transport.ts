// Sends DNS queries from a container's own network namespace, as the engine's resolver does. Name servers on other nodes can be asked
// in no other way: the data plane's only address on a cluster network is the gateway's, which every node has, so no answer would return.
// Opening sockets there takes a process. So a container keeps its UDP socket, and gets its TCP sockets in batches.

import type { Socket as UdpSocket } from 'node:dgram'
import { isIP, type Socket } from 'node:net'
import { Limiter } from '../../lib/async/limiter.ts'
import { CodedError } from '../../lib/errors.ts'
import { type RawHandle, readFrom, type SocketSpec, unconnectedFrom } from '../process/raw-socket.ts'
import { plainAddress } from './dns-clients.ts'
import { askOverTcp, type NameServer, type Transport } from './lookup.ts'

/** Opens sockets in the network namespace at this path, and returns them by name. Never rejects: sockets that failed are missing. */
export type OpenSockets = (sandbox: string, specs: readonly SocketSpec[]) => Promise<ReadonlyMap<string, RawHandle>>

/** A TCP socket serves one query. */
const TCP_BATCH = 32
const UDP_NAME = 'udp'
/** Each opening process takes about 50 MB, and all tasks of a deployment may ask at one moment. */
const OPENING_MAX = 2

export class ContainerTransport {
  readonly #open: OpenSockets
  readonly #port: number
  readonly #sockets = new Map<string, ContainerSockets>()

  /** @param port of the name servers */
  constructor(open: OpenSockets, port: number) {
    const limiter = new Limiter(OPENING_MAX)
    this.#open = (sandbox, specs) => limiter.run('begin', () => open(sandbox, specs))
    this.#port = port
  }

  readonly udp: Transport = (server, packet, on) => this.#socketsFor(server).udp(server, packet, on)
  readonly tcp: Transport = (server, packet, on) => this.#socketsFor(server).tcp(server, packet, on)

  /** Closes the sockets of all other containers, since an open socket keeps its namespace alive. */
  keepOnly(sandboxes: ReadonlySet<string | undefined>): void {
    for (const [key, sockets] of this.#sockets) {
      if (sandboxes.has(sockets.sandbox)) continue
      sockets.close()
      this.#sockets.delete(key)
    }
  }

  #socketsFor({ address, sandbox = '' }: NameServer): ContainerSockets {
    const host = isIP(address) === 6 ? '::' : '0.0.0.0'
    const key = `${sandbox} ${host}`
    const sockets =
      this.#sockets.get(key) ?? new ContainerSockets({ open: this.#open, sandbox, host, port: this.#port })
    this.#sockets.set(key, sockets)
    return sockets
  }
}

interface ContainerSocketsOptions {
  readonly open: OpenSockets
  readonly sandbox: string
  /** The wildcard address of the IP family. */
  readonly host: '0.0.0.0' | '::'
  readonly port: number
}

/** The sockets of one container and IP family. */
class ContainerSockets {
  readonly #options: ContainerSocketsOptions
  /** The functions that receive answers over UDP, by the server's address and the query's id. */
  readonly #waiting = new Map<string, Set<(message: Buffer) => void>>()
  readonly #spareTcp: RawHandle[] = []
  #udp: UdpSocket | undefined
  #opening: Promise<void> | undefined
  #closed = false

  constructor(options: ContainerSocketsOptions) {
    this.#options = options
  }

  get sandbox(): string {
    return this.#options.sandbox
  }

  readonly udp: Transport = ({ address }, packet, on) => {
    const key = answerKey(address, packet)
    const waiting = this.#waiting.get(key) ?? new Set()
    this.#waiting.set(key, waiting.add(on.message))
    const cancel = this.#when(
      () => this.#udp,
      on.error,
      (socket) => socket.send(packet, this.#options.port, address, (error) => error && on.error(error)),
    )
    return () => {
      cancel()
      waiting.delete(on.message)
      if (waiting.size === 0 && this.#waiting.get(key) === waiting) this.#waiting.delete(key)
    }
  }

  readonly tcp: Transport = ({ address }, packet, on) => {
    let socket: Socket | undefined
    const cancel = this.#when(
      () => this.#spareTcp.pop(),
      on.error,
      (handle) => {
        socket = unconnectedFrom(handle).connect({ host: address, port: this.#options.port })
        askOverTcp(socket, packet, on)
      },
    )
    return () => {
      cancel()
      socket?.destroy()
    }
  }

  close(): void {
    this.#closed = true
    this.#udp?.close()
    this.#udp = undefined
    for (const handle of this.#spareTcp.splice(0)) handle.close()
  }

  /** Opens sockets until `take` returns one, and passes it to `use`. The returned function cancels this. */
  #when<T>(take: () => T | undefined, fail: (error: unknown) => void, use: (socket: T) => void): () => void {
    let isWanted = true
    const attempt = (): void => {
      if (!isWanted) return
      const socket = take()
      if (socket) use(socket)
      else this.#opened().then(attempt).catch(fail)
    }
    attempt()
    return () => {
      isWanted = false
    }
  }

  #opened(): Promise<void> {
    this.#opening ??= this.#openMore().finally(() => {
      this.#opening = undefined
    })
    return this.#opening
  }

  /** @throws {CodedError} SOCKET_FAILED */
  async #openMore(): Promise<void> {
    const { open, sandbox, host } = this.#options
    const specs: readonly SocketSpec[] = [
      ...(this.#udp ? [] : [{ kind: 'udp', name: UDP_NAME, host, port: 0 } as const]),
      ...Array.from(
        { length: TCP_BATCH - this.#spareTcp.length },
        (_, at) => ({ kind: 'tcp-client', name: `tcp${at}`, host }) as const,
      ),
    ]
    const opened = this.#closed ? new Map<string, RawHandle>() : await open(sandbox, specs)
    for (const [name, handle] of opened) if (name !== UDP_NAME) this.#spareTcp.push(handle)
    const udp = opened.get(UDP_NAME)
    if (udp) {
      this.#udp = await readFrom(udp, host === '::' ? 'udp6' : 'udp4')
      this.#udp.on('error', () => {}) // a lookup that gets no answer ends by its time limit
      this.#udp.on('message', (message, from) => {
        for (const take of this.#waiting.get(answerKey(from.address, message)) ?? []) take(message)
      })
    }
    if (this.#closed) this.close()
    if (this.#closed || opened.size < specs.length) {
      throw new CodedError('SOCKET_FAILED', `cannot open sockets in ${sandbox}`)
    }
  }
}

/** A message begins with its id. */
function answerKey(address: string, message: Buffer): string {
  return `${plainAddress(address)} ${message.toString('hex', 0, 2)}`
}
