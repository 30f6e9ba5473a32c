// The API server's connection to a Docker Engine, in API versions that it supports. swarmd's own requests go through dockerode (`docker`).
// The other methods forward a client's request and keep its status, headers and bytes.

import { once } from 'node:events'
import {
  type ClientRequest,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type RequestOptions,
  request,
} from 'node:http'
import { connect } from 'node:net'
import { type Duplex, PassThrough } from 'node:stream'
import type Docker from 'dockerode'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { type HttpAnswer, readAnswer, responseTo } from '../../lib/net/http-exchange.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { dockerOver, type EngineRequest, unlessRefused } from '../../worker/docker/docker-over.ts'
import { OLDEST_MINOR, PEER_MINOR, parseMinor, parseTarget } from './api-version.ts'

export type EngineAddress =
  | { readonly kind: 'unix'; readonly path: string }
  | { readonly kind: 'tcp'; readonly host: string; readonly port: number }
  /** the Docker API of another node's swarmd, over a connection that `dial` opens */
  | { readonly kind: 'dialed'; readonly name: string; readonly dial: () => Promise<Duplex> }

/** The API versions that the engine supports, and its builder. */
export interface EngineLimits {
  readonly oldestMinor: number
  readonly newestMinor: number
  readonly version: string
  /** the `Builder-Version` header of /_ping; '' if absent */
  readonly builderVersion: string
}

export type EngineAnswer = HttpAnswer

const UNKNOWN_ENGINE: EngineLimits = {
  oldestMinor: OLDEST_MINOR,
  newestMinor: PEER_MINOR,
  version: '',
  builderVersion: '',
}

/** The API version of Docker 20.10, the oldest supported engine. */
const OWN_MINOR = 41
const LIMITS_AGE_MS = 10_000
/** Size of a socket's buffer. Whole files pass through these sockets, and Node's default of 16 KiB would lead to many small writes. */
const SOCKET: object = { highWaterMark: 256 * 1024 }
const LIMITS_WAIT_MS = 1_000
const MAX_JSON_BYTES = 64 * 1024 * 1024

export class Engine {
  readonly #address: EngineAddress
  readonly #clock: Clock
  #reading: Promise<EngineLimits> | undefined
  #limits: { readonly value: EngineLimits; readonly readMs: number } | undefined

  constructor(address: EngineAddress, clock: Clock) {
    this.#address = address
    this.#clock = clock
  }

  get name(): string {
    const address = this.#address
    if (address.kind === 'dialed') return address.name
    return address.kind === 'unix' ? `unix://${address.path}` : `tcp://${address.host}:${address.port}`
  }

  /**
   * Returns a dockerode client for this engine. Its methods throw the CodedErrors ENGINE_ERROR and ENGINE_UNREACHABLE (NODE_UNREACHABLE for
   * another node).
   * @param signal ends its requests; without it, an engine that hangs blocks the caller for ever
   * @param minor the API version; `newest` avoids asking the engine which versions it supports
   */
  docker(signal?: AbortSignal, minor: number | 'newest' = OWN_MINOR): Docker {
    const send = async ({ method, path, headers, body }: EngineRequest): Promise<IncomingMessage> => {
      const versioned = minor === 'newest' ? path : await this.versionedPath(minor, path)
      return this.#respond({ method, path: versioned, headers, signal }, body)
    }
    return dockerOver({ send, broken: (cause) => this.unreachable(cause), maxBytes: MAX_JSON_BYTES })
  }

  request(options: RequestOptions): ClientRequest {
    // Errors are swallowed here, because a connection that breaks during the response emits one on the request after the caller has stopped
    // listening.
    return this.#open(options).on('error', () => {})
  }

