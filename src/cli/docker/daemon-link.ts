// Sends HTTP requests to the daemon at one address, and aborts requests that the daemon does not answer.

import { type ClientRequest, IncomingMessage, request } from 'node:http'
import { type Duplex, Readable } from 'node:stream'
import { writeExactJson } from '../../lib/encoding/exact-json.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import { limitText, NO_PROGRESS_MS } from '../../lib/time/no-progress.ts'
import type { Filters } from '../line/flags.ts'
import { type Address, socketPathOf } from './address.ts'
import { ConnectionError, connectionError, SilenceError } from './connection-error.ts'
import type { RequestTarget } from './dial.ts'

export interface RequestOptions {
  readonly query?: Readonly<Record<string, string | boolean | undefined>>
  readonly filters?: Filters | undefined
  /** Bytes and streams are sent unchanged, any other value as JSON. */
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
  readonly signal?: AbortSignal
  /**
   * By default, the answer must begin within NO_PROGRESS_MS, and the daemon must answer liveness probes until the answer ends.
   * - `long`: the answer may begin at any time
   * - `endless`: once the answer has begun, only the user or the daemon ends it
   */
  readonly lasts?: 'long' | 'endless'
}

export interface ApiRequest extends RequestOptions {
  readonly method: string
  readonly path: string
  /** asks for a raw stream in both directions */
  readonly upgrade?: boolean
}

export class DaemonLink {
  readonly host: string
  readonly #address: Address
  readonly #isTls: boolean
  readonly #clock: Clock
  readonly #probe: LivenessProbe
  #target: Promise<RequestTarget> | undefined

  constructor(address: Address, clock: Clock) {
    this.host = address.host
    this.#address = address
    this.#isTls = address.tls !== undefined
    this.#clock = clock
    // Pings do not share connections with other requests, so that they never queue behind the requests that they watch.
    let pinged: Promise<RequestTarget> | undefined
    this.#probe = new LivenessProbe(clock, async (signal) => {
      pinged ??= this.#newTarget()
      const sent = request({ ...(await pinged), path: '/_ping', signal })
      return new Promise((resolve, reject) => {
        sent.on('response', (response) => resolve(response.resume()))
        sent.on('error', reject).end()
      })
    })
  }

  /** Returns the request options that select the daemon. For a local socket, dial.ts is not loaded, nor its modules for TLS and ssh. */
  async #newTarget(): Promise<RequestTarget> {
    const socketPath = socketPathOf(this.host)
    if (!this.#isTls && socketPath !== undefined) return { socketPath, servername: '' }
    return (await import('./dial.ts')).requestTarget(this.#address)
  }

  /**
   * @param onSending is called before the first byte of the request can leave this machine
   * @throws {ConnectionError}
   */
  async send(options: ApiRequest, onSending: () => void = () => {}): Promise<IncomingMessage | Duplex> {
    this.#target ??= this.#newTarget()
    const target = await this.#target
    const { method, upgrade } = options
    const { body: given } = options
    const isBytes = given instanceof Uint8Array
    const body =
      given === undefined || given instanceof Readable
        ? undefined
        : Buffer.from(isBytes ? given : writeExactJson(given))
    const type = isBytes ? 'application/octet-stream' : 'application/json'
    const headers = {
      ...(body && { 'Content-Type': type, 'Content-Length': body.length }),
      ...(upgrade && { Connection: 'Upgrade', Upgrade: 'tcp' }),
      ...options.headers,
    }
    if (this.#probe.hasStopped) throw this.#frozen()
    return new Promise((resolve, reject) => {
      const sent = request({
        ...target,
        method,
        path: withQuery(options),
        headers,
        ...(options.signal && { signal: options.signal }),
      })
      this.#watch(sent, options)
      sent.once('socket', (socket) => {
        if (socket.connecting) socket.once(this.#isTls ? 'secureConnect' : 'connect', onSending)
        else onSending()
      })
      sent.on('error', (error) => reject(error instanceof SilenceError ? error : connectionError(this.host, error)))
      sent.on('response', resolve)
      if (upgrade) {
        sent.on('upgrade', (_response, socket, head) => {
          socket.unshift(head)
          resolve(socket)
        })
      }
      if (given instanceof Readable) given.pipe(sent)
      else sent.end(body)
    })
  }

  /** Ends the request, or the stream of its answer, with a SilenceError when its time is up. */
  #watch(sent: ClientRequest, { lasts, body }: RequestOptions): void {
    const { hear } = this.#probe
    let open: ClientRequest | IncomingMessage | Duplex = sent
    const unwatch = this.#probe.watch(() => open.destroy(this.#frozen(sent.method)))
    const late =
      lasts === 'long' ? undefined : this.#clock.setTimer(NO_PROGRESS_MS, () => sent.destroy(this.#unanswered(sent)))
    const begin = (answer: IncomingMessage | Duplex): void => {
      open = answer
      hear()
      late?.cancel()
      if (lasts === 'endless') unwatch()
    }
    if (body instanceof Readable) sent.on('drain', hear)
    sent.once('response', (response) => {
      begin(response)
      const { socket } = response
      if (lasts === 'endless') leavePool(sent, socket)
      socket.on('data', hear)
      sent.once('close', () => socket.off('data', hear))
    })
    sent.once('close', () => {
      late?.cancel()
      if (open === sent || open instanceof IncomingMessage) unwatch()
    })
    if (sent.hasHeader('Upgrade')) sent.once('upgrade', (_response, socket) => begin(socket.once('close', unwatch)))
  }

  #frozen(method = 'GET'): SilenceError {
    const later = method === 'GET' ? '' : '\nIt may still carry out the request when it continues.'
    return new SilenceError(
      `the daemon at ${this.host} has not answered for ${limitText(SILENCE_MS)}: it is frozen, or the link to it is dead${later}`,
    )
  }

  #unanswered({ method, path }: Pick<ClientRequest, 'method' | 'path'>): SilenceError {
    return new SilenceError(
      `the daemon at ${this.host} runs, but has not answered ${method} ${path.split('?')[0]} for ${limitText(NO_PROGRESS_MS)}: its Docker Engine or another node may hang`,
    )
  }
}

