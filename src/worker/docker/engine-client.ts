// A client for one Docker Engine, based on dockerode: negotiates the API version and turns errors into codes. dockerode is imported with
// the first request, because loading it takes 0.2 s.

import { once } from 'node:events'
import { Agent } from 'node:http'
import { connect, type Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { inspect } from 'node:util'
import type Docker from 'dockerode'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { unlessAborted } from '../../lib/scope.ts'
import { stepAborted } from '../executor.ts'
import { apiRank } from './engine-features.ts'

/** The newest API version that this client uses, and the oldest one that it supports. */
const API_VERSION_MAX = '1.51'
const API_VERSION_MIN = '1.41'

export interface EngineRequest {
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly path: string
  readonly query?: Readonly<Record<string, string | number | boolean | Readonly<Record<string, readonly string[]>>>>
  readonly body?: Readonly<Record<string, unknown>>
  /** the value of X-Registry-Auth */
  readonly registryAuth?: string
  readonly signal?: AbortSignal
}

/** Whether the engine has answered with this HTTP status. The error's message is then the engine's own text. */
export function isEngineError(error: unknown, status: number): boolean {
  return error instanceof CodedError && error.code === 'ENGINE_ERROR' && error.details.status === status
}

const OK_STATUS = { 200: true, 201: true, 204: true, 304: true }

/**
 * An agent whose debug text is short. dockerode formats each request for its debug log, even if that log is off, including the agent with
 * all its sockets. That took 70 % of a worker's processor time while it started containers.
 */
class BriefAgent extends Agent {
  [inspect.custom](): string {
    return 'Agent'
  }
}

export class EngineClient {
  readonly #address: string
  readonly #agent = new BriefAgent({ keepAlive: true, maxFreeSockets: 32 })
  #connecting: Promise<{ readonly docker: Docker; readonly apiVersion: string }> | undefined

  /** @param address `unix:///path`, a path, or `tcp://host:port` */
  constructor(address: string) {
    this.#address = address
  }

  /** The engine's own API version. Requests use this version or API_VERSION_MAX, whichever is lower. */
  async apiVersion(): Promise<string> {
    return (await this.#connect()).apiVersion
  }

  /** Call this when the engine may have been replaced: the next request asks for its version again. */
  forget(): void {
    this.#connecting = undefined
  }

  close(): void {
    this.#agent.destroy()
  }

  /** @throws {CodedError} ENGINE_ERROR, ENGINE_UNAVAILABLE (retryable), ENGINE_TOO_OLD, STEP_ABORTED */
  async json<T>(request: EngineRequest): Promise<T> {
    return (await this.#send(request, false)) as T
  }

  /** Returns the response body as a stream; destroy the stream to end the request. Throws the same errors as `json`. */
  async stream(request: EngineRequest): Promise<Readable> {
    return (await this.#send(request, true)) as Readable
  }

  /** A new connection, from which nothing is read. @throws {CodedError} ENGINE_UNAVAILABLE */
  async socket(): Promise<Socket> {
    const to = addressOptions(this.#address)
    const socket =
      'host' in to ? connect(Number(to.port), to.host.replace(/^http:\/\/\[?|\]$/g, '')) : connect(to.socketPath)
    socket.pause().on('error', () => {}) // a later error shows as the end of the connection
    try {
      await once(socket, 'connect')
      return socket
    } catch (error) {
      throw toCoded(error, undefined)
    }
  }

  async #send(request: EngineRequest, isStream: boolean): Promise<unknown> {
    const connected = await unlessAborted(this.#connect(), request.signal)
    if (!connected) throw stepAborted()
    return dial(connected.docker, request, isStream)
  }

  #connect(): Promise<{ readonly docker: Docker; readonly apiVersion: string }> {
    this.#connecting ??= this.#negotiate().catch((error: unknown) => {
      this.#connecting = undefined
      throw error
    })
    return this.#connecting
  }

  async #negotiate() {
    const { default: DockerClient } = await import('dockerode')
    const options = { ...addressOptions(this.#address), agent: this.#agent }
    const { ApiVersion: apiVersion } = (await dial(
      new DockerClient(options),
      { method: 'GET', path: '/version' },
      false,
    )) as { ApiVersion: string }
    if (apiRank(apiVersion) < apiRank(API_VERSION_MIN))
      throw new CodedError(
        'ENGINE_TOO_OLD',
        `the Docker Engine at ${this.#address} supports API ${apiVersion}, but ${API_VERSION_MIN} (Docker 20.10) or later is needed`,
      )
    const spoken = apiRank(apiVersion) < apiRank(API_VERSION_MAX) ? apiVersion : API_VERSION_MAX
    return { docker: new DockerClient({ ...options, version: `v${spoken}` }), apiVersion }
  }
}

function addressOptions(
  address: string,
): { readonly socketPath: string } | { readonly host: string; readonly port: string } {
  const tcp = /^(?:tcp|http):\/\/(.+):(\d+)\/?$/.exec(address)
  if (tcp) return { host: `http://${tcp[1]!}`, port: tcp[2]! }
  return { socketPath: address.replace(/^unix:\/\//, '') }
}

function dial(docker: Docker, request: EngineRequest, isStream: boolean): Promise<unknown> {
  const { method, path, query, body, registryAuth, signal } = request
  if (signal?.aborted) return Promise.reject(stepAborted())
  return new Promise((resolve, reject) => {
    docker.modem.dial(
      {
        path: `${path}?`,
        method,
        // Both fields are always set, because otherwise dockerode writes the whole body into the URL.
        options: { _query: query ?? {}, _body: body ?? {} },
        isStream,
        statusCodes: OK_STATUS,
        ...(registryAuth && { authconfig: { base64: registryAuth } }),
        ...(signal && { abortSignal: signal }),
      },
      (error: unknown, result: unknown) => {
        if (error) reject(toCoded(error, signal))
        else resolve(result)
      },
    )
  })
}

function toCoded(error: unknown, signal: AbortSignal | undefined): CodedError {
  if (signal?.aborted) return stepAborted()
  const status = error instanceof Error && 'statusCode' in error ? error.statusCode : undefined
  if (typeof status !== 'number')
    return new CodedError('ENGINE_UNAVAILABLE', `the Docker Engine does not answer: ${errorMessage(error)}`, {
      retryable: true,
      cause: error,
    })
  return new CodedError('ENGINE_ERROR', engineMessage(error), { details: { status } })
}

/** The engine's own text, without dockerode's prefix. */
function engineMessage(error: unknown): string {
  const json: unknown = error instanceof Error && 'json' in error ? error.json : undefined
  const own = typeof json === 'object' && json !== null && 'message' in json ? json.message : undefined
  if (typeof own === 'string') return own
  return errorMessage(error)
    .replace(/^\(HTTP code \d+\) .*? - /, '')
    .trim()
}
