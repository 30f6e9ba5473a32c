// A client of the Docker Engine API.

import { type IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { AS_HEADER } from '../../api/rbac/caller.ts'
import type { WhoamiJson } from '../../api/rbac/user-json.ts'
import { parseExactJson } from '../../lib/encoding/exact-json.ts'
import { compareVersions } from '../../lib/text/compare-versions.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { CliError } from '../line/cli-error.ts'
import { PROGRAM } from '../line/program.ts'
import type { Address } from './address.ts'
import { type ApiRequest, type RequestOptions, readAll } from './daemon-link.ts'
import { Failover, type WholeAnswer } from './failover.ts'
import { requireSupportedDaemon, suitsEveryRelease } from './oldest-daemon.ts'

type AnswerHead = Omit<WholeAnswer, 'body'>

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

/** A Docker Engine was sent a request below /swarmd/. */
class NoSwarmdError extends DaemonError {
  constructor() {
    super('the daemon is a Docker Engine, and this command needs swarmd: select a manager with -H or --context', 404)
  }
}

/** The answer to `GET /exec/{id}/json`. `ExitCode` is null until the engine knows it. */
export interface ExecState {
  readonly Running: boolean
  readonly ExitCode: number | null
}

export interface ClientOptions {
  /** value of DOCKER_API_VERSION; if undefined, the client uses its own version or the daemon's, whichever is lower */
  readonly apiVersion: string | undefined
  /** the user to act as: every request gets this user's rights instead of the caller's */
  readonly as?: string | undefined
  /** called once before the first change if the daemon is a Docker Engine (see `changesSwarm`) */
  readonly note: (text: string) => void
  readonly clock: Clock
  /** a clock whose timers keep the process alive, for pauses between attempts; default: `clock` */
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
    // Every request calls `version` first. So waiting here ensures that none is sent before the daemon has confirmed that it supports --as.
    if (this.#as !== undefined) await this.#greet()
    if (this.#forced) return this.#forced
    const offered = (await this.#greet())['api-version']
    // A daemon without this header is older than API 1.24. It is sent API_VERSION anyway, and answers with an error that explains the
    // problem.
    return typeof offered === 'string' && compareVersions(offered, API_VERSION) < 0 ? offered : API_VERSION
  }

  /** The headers of the response to `/_ping`. The request is sent only once. */
  #greet(): Promise<IncomingHttpHeaders> {
    this.#greeting ??= this.#daemons.read(this.#request('GET', '/_ping', {})).then((response) => {
      if (this.#as !== undefined && response.headers[AS_HEADER] !== this.#as) throw this.#notHonoured(response)
      return response.headers
    })
    return this.#greeting
  }

  async #server(): Promise<string> {
    return String((await this.#greet()).server)
  }

  /** The error for a daemon that has not confirmed --as. A Docker Engine would ignore --as and use the admin's own rights. */
  #notHonoured(response: WholeAnswer): CliError {
    if (response.statusCode !== 200) return refused(response, response.body)
    requireSupportedDaemon(this.#host, String(response.headers.server))
    return new CliError(`the daemon at ${this.#host} does not know --as, so nothing was sent: it is no swarmd`)
  }

  /** @throws {DaemonError} if the daemon is a Docker Engine */
  async requireSwarmd(): Promise<void> {
    if (isDockerEngine(await this.#server())) throw new NoSwarmdError()
  }

  async #noteOfEngine(): Promise<void> {
    if (this.#isNoted) return
    this.#isNoted = true
    if (isDockerEngine(await this.#server())) this.#note(engineSwarmNote(this.#host))
  }

  /** The parsed JSON of the answer. @throws {DaemonError | ConnectionError} */
  async json<T>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
    return parseExactJson((await this.text(method, path, options)) || 'null') as T
  }

  /** The text of the answer. @throws {DaemonError | ConnectionError} */
  async text(method: string, path: string, options: RequestOptions = {}): Promise<string> {
    return (await this.answer(method, path, options)).body
  }

  /** The text of the answer with its headers. @throws {DaemonError | ConnectionError} */
  async answer(method: string, path: string, options: RequestOptions = {}): Promise<WholeAnswer> {
    const answer = await this.#daemons.read(await this.#versioned(method, path, options))
    if (isSuccess(answer)) return answer
    throw await this.#refused(path, answer, answer.body)
  }

  /** The answer's body as a stream. @throws {DaemonError | ConnectionError} */
  async stream(method: string, path: string, options: RequestOptions = {}): Promise<IncomingMessage> {
    const response = (await this.#daemons.send(await this.#versioned(method, path, options))) as IncomingMessage
    if (isSuccess(response)) return response
    throw await this.#refused(path, response, await readAll(response))
  }

  /**
   * Turns the connection of a request into a raw stream in both directions, as `exec` needs it.
   * @throws {DaemonError | ConnectionError}
   */
  async hijack(method: string, path: string, options: RequestOptions = {}): Promise<Duplex> {
    const answer = await this.#daemons.send({ ...(await this.#versioned(method, path, options)), upgrade: true })
    if (!(answer instanceof IncomingMessage)) return answer
    throw await this.#refused(path, answer, await readAll(answer))
  }

  async #refused(path: string, response: AnswerHead, body: string): Promise<DaemonError> {
    const mayLackRoute = response.statusCode === 404 && path.startsWith('/swarmd/')
    // An engine does not name itself in the answer for an unknown route.
    return mayLackRoute && isDockerEngine(await this.#server()) ? new NoSwarmdError() : refused(response, body)
  }

  async #versioned(method: string, path: string, options: RequestOptions): Promise<ApiRequest> {
    if (!suitsEveryRelease(method, path)) requireSupportedDaemon(this.#host, await this.#server())
    if (changesSwarm(method, path, options.body)) await this.#noteOfEngine()
    return this.#request(method, `/v${await this.version()}${path}`, options)
  }

  #request(method: string, path: string, options: RequestOptions): ApiRequest {
    const headers = { ...options.headers, ...(this.#as !== undefined && { [AS_HEADER]: this.#as }) }
    return { ...options, headers, method, path }
  }
}

function isSuccess({ statusCode = 0 }: AnswerHead): boolean {
  return statusCode >= 200 && statusCode < 400
}

/**
 * Creates the error for a refused request. A Docker Engine's message keeps the names of docker's commands, because
 * those commands change the engine's own Swarm.
 */
function refused(response: AnswerHead, body: string): DaemonError {
  const status = response.statusCode ?? 0
  const message = daemonMessage(body.trim(), status, response)
  const isEngines = isDockerEngine(String(response.headers.server))
  return new DaemonError(`Error response from daemon: ${isEngines ? message : ownCommands(message)}`, status)
}

function daemonMessage(body: string, status: number, response: AnswerHead): string {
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

/** Turns the error for an object that does not exist (404) into undefined. */
export async function orUndefined<T>(answer: Promise<T>): Promise<T | undefined> {
  try {
    return await answer
  } catch (error) {
    if (error instanceof DaemonError && error.status === 404) return undefined
    throw error
  }
}

/**
 * Whether the daemon is a Docker Engine, or a swarmd of 0.9.0 that lacks the route. The error's text is tested, because Docker's API has no
 * error codes that tell an unknown route from a missing object.
 */
export function isUnknownRoute(error: unknown): boolean {
  return error instanceof NoSwarmdError || (error instanceof DaemonError && error.message.endsWith('page not found'))
}

// A Docker Engine has a Swarm of its own and answers the same requests as swarmd. If the user has selected an engine
// (with -H, DOCKER_HOST or a context), commands that change the engine's Swarm print a note, because the user may have
// meant the cluster of swarmd.

const SWARM_PATH = /^\/(?:swarm|nodes|services|secrets|configs)(?:\/|$)/

/** Whether a request changes a cluster, either the engine's Swarm or swarmd's cluster. */
function changesSwarm(method: string, path: string, body: unknown): boolean {
  if (method === 'GET' || method === 'HEAD') return false
  if (SWARM_PATH.test(path)) return true
  return path === '/networks/create' && (body as { readonly Driver?: string } | undefined)?.Driver === 'overlay'
}

/** @param server value of the response header `Server`: "Docker/28.2.2 (linux)" or "swarmd/1.0.0 (linux)" */
export const isDockerEngine = (server: string): boolean => server.startsWith('Docker/')

const engineSwarmNote = (host: string): string =>
  `Note: ${host} is a Docker Engine. This command changes the engine's own Swarm, not the cluster of swarmd.`

/** The user's role; undefined for an admin, and on a Docker Engine. Messages use it to avoid advice that the role forbids. */
export async function restrictedRole(client: ApiClient): Promise<string | undefined> {
  const who = await client.json<WhoamiJson>('GET', '/swarmd/whoami').catch(ignoreDaemonError)
  return who?.Role === 'admin' ? undefined : who?.Role
}

/** A `catch` handler that turns any error answer of the daemon into undefined. */
export function ignoreDaemonError(error: unknown): undefined {
  if (error instanceof DaemonError) return undefined
  throw error
}
