// The worker's connection to its Docker Engine: negotiates the API version, reuses sockets, and hands out dockerode.

import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import type { Readable } from 'node:stream'
import type Docker from 'dockerode'
import { unlessAborted } from '../../lib/async/scope.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { responseTo } from '../../lib/net/http-exchange.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import { stepAborted } from '../executor.ts'
import { dockerOver, type EngineRequest } from './docker-over.ts'

/** The newest API version that this client uses, and the oldest one that it supports. */
const API_VERSION_MAX = '1.51'
const API_VERSION_MIN = '1.41'

export type EventFilters = NonNullable<Docker.GetEventsOptions['filters']>

export class EngineClient {
  readonly #address: string
  readonly #agent = new Agent({ keepAlive: true, maxFreeSockets: 32 })
  #apiVersion: Promise<string> | undefined

  /** @param address `unix:///path`, a path, or `tcp://host:port` */
  constructor(address: string) {
    this.#address = address
  }

  /** The engine's own API version. Requests use this version or API_VERSION_MAX, whichever is lower. */
  apiVersion(): Promise<string> {
    this.#apiVersion ??= this.#negotiate().catch((error: unknown) => {
      this.#apiVersion = undefined
      throw error
    })
    return this.#apiVersion
  }

  /** Call this when the engine may have been replaced: the next request asks for its version again. */
  forget(): void {
    this.#apiVersion = undefined
  }

  close(): void {
    this.#agent.destroy()
  }

  /**
   * Returns a dockerode client. Its methods throw the CodedErrors ENGINE_ERROR, ENGINE_UNAVAILABLE (retryable),
   * ENGINE_TOO_OLD and STEP_ABORTED.
   * @param signal aborts the client's requests and streams
   */
  docker(signal?: AbortSignal): Docker {
    return over((asked) => this.send(asked, signal), signal)
  }

  /** Opens the engine's stream of events. Destroy the stream to end the request. Throws the same errors as the client from `docker`. */
  async events(filters: EventFilters, signal: AbortSignal): Promise<Readable> {
    return (await this.docker(signal).getEvents({ filters })) as Readable
  }

  /** The events between two times, in seconds since 1970. The stream ends at the second one. */
  async pastEvents(filters: EventFilters, since: number, until: number): Promise<Readable> {
    return (await this.docker().getEvents({ filters, since, until })) as Readable
  }

  /** Opens a container's log. Destroy the stream to end the request. Throws the same errors as the client from `docker`. */
  async logs(containerId: string, options: Docker.ContainerLogsOptions, signal?: AbortSignal): Promise<Readable> {
    // dockerode's types declare a stream only for `follow: true`, but our transport always returns one.
    const logs = this.docker(signal)
      .getContainer(containerId)
      .logs(options as { follow: true })
    return (await logs) as Readable
  }

  /** Opens a raw connection to the engine. The socket is paused. @throws {CodedError} ENGINE_UNAVAILABLE */
  async socket(): Promise<Socket> {
    const to = addressOptions(this.#address)
    const socket = 'host' in to ? connect(to) : connect(to.socketPath)
    socket.pause().on('error', () => {}) // a later error shows as the end of the connection
    try {
      await once(socket, 'connect')
      return socket
    } catch (error) {
      throw unanswered(error, undefined)
    }
  }

  protected async send(asked: EngineRequest, signal: AbortSignal | undefined): Promise<IncomingMessage> {
    const own = await unlessAborted(this.apiVersion(), signal)
    if (own === undefined || signal?.aborted) throw stepAborted()
    const version = compareVersions(own, API_VERSION_MAX) < 0 ? own : API_VERSION_MAX
    return this.#respond({ ...asked, path: `/v${version}${asked.path}` }, signal)
  }

  async #respond({ body, ...head }: EngineRequest, signal: AbortSignal | undefined): Promise<IncomingMessage> {
    try {
      return await responseTo(request({ ...addressOptions(this.#address), ...head, agent: this.#agent, signal }), body)
    } catch (error) {
      throw unanswered(error, signal)
    }
  }

  async #negotiate(): Promise<string> {
    const { ApiVersion } = await over((asked) => this.#respond(asked, undefined), undefined).version()
    if (compareVersions(ApiVersion, API_VERSION_MIN) >= 0) return ApiVersion
    throw new CodedError(
      'ENGINE_TOO_OLD',
      `the Docker Engine at ${this.#address} supports API ${ApiVersion}, but ${API_VERSION_MIN} (Docker 20.10) or later is needed`,
    )
  }
}

function over(send: (asked: EngineRequest) => Promise<IncomingMessage>, signal: AbortSignal | undefined): Docker {
  return dockerOver({ send, broken: (cause) => unanswered(cause, signal), maxBytes: Number.POSITIVE_INFINITY })
}

function addressOptions(
  address: string,
): { readonly socketPath: string } | { readonly host: string; readonly port: number } {
  const tcp = /^(?:tcp|http):\/\/\[?(.+?)\]?:(\d+)\/?$/.exec(address)
  return tcp ? { host: tcp[1]!, port: Number(tcp[2]) } : { socketPath: address.replace(/^unix:\/\//, '') }
}

function unanswered(cause: unknown, signal: AbortSignal | undefined): CodedError {
  if (signal?.aborted) return stepAborted()
  const message = `the Docker Engine does not answer: ${errorMessage(cause)}`
  return new CodedError('ENGINE_UNAVAILABLE', message, { retryable: true, cause })
}

const LINE_CHARS_MAX = 1024 * 1024

/**
 * Splits a stream into its non-empty lines. The engine streams events and progress as one JSON object per line.
 * @throws {CodedError} LINE_TOO_LONG, or the error of the stream
 */
export async function* lines(body: AsyncIterable<Uint8Array>): AsyncIterable<string> {
  const decoder = new TextDecoder()
  let rest = ''
  for await (const chunk of body) {
    rest += decoder.decode(chunk, { stream: true })
    const complete = rest.split('\n')
    rest = complete.pop() ?? ''
    for (const line of complete) if (line.trim() !== '') yield line
    if (rest.length > LINE_CHARS_MAX)
      throw new CodedError('LINE_TOO_LONG', 'the Docker Engine sent a line that is too long')
  }
  if (rest.trim() !== '') yield rest
}
