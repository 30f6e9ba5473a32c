// Implements the interfaces of connection.ts for production, with WebSockets (`ws`) over mutual TLS. Messages that are sent in one turn of
// the event loop share a TLS record, which allows 1.5 to 1.8 times as many small messages a second.

import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import WebSocket, { WebSocketServer } from 'ws'
import { CodedError, errorCode } from '../errors.ts'
import type { Clock } from '../time/clock.ts'
import {
  type CloseInfo,
  type Connection,
  type Dialer,
  type DialOptions,
  type PeerIdentity,
  RELAY_PATH,
} from './connection.ts'
import { aborted, connectTls, type TlsCredentials, timedOut } from './tls.ts'
import { requestOverTls } from './tls-request.ts'

export interface ConnectionLimits {
  /** Longer messages are neither sent (MESSAGE_TOO_LARGE) nor received (close code 1009). Default: 32 MiB. */
  readonly maxMessageBytes: number
  /** If more bytes than this would wait to be sent, `send` throws CONNECTION_FULL. Default: 64 MiB. */
  readonly maxBufferedBytes: number
}

const DEFAULT_LIMITS: ConnectionLimits = {
  maxMessageBytes: 32 * 1024 * 1024,
  maxBufferedBytes: 64 * 1024 * 1024,
}

/** WebSocket's own close codes (RFC 6455 §7.4.1). */
const CLOSE = { noStatus: 1005, abnormal: 1006, unsupportedData: 1003, tooLarge: 1009 } as const

/** How long to wait for the other side's close frame before the connection is dropped. */
const CLOSE_TIMEOUT_MS = 5_000
const MAX_REFUSAL_BYTES = 8 * 1024

class WsConnection implements Connection {
  readonly peer: PeerIdentity | undefined
  readonly remoteAddress: string
  readonly #ws: WebSocket
  readonly #socket: Duplex
  readonly #limits: ConnectionLimits
  #handlers: Parameters<Connection['listen']>[0] | undefined
  #closed: CloseInfo | undefined
  #leaving = false
  #corked = false
  /**
   * Why this side has closed the connection, for example because a message was too large. The close event does not
   * contain the reason.
   */
  #receiveError: { readonly code: number; readonly reason: string } | undefined

