// Runs dockerode's typed methods over our own transport. dockerode's default transport, docker-modem, copies the body of a `create` into
// the URL, crashes the process if a redirected request fails, hangs if a response breaks off, and prefers DOCKER_HOST to a given socket.

import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import { stringify } from 'node:querystring'
import Docker from 'dockerode'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError } from '../../lib/errors.ts'
import { readAnswer } from '../../lib/net/http-exchange.ts'

export interface EngineRequest {
  readonly method: string
  /** the URL's path and query, without the API version prefix */
  readonly path: string
  readonly headers: OutgoingHttpHeaders
  readonly body: string | undefined
}

export interface EngineTransport {
  readonly send: (request: EngineRequest) => Promise<IncomingMessage>
  /** the error for an answer that breaks off or is too large */
  readonly broken: (cause: unknown) => CodedError
  readonly maxBytes: number
}

/** The request that a dockerode method passes to `modem.dial`. */
interface Dial {
  readonly method: string
  readonly path: string
  readonly options?: Readonly<Record<string, unknown>>
  readonly authconfig?: { readonly base64?: string }
  readonly isStream?: boolean
}

/** Includes 304, with which the engine answers a start or stop if the container is already in that state. */
const OK_STATUSES: readonly number[] = [200, 201, 204, 304]

/**
 * Returns a dockerode client whose methods throw ENGINE_ERROR if the engine refuses, and otherwise the errors of the transport. `logs`
 * always returns a stream. The caller must escape names and ids, which go into the path unchanged. `abortSignal` is ignored: aborting is
 * the transport's job.
 */
export function dockerOver(transport: EngineTransport): Docker {
  const dial = (call: Dial, done: (error: unknown, result?: unknown) => void): void => {
    exchange(transport, call).then((result) => done(null, result), done)
  }
  return new Docker({ modem: { dial } } as Docker.DockerOptions)
}

/** Whether this is an error response of the engine, with `status` if given. The error's message is then the engine's own text. */
export function isEngineError(error: unknown, status?: number): boolean {
  if (!(error instanceof CodedError) || error.code !== 'ENGINE_ERROR') return false
  return status === undefined || error.details.status === status
}

/** A handler for `catch`: turns the engine's 404 (no such object) into undefined, and throws any other error again. */
export function unlessGone(error: unknown): undefined {
  if (!isEngineError(error, 404)) throw error
}

/** A handler for `catch`: turns any error response of the engine into undefined, and throws any other error again. */
export function unlessRefused(error: unknown): undefined {
  if (!isEngineError(error)) throw error
}

async function exchange({ send, broken, maxBytes }: EngineTransport, call: Dial): Promise<unknown> {
  const response = await send(requestOf(call))
  const isOk = OK_STATUSES.includes(response.statusCode ?? 0)
  // Logs are always streamed. Otherwise a log without `follow` would be read into memory whole.
  if (isOk && (call.isStream || call.path.endsWith('/logs?'))) return response
  const { status, body } = await readAnswer(response, maxBytes).catch((cause: unknown) => {
    throw broken(cause)
  })
  // The result must not be null: dockerode reads its fields in a callback, where nothing would catch the TypeError.
  const json = tryJson(body) ?? {}
  if (isOk) return json
  const { message } = json as { readonly message?: unknown }
  throw new CodedError('ENGINE_ERROR', typeof message === 'string' ? message : body.trim(), { details: { status } })
}

/**
 * Builds the HTTP request. dockerode mixes query parameters and body fields in one object. They are told apart by their first letter: in
 * Docker's API, only the names of body fields begin with a capital.
 */
function requestOf({ method, path, options = {}, authconfig }: Dial): EngineRequest {
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  const fields = given.filter(([name]) => /^[A-Z]/.test(name))
  const parameters = given
    .filter((entry) => !fields.includes(entry))
    .map(([name, value]) => [name, typeof value === 'string' ? value : JSON.stringify(value)])
  const query = stringify(Object.fromEntries(parameters))
  const body = fields.length > 0 ? JSON.stringify(Object.fromEntries(fields)) : undefined
  const headers = {
    ...(body && { 'content-type': 'application/json' }),
    ...(authconfig?.base64 && { 'x-registry-auth': authconfig.base64 }),
  }
  return { method, path: path.replace(/\?$/, '') + (query && `?${query}`), headers, body }
}
