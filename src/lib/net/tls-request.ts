// HTTPS requests to another node's control port: certificates for joining nodes, and API requests that a follower forwards to the leader,
// including streams and upgrades.

import {
  Agent,
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type RequestOptions,
  request,
} from 'node:http'
import { type Duplex, pipeline, type Readable } from 'node:stream'
import { CodedError, errorCode, errorMessage } from '../errors.ts'
import type { Clock } from '../time/clock.ts'
import { bodyWithin } from './http-exchange.ts'
import { aborted, connectTls, type TlsCredentials, type Trust, timedOut } from './tls.ts'

export interface PeerRequest {
  readonly method: string
  /** path with the query string */
  readonly path: string
  readonly headers?: OutgoingHttpHeaders
  readonly body?: Uint8Array | Readable
  /** time limit for the status and headers of the response; there is no limit for the body */
  readonly timeoutMs: number
  /** ends the whole request, even while the body is streamed */
  readonly signal?: AbortSignal | undefined
}

export type PeerResponse =
  | { readonly kind: 'response'; readonly status: number; readonly message: IncomingMessage }
  /**
   * The server has switched protocols (attach, exec). `head` contains the first bytes of the new protocol, if they arrived with the
   * response.
   */
  | {
      readonly kind: 'upgrade'
      readonly status: number
      readonly headers: IncomingHttpHeaders
      readonly message: IncomingMessage
      readonly socket: Duplex
      readonly head: Buffer
    }

/**
 * Sends one request over a new connection.
 * @throws {CodedError} the errors of `connectTls`; CONNECTION_LOST if the connection ended before the response, so that it is unknown
 *   whether the request was executed
 */
export async function requestOverTls(
  options: { readonly address: string; readonly trust: Trust; readonly clock: Clock } & PeerRequest,
): Promise<PeerResponse> {
  const { address, clock, timeoutMs } = options
  const deadlineMs = clock.nowMs() + timeoutMs
  const { socket } = await connectTls(options)
  return exchange({ ...options, timeoutMs: Math.max(deadlineMs - clock.nowMs(), 0) }, { address, clock }, () => socket)
}

const CONNECT_TIMEOUT_MS = 5_000

/**
 * Sends requests to the cluster's managers over reusable connections. `credentials` is called for each request, so that
 * new connections use a renewed certificate.
 */
export class PeerClient {
  readonly #credentials: () => TlsCredentials
  readonly #clock: Clock
  /** one agent, which keeps connections open, for each address and node id */
  readonly #agents = new Map<string, Agent>()
  #agentsCredentials: TlsCredentials | undefined

  constructor(options: { readonly credentials: () => TlsCredentials; readonly clock: Clock }) {
    this.#credentials = options.credentials
    this.#clock = options.clock
  }

  /** Like `requestOverTls`, but over reusable connections. If `nodeId` is given, the server's certificate must contain it. */
  async request(
    target: { readonly address: string; readonly nodeId?: string },
    options: PeerRequest,
  ): Promise<PeerResponse> {
    const agent = this.#agent(target.address, target.nodeId)
    const send = () => exchange(options, { address: target.address, clock: this.#clock }, agent)
    try {
      return await send()
    } catch (error) {
      // The server may close a reused connection just when the request is sent. Requests that only read data can be repeated safely.
      const again = options.method === 'GET' || options.method === 'HEAD'
      if (again && errorCode(error) === 'CONNECTION_LOST' && !options.signal?.aborted) return send()
      throw error
    }
  }

  /** Opens a request to `target`. The caller reads the response itself, for example to forward a stream to a client. */
  open(target: { readonly address: string; readonly nodeId?: string }, options: RequestOptions): ClientRequest {
    return request({ ...options, agent: this.#agent(target.address, target.nodeId) })
  }

  /** Closes all connections, including those in use. */
  close(): void {
    for (const agent of this.#agents.values()) agent.destroy()
    this.#agents.clear()
  }

  #agent(address: string, nodeId: string | undefined): Agent {
    const credentials = this.#credentials()
    if (this.#agentsCredentials !== credentials) {
      // The certificate was renewed, so new requests need new agents. Open requests keep their connections.
      this.#agents.clear()
      this.#agentsCredentials = credentials
    }
    const key = `${address} ${nodeId ?? ''}`
    let agent = this.#agents.get(key)
    if (!agent) {
      agent = new TlsAgent({ address, trust: { kind: 'cluster', credentials, nodeId }, clock: this.#clock })
      this.#agents.set(key, agent)
    }
    return agent
  }
}

interface ConnectOnce {
  readonly address: string
  readonly trust: Trust
  readonly clock: Clock
}

class TlsAgent extends Agent {
  readonly #target: ConnectOnce

  constructor(target: ConnectOnce) {
    super({ keepAlive: true, maxFreeSockets: 8, maxSockets: 512, scheduling: 'lifo', timeout: 55_000 })
    this.#target = target
  }

  /** node:http calls this method for each new connection, and gets the socket through `done`. */
  override createConnection(_: unknown, done: (error: Error | null, socket?: Duplex) => void): undefined {
    connectTls({ ...this.#target, timeoutMs: CONNECT_TIMEOUT_MS }).then(
      ({ socket }) => done(null, socket),
      (error: unknown) => done(error instanceof Error ? error : new Error(errorMessage(error))),
    )
  }
}

function exchange(
  options: PeerRequest,
  { address, clock }: { readonly address: string; readonly clock: Clock },
  connection: Agent | (() => Duplex),
): Promise<PeerResponse> {
  const { method, path, headers, body, signal } = options
  return new Promise((resolve, reject) => {
    const outgoing = request({
      method,
      path,
      headers: { host: address, ...headers },
      ...(typeof connection === 'function' ? { createConnection: connection } : { agent: connection }),
    })
    const settle = () => timer.cancel()
    const onAbort = () => outgoing.destroy(aborted(signal))
    const timer = clock.setTimer(options.timeoutMs, () => outgoing.destroy(timedOut(address)))
    signal?.addEventListener('abort', onAbort, { once: true })
    outgoing.once('close', () => signal?.removeEventListener('abort', onAbort))
    outgoing.once('response', (message) => {
      settle()
      resolve({ kind: 'response', status: message.statusCode ?? 0, message })
    })
    outgoing.once('upgrade', (message, socket, head) => {
      settle()
      resolve({ kind: 'upgrade', status: message.statusCode ?? 0, headers: message.headers, message, socket, head })
    })
    outgoing.on('error', (error) => {
      settle()
      reject(
        error instanceof CodedError
          ? error
          : new CodedError('CONNECTION_LOST', `${address} ended the connection: ${error.message}`, { cause: error }),
      )
    })
    if (signal?.aborted) onAbort()
    else if (body instanceof Uint8Array) outgoing.end(body)
    else if (body) pipeline(body, outgoing, () => {})
    else outgoing.end()
  })
}

/**
 * Reads the whole body of a message.
 * @throws {CodedError} BODY_TOO_LARGE, CONNECTION_LOST
 */
export async function readBody(message: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const body = await bodyWithin(message, maxBytes).catch((error: unknown) => {
    throw new CodedError('CONNECTION_LOST', `the connection ended: ${errorMessage(error)}`, { cause: error })
  })
  if (!body) throw new CodedError('BODY_TOO_LARGE', `the body is larger than ${maxBytes} bytes`)
  return body
}
