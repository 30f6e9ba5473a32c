// A client of the Docker Engine API.

import { type IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { AS_HEADER } from '../../api/people/caller.ts'
import type { Clock } from '../../lib/clock.ts'
import { parseExactJson } from '../../lib/exact-json.ts'
import { CliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'
import type { Address } from './address.ts'
import { type RequestOptions, readAll } from './daemon-link.ts'
import { changesSwarm, engineSwarmNote, isDockerEngine } from './engine-swarm.ts'
import { Failover } from './failover.ts'

/** The highest API version that swarmctl supports. */
export const API_VERSION = '1.55'

/** The daemon answered with an error: `Error response from daemon: …`. */
export class DaemonError extends CliError {
  readonly status: number
  constructor(message: string, status: number) {
    super(message, 1)
    this.status = status
  }
}

export interface ClientOptions {
  /** value of DOCKER_API_VERSION; if undefined, the client uses its own version or the daemon's, whichever is lower */
  readonly apiVersion: string | undefined
  /** the user whose rights every request has instead of the caller's */
  readonly as?: string | undefined
  /** called once before the first change if the daemon is a Docker Engine (see engine-swarm.ts) */
  readonly note: (text: string) => void
  readonly clock: Clock
  /** for waits that must keep the process alive; default: `clock` */
  readonly waitClock?: Clock
}

export class ApiClient {
  readonly #host: string
  readonly #daemons: Failover
  readonly #forced: string | undefined
  readonly #as: string | undefined
  readonly #note: (text: string) => void
  #greeting: Promise<IncomingHttpHeaders> | undefined
  #isNoted = false

  constructor(address: Address, { apiVersion, as, note, clock, waitClock = clock }: ClientOptions) {
    this.#host = address.host
    this.#as = as === undefined ? undefined : encodeURIComponent(as)
    this.#note = note
    this.#forced = apiVersion?.replace(/^v/, '')
    this.#daemons = new Failover(address, clock, waitClock)
  }

  /** The API version in use, such as "1.41". */
  async version(): Promise<string> {
    // Every request asks for the version first, so none is sent before the daemon has confirmed `as`.
    if (this.#as !== undefined) await this.#greet()
    if (this.#forced) return this.#forced
    const offered = (await this.#greet())['api-version']
    // a daemon without this header is older than API 1.24, and answers API_VERSION with an error that explains the
    // problem
    return typeof offered === 'string' && compareVersions(offered, API_VERSION) < 0 ? offered : API_VERSION
  }

  /** The headers of the response to `/_ping`. The request is sent only once. */
  #greet(): Promise<IncomingHttpHeaders> {
    this.#greeting ??= this.#request('GET', '/_ping', {}).then(async (response) => {
      const body = await readAll(response) // read to the end, so that the next request can reuse the connection
      if (this.#as !== undefined && response.headers[AS_HEADER] !== this.#as) throw this.#notHonoured(response, body)
      return response.headers
    })
    return this.#greeting
  }

  /** An older swarmd, or a Docker Engine, would ignore the header and act with the admin's own rights. */
  #notHonoured(response: IncomingMessage, body: string): CliError {
    if (response.statusCode !== 200) return refused(response, body.trim())
    return new CliError(
      `the daemon at ${this.#host} does not know --as, so nothing was sent: it is an older swarmd, or a Docker Engine`,
    )
  }

  async #noteOfEngine(): Promise<void> {
    if (this.#isNoted) return
    this.#isNoted = true
    if (isDockerEngine(String((await this.#greet()).server))) this.#note(engineSwarmNote(this.#host))
  }

  /** The parsed JSON of the answer. @throws {DaemonError | ConnectionError} */
  async json<T>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
    return parseExactJson((await this.text(method, path, options)) || 'null') as T
  }

  /** The text of the answer. @throws {DaemonError | ConnectionError} */
  async text(method: string, path: string, options: RequestOptions = {}): Promise<string> {
    return await readAll(await this.stream(method, path, options))
  }

  /** The answer's body as a stream. @throws {DaemonError | ConnectionError} */
  async stream(method: string, path: string, options: RequestOptions = {}): Promise<IncomingMessage> {
    if (changesSwarm(method, path, options.body)) await this.#noteOfEngine()
    const response = await this.#request(method, `/v${await this.version()}${path}`, options)
    const status = response.statusCode ?? 0
    if (status >= 200 && status < 400) return response
    const body = (await readAll(response)).trim()
    throw refused(response, body)
  }

  /**
   * Turns the connection of a request into a raw stream in both directions, as `exec` needs it.
   * @throws {DaemonError | ConnectionError}
   */
  async hijack(method: string, path: string, options: RequestOptions = {}): Promise<Duplex> {
    const answer = await this.#request(method, `/v${await this.version()}${path}`, options, true)
    if (!(answer instanceof IncomingMessage)) return answer
    const body = (await readAll(answer)).trim()
    throw refused(answer, body)
  }

  #request(method: string, path: string, options: RequestOptions): Promise<IncomingMessage>
  #request(method: string, path: string, options: RequestOptions, upgrade: true): Promise<IncomingMessage | Duplex>
  #request(method: string, path: string, options: RequestOptions, upgrade = false): Promise<IncomingMessage | Duplex> {
    const headers = { ...options.headers, ...(this.#as !== undefined && { [AS_HEADER]: this.#as }) }
    return this.#daemons.send({ ...options, headers, method, path, upgrade })
  }
}

/**
 * Creates the error for a refused request. A Docker Engine's message keeps the names of docker's commands, because
 * those commands change the engine's own Swarm.
 */
function refused(response: IncomingMessage, body: string): DaemonError {
  const status = response.statusCode ?? 0
  const message = daemonMessage(body, status, response)
  const isEngines = isDockerEngine(String(response.headers.server))
  return new DaemonError(`Error response from daemon: ${isEngines ? message : ownCommands(message)}`, status)
}

function daemonMessage(body: string, status: number, response: IncomingMessage): string {
  if (body === '')
    return `request returned ${status} ${response.statusMessage ?? ''}; check if the server supports the requested API version`
  if (!(response.headers['content-type'] ?? '').startsWith('application/json')) return body
  try {
    const { message } = JSON.parse(body) as { message?: string }
    return message?.trim() || `API returned a ${status} (${response.statusMessage ?? ''}) but provided no error-message`
  } catch {
    return body
  }
}

/**
 * Daemons name commands of the docker CLI, as in 'Use "docker swarm init"'. This function replaces them by swarmctl's.
 * It keeps `docker -H …`, which is meant for one particular engine.
 */
export function ownCommands(message: string): string {
  return message.replace(
    /(["'`])docker (?=(?:(?:swarm|node|service|stack|secret|config|network) |info\b))/g,
    `$1${PROGRAM} `,
  )
}

/** For sorting: below 0 if version `a` is older than `b` ("1.9" is older than "1.24"), 0 if they are equal. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [a, b].map((text) => text.split('.').map(Number)) as [number[], number[]]
  for (let i = 0; i < Math.max(left.length, right.length); i++) {
    const difference = (left[i] ?? 0) - (right[i] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}