  constructor(ws: WebSocket, socket: TLSSocket, peer: PeerIdentity | undefined, limits: ConnectionLimits) {
    this.#ws = ws
    this.#socket = socket
    this.peer = peer
    this.#limits = limits
    this.remoteAddress = `${socket.remoteAddress?.replace(/^::ffff:/, '') ?? ''}:${socket.remotePort ?? 0}`
    ws.on('message', (data: Buffer, isBinary) => {
      if (this.#leaving) return
      if (isBinary) this.#handlers?.onMessage(data)
      else this.close(CLOSE.unsupportedData, 'binary messages expected')
    })
    ws.on('error', (error) => {
      const tooLarge = errorCode(error) === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH'
      this.#receiveError ??= { code: tooLarge ? CLOSE.tooLarge : CLOSE.abnormal, reason: error.message }
    })
    ws.on('close', (code, reason) => this.#onClose(code, reason.toString('utf8')))
    ws.pause() // no message may arrive before `listen`
  }

  get bufferedBytes(): number {
    return this.#ws.bufferedAmount
  }

  send(message: Uint8Array): void {
    if (this.#leaving || this.#ws.readyState !== WebSocket.OPEN)
      throw new CodedError('CONNECTION_CLOSED', 'the connection is closed')
    if (message.length > this.#limits.maxMessageBytes)
      throw new CodedError('MESSAGE_TOO_LARGE', `the message of ${message.length} bytes is too large`, {
        details: { sizeBytes: message.length, limitBytes: this.#limits.maxMessageBytes },
      })
    if (this.#ws.bufferedAmount + message.length > this.#limits.maxBufferedBytes)
      throw new CodedError('CONNECTION_FULL', 'the send buffer of the connection is full', { retryable: true })
    if (!this.#corked) {
      this.#corked = true
      this.#socket.cork()
      process.nextTick(() => {
        this.#corked = false
        this.#socket.uncork()
      })
    }
    this.#ws.send(message)
  }

  listen(handlers: Parameters<Connection['listen']>[0]): void {
    this.#handlers = handlers
    const closed = this.#closed
    if (closed) queueMicrotask(() => handlers.onClose(closed))
    else this.#ws.resume()
  }

  close(code = 1000, reason = ''): void {
    if (this.#leaving) return
    this.#leaving = true
    // The reason in a close frame has at most 123 bytes.
    this.#ws.close(code, Buffer.from(reason).subarray(0, 123))
    this.#ws.resume() // the close frame of the other side must be read, even if nobody has called `listen`
  }

  destroy(): void {
    this.#leaving = true
    this.#ws.terminate()
  }

  #onClose(code: number, reason: string): void {
    this.#leaving = true
    const info =
      code === CLOSE.abnormal
        ? { clean: false, code: CLOSE.abnormal, reason: '', ...this.#receiveError }
        : { clean: true, code: code === CLOSE.noStatus ? 1000 : code, reason }
    this.#closed = info
    this.#handlers?.onClose(info)
  }
}

const WS_OPTIONS = {
  perMessageDeflate: false,
  skipUTF8Validation: true, // text messages are refused anyway
  closeTimeout: CLOSE_TIMEOUT_MS,
} as const

/** Dials other nodes' control ports. `credentials` is called for each dial, so a renewed certificate is used without a restart. */
export class WsDialer implements Dialer {
  readonly #credentials: () => TlsCredentials
  readonly #clock: Clock
  readonly #limits: ConnectionLimits

  constructor(
    options: { readonly credentials: () => TlsCredentials; readonly clock: Clock } & Partial<ConnectionLimits>,
  ) {
    this.#credentials = options.credentials
    this.#clock = options.clock
    this.#limits = { ...DEFAULT_LIMITS, ...options }
  }

  async dial(options: DialOptions): Promise<Connection> {
    const { address, timeoutMs, leaderOnly, via, signal } = options
    const through = via && (await this.#openRelay(via, options))
    const deadlineMs = this.#clock.nowMs() + timeoutMs
    const { socket, peer } = await connectTls({
      address,
      trust: { kind: 'cluster', credentials: this.#credentials(), nodeId: options.nodeId },
      clock: this.#clock,
      timeoutMs,
      leaderOnly,
      through,
      signal,
    }).catch((error: unknown) => {
      through?.destroy()
      throw error
    })
    // A `leaderOnly` dial may have waited in the leader's queue, so it gets a fresh timeout for the upgrade. Giving up now would waste the
    // work that the leader has spent on the TLS handshake.
    const leftMs = leaderOnly ? Math.max(timeoutMs, leaderOnly.timeoutMs) : deadlineMs - this.#clock.nowMs()
    return this.#upgrade(socket, peer, options, Math.max(leftMs, 0))
  }

  async #openRelay(via: NonNullable<DialOptions['via']>, { nodeId, timeoutMs, signal }: DialOptions): Promise<Duplex> {
    const path = `${RELAY_PATH}${nodeId ?? ''}`
    const answer = await requestOverTls({
      address: via.address,
      trust: { kind: 'cluster', credentials: this.#credentials(), nodeId: via.nodeId || undefined },
      clock: this.#clock,
      method: 'GET',
      path,
      headers: { connection: 'Upgrade', upgrade: 'tcp' },
      timeoutMs,
      signal,
    })
    if (answer.kind === 'upgrade') return answer.socket.on('error', () => {}) // the inner TLS connection reports the failure
    throw refusalError(via.address, path, answer.status, await readRefusal(answer.message))
  }

  #upgrade(
    socket: TLSSocket,
    peer: PeerIdentity | undefined,
    { address, path, closeTimeoutMs = CLOSE_TIMEOUT_MS, signal }: DialOptions,
    timeoutMs: number,
  ): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const common = { ...WS_OPTIONS, closeTimeout: closeTimeoutMs }
      const ws = new WebSocket(`ws://${address}${path}`, {
        ...common,
        createConnection: () => socket,
        maxPayload: this.#limits.maxMessageBytes,
        // WebSocket masks protect proxies from malicious browsers. Between nodes with TLS, masks would only cost a copy of each message.
        generateMask: (mask) => mask.fill(0),
      })
      const settle = () => {
        timer.cancel()
        signal?.removeEventListener('abort', onAbort)
        ws.removeAllListeners()
      }
      const fail = (error: CodedError) => {
        settle()
        ws.on('error', () => {})
        ws.terminate()
        socket.destroy()
        reject(error)
      }
      const onAbort = () => fail(aborted(signal))
      const timer = this.#clock.setTimer(timeoutMs, () => fail(timedOut(address)))
      signal?.addEventListener('abort', onAbort, { once: true })
      if (signal?.aborted) onAbort()
      ws.once('open', () => {
        settle()
        resolve(new WsConnection(ws, socket, peer, this.#limits))
      })
      ws.once('unexpected-response', (_, response) => {
        void readRefusal(response).then((refusal) =>
          fail(refusalError(address, path, response.statusCode ?? 0, refusal)),
        )
      })
      ws.once('error', (error) => {
        const reset = errorCode(error) === 'ECONNRESET' || errorCode(error) === 'EPIPE'
        fail(
          new CodedError('CONNECTION_REFUSED', `${address} ended the connection: ${error.message}`, {
            retryable: true,
            cause: error,
            details: { refused: reset },
          }),
        )
      })
    })
  }
}

/**
 * A server's refusal of a request or an upgrade. `status` is the HTTP status, and the other fields are sent as JSON. `message` is for
 * people.
 */
export interface Refusal {
  readonly status: 401 | 403 | 404 | 503
  /** for programs: `expired`, `untrusted`, `anonymous`, `role`, `unknown-node`, `removed`, `no-path` … */
  readonly reason: string
  readonly message: string
  /** the same request may succeed soon without any change */
  readonly retryable: boolean
}

/** Returns the body of the HTTP response; the status is sent separately. */
export function refusalBody({ reason, message, retryable }: Refusal): string {
  return JSON.stringify({ reason, message, retryable })
}

function refusalError(address: string, path: string, status: number, refusal: Partial<Refusal>): CodedError {
  const message = refusal.message ?? `HTTP status ${status}`
  const { reason } = refusal
  if (status === 401 || status === 403)
    return new CodedError('CONNECTION_FORBIDDEN', `${address} refused this node: ${message}`, {
      retryable: refusal.retryable ?? false,
      details: { reason },
    })
  return new CodedError('CONNECTION_REFUSED', `${address} does not serve ${path}: ${message}`, {
    retryable: true,
    details: { refused: false, reason },
  })
}

async function readRefusal(response: IncomingMessage): Promise<Partial<Refusal>> {
  let text = ''
  try {
    for await (const chunk of response) {
      text += String(chunk)
      if (text.length > MAX_REFUSAL_BYTES) return {}
    }
    const { reason, message, retryable } = JSON.parse(text) as Readonly<Record<string, unknown>>
    return typeof reason === 'string' && typeof message === 'string'
      ? { reason, message, retryable: retryable === true }
      : {}
  } catch {
    return {} // the error then contains only the HTTP status
  }
}

/** The server's side of a connection: turns the upgrade request of an authorized node into a Connection. */
export class WsAcceptor {
  readonly #server: WebSocketServer
  readonly #limits: ConnectionLimits

  constructor(limits: Partial<ConnectionLimits> = {}) {
    this.#limits = { ...DEFAULT_LIMITS, ...limits }
    this.#server = new WebSocketServer({
      ...WS_OPTIONS,
      noServer: true,
      clientTracking: false,
      maxPayload: this.#limits.maxMessageBytes,
    })
  }

  /** An invalid upgrade request is answered with an HTTP error, and `accept` is not called. */
  accept(
    request: IncomingMessage,
    socket: TLSSocket,
    head: Buffer,
    peer: PeerIdentity,
    accept: (connection: Connection) => void,
  ): void {
    this.#server.handleUpgrade(request, socket, head, (ws) => accept(new WsConnection(ws, socket, peer, this.#limits)))
  }
}

/** Refuses an upgrade request and closes the connection. */
export function refuseUpgrade(socket: Duplex, refusal: Refusal): void {
  const body = refusalBody(refusal)
  socket.on('error', () => {}) // the other side may have closed already
  socket.end(
    `HTTP/1.1 ${refusal.status} Refused\r\nContent-Type: application/json\r\nConnection: close\r\n` +
      `Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  )
}