function withQuery({ path, query = {}, filters }: ApiRequest): string {
  const pairs = Object.entries({ ...query, ...(filters && { filters: JSON.stringify(filters) }) }).flatMap(
    ([key, value]): [string, string][] => (value === undefined ? [] : [[key, String(value)]]),
  )
  return pairs.length === 0 ? path : `${path}?${new URLSearchParams(pairs)}`
}

/** Takes the connection out of the ssh pool. The pool is small, so endless answers would fill it and block all other requests. */
function leavePool(sent: ClientRequest, socket: Duplex): void {
  sent.shouldKeepAlive = false
  socket.emit('agentRemove')
}

export async function readAll(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  try {
    for await (const chunk of response) chunks.push(chunk as Buffer)
  } catch (error) {
    throw error instanceof SilenceError
      ? error
      : new ConnectionError('the connection to the daemon ended within an answer')
  }
  return Buffer.concat(chunks).toString()
}

const TICK_MS = 20_000
/**
 * The number of timer ticks without an answer after which the daemon counts as frozen. Ticks are counted instead of elapsed time,
 * so that a pause of this process, as after Ctrl-Z, counts as only one tick.
 */
const SILENT_TICKS = 6
const SILENCE_MS: number = TICK_MS * SILENT_TICKS

/**
 * Ends the requests to a daemon that is frozen or behind a dead link, and so neither answers nor closes its connections. A request may be
 * slow for a good reason, so it is ended only if the daemon also fails to answer pings.
 */
class LivenessProbe {
  readonly #clock: Clock
  readonly #ping: (signal: AbortSignal) => Promise<unknown>
  readonly #watched = new Set<() => void>()
  #timer: Timer | undefined
  #pinging: AbortController | undefined
  #silentTicks = 0

  /** @param ping resolves at any answer of the daemon */
  constructor(clock: Clock, ping: (signal: AbortSignal) => Promise<unknown>) {
    this.#clock = clock
    this.#ping = ping
  }

  /** Whether the daemon counts as frozen. This stays true, so that a command with many requests waits for the daemon only once. */
  get hasStopped(): boolean {
    return this.#silentTicks >= SILENT_TICKS
  }

  /** Call this for any data from the daemon, which proves that the daemon is alive. */
  readonly hear = (): void => {
    if (!this.hasStopped) this.#silentTicks = 0
  }

  /** Calls `giveUp` if the daemon falls silent. @returns a function that ends the watch */
  watch(giveUp: () => void): () => void {
    this.#watched.add(giveUp)
    this.#timer ??= this.#nextTick()
    return () => {
      this.#watched.delete(giveUp)
      if (this.#watched.size === 0) this.#rest()
    }
  }

  #nextTick(): Timer {
    return this.#clock.setTimer(TICK_MS, () => {
      this.#silentTicks++
      if (this.hasStopped) {
        this.#rest()
        for (const giveUp of this.#watched) giveUp()
        return
      }
      this.#timer = this.#nextTick()
      if (!this.#pinging) void this.#probe()
    })
  }

  async #probe(): Promise<void> {
    this.#pinging = new AbortController()
    // A failed ping counts as one more tick without an answer.
    await this.#ping(this.#pinging.signal).then(this.hear, () => {})
    this.#pinging = undefined
  }

  #rest(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#pinging?.abort()
  }
}