  #open(options: RequestOptions): ClientRequest {
    // Each request has its own connection: opening a unix socket takes 0.1 ms, and a new connection is never stale. The header still says
    // `keep-alive`, because with `close` an engine that refuses a request closes the connection before it has read the body.
    // A client of HTTP/1.0 may have sent no `Host`, which this request of HTTP/1.1 needs.
    const headers = { host: 'docker', ...options.headers, connection: 'keep-alive' }
    const address = this.#address
    if (address.kind === 'dialed') {
      // The caller may take over the connection, so the request has no agent: an agent would put the connection into
      // its pool.
      return request({
        ...{ setHost: false, createConnection: creating(address.dial) },
        ...{ ...options, headers: { ...headers, connection: 'close' } },
      })
    }
    const where = address.kind === 'unix' ? { socketPath: address.path } : { host: address.host, port: address.port }
    return request({ ...where, ...SOCKET, agent: false, setHost: false, ...options, headers })
  }

  /**
   * Opens a connection for streams that do not use HTTP.
   * @throws {CodedError} ENGINE_UNREACHABLE, or the error of the dialer
   */
  async connect(): Promise<Duplex> {
    const address = this.#address
    if (address.kind === 'dialed') return await address.dial()
    const socket =
      address.kind === 'unix'
        ? connect({ path: address.path, allowHalfOpen: true })
        : connect({ host: address.host, port: address.port, allowHalfOpen: true })
    try {
      await once(socket, 'connect')
    } catch (error) {
      throw this.unreachable(error)
    }
    return socket
  }

  unreachable(cause: unknown): CodedError {
    if (this.#address.kind === 'dialed') {
      return new CodedError('NODE_UNREACHABLE', `cannot reach ${this.name}: ${errorMessage(cause)}`, {
        cause,
        retryable: true,
      })
    }
    return new CodedError(
      'ENGINE_UNREACHABLE',
      `Cannot connect to the Docker daemon at ${this.name}. Is the docker daemon running? swarmd needs that engine: start it, or name another with swarmd's flag --engine (${errorMessage(cause)})`,
      { cause, retryable: true },
    )
  }

  /**
   * Sends a request without a body and reads the whole response.
   * @param signal ends the request; without it, an engine that hangs blocks the caller for ever
   * @throws {CodedError} ENGINE_UNREACHABLE
   */
  get(path: string, method = 'GET', signal?: AbortSignal, more: OutgoingHttpHeaders = {}): Promise<EngineAnswer> {
    return this.#answer({ method, path, headers: more, signal })
  }

  /**
   * Sends a request with a JSON body and reads the whole response.
   * @throws {CodedError} ENGINE_UNREACHABLE
   */
  post(path: string, body: unknown, more: OutgoingHttpHeaders = {}): Promise<EngineAnswer> {
    const headers = { ...more, 'content-type': 'application/json' }
    return this.#answer({ method: 'POST', path, headers }, JSON.stringify(body))
  }

  async #answer(options: RequestOptions, body?: string): Promise<EngineAnswer> {
    return readAnswer(await this.#respond(options, body), MAX_JSON_BYTES).catch((error: unknown) => {
      throw this.unreachable(error)
    })
  }

  #respond(options: RequestOptions, body: string | undefined): Promise<IncomingMessage> {
    const outgoing = this.#open(options)
    return responseTo(outgoing, body).catch((error: unknown) => {
      throw this.unreachable(error)
    })
  }

  /**
   * The API versions that the engine supports, read at most every ten seconds. While the engine does not answer, the last known values are
   * used, so that requests about the cluster do not wait for the engine.
   */
  async limits(): Promise<EngineLimits> {
    const known = this.#limits
    const nowMs = this.#clock.nowMs()
    if (known !== undefined && nowMs - known.readMs < LIMITS_AGE_MS) return known.value
    const answered = new AbortController()
    this.#reading ??= this.#readLimits(nowMs).finally(() => {
      this.#reading = undefined
    })
    const read = await Promise.race([this.#reading, sleep(this.#clock, LIMITS_WAIT_MS, answered.signal)])
    answered.abort()
    if (read) return read
    if (known) this.#limits = { value: known.value, readMs: this.#clock.nowMs() }
    return known?.value ?? UNKNOWN_ENGINE
  }

  /** Like `limits`, but waits only if no values are cached. Newer values are read in the background. */
  async knownLimits(): Promise<EngineLimits> {
    const fresh = this.limits()
    return this.#limits?.value ?? fresh
  }

  async #readLimits(nowMs: number): Promise<EngineLimits> {
    try {
      const asked = this.docker(undefined, 'newest').version().catch(unlessRefused)
      const [ping, version] = await Promise.all([this.get('/_ping'), asked])
      const builder = ping.headers['builder-version']
      const value: EngineLimits = {
        oldestMinor: parseMinor(version?.MinAPIVersion) ?? OLDEST_MINOR,
        newestMinor: parseMinor(version?.ApiVersion) ?? PEER_MINOR,
        version: String(version?.Version ?? ''),
        builderVersion: typeof builder === 'string' ? builder : '',
      }
      this.#limits = { value, readMs: nowMs }
      return value
    } catch {
      // The error is not reported here: a request that needs the engine fails later and reports it.
      return this.#limits?.value ?? UNKNOWN_ENGINE
    }
  }

  /** The path with the requested API version, or with the nearest version that the engine supports. */
  async versionedPath(minor: number, path: string): Promise<string> {
    // Another node's swarmd accepts every version up to PEER_MINOR and adapts it to its engine, so its limits need not be fetched.
    const isCommon = this.#address.kind === 'dialed' && minor <= PEER_MINOR
    const { oldestMinor, newestMinor } = isCommon ? UNKNOWN_ENGINE : await this.limits()
    const taken = Math.max(oldestMinor, Math.min(minor, newestMinor))
    return `/v1.${taken}${path}`
  }

  /** Like `versionedPath`, for a client's URL. A URL without a version gets the engine's newest version. */
  async versionedUrl(url: string): Promise<string> {
    const { minor = Number.POSITIVE_INFINITY, path, search } = parseTarget(url)
    return `${await this.versionedPath(minor, path)}${search}`
  }
}

type CreateConnection = NonNullable<RequestOptions['createConnection']>

function creating(dial: () => Promise<Duplex>): CreateConnection {
  return (_options, done) => {
    dial().then(
      (connection) => done(null, connection),
      (error: unknown) => done(error instanceof Error ? error : new Error(String(error)), new PassThrough()),
    )
    return undefined
  }
}
