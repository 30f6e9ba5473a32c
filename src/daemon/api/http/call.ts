// One API request and the functions that answer it.

import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { LIMITS } from '../../../api/limits.ts'
import type { Caller } from '../../../api/rbac/caller.ts'
import type { Rights } from '../../../api/rbac/rights.ts'
import { httpStatus } from '../../../api/responses/error-status.ts'
import { type Decoder, decodeBody } from '../../../api/validation/decode.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import type { Random } from '../../../lib/random.ts'
import { shortMessage } from '../../../lib/text/short-message.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import type { Removal } from '../../../manager/control/context.ts'
import type { Target } from '../../engine/api-version.ts'
import type { AuthorizedRequest } from './authorized-request.ts'

export interface CallOptions extends Pick<Call, 'authorized' | 'request' | 'response' | 'version' | 'body'> {
  readonly random: Random
}

const OBJECT_ID = /^[0-9a-z]{25}$/

export class Call implements Target {
  readonly authorized: AuthorizedRequest
  readonly caller: Caller
  readonly rights: Rights
  readonly state: AuthorizedRequest['state']
  readonly minor: number | undefined
  readonly path: string
  readonly query: URLSearchParams
  readonly search: string
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly method: string
  /** minor API version of the response */
  readonly version: number
  /** the value of `{id}` in the route's path, decoded */
  readonly id: string
  /** the whole body; empty on routes that stream it */
  readonly body: Buffer
  /** whether another manager forwarded this request, because it took this manager for the leader */
  readonly forwarded: boolean
  /**
   * id for the object that the request creates. The manager that received the request from the client chooses it, so that a repeated
   * request does not create a second object.
   */
  readonly objectId: string
  /** Remembers which object the request removes, so that a retry never removes a newer object of the same name. */
  readonly removal: Removal
  #signal: AbortSignal | undefined

  constructor({ authorized, request, response, version, body, random }: CallOptions) {
    const { target } = authorized
    const forwarded = authorized.via === 'forwarded'
    this.authorized = authorized
    this.caller = authorized.caller
    this.rights = authorized.rights
    this.state = authorized.state
    this.minor = target.minor
    this.path = target.path
    this.query = target.query
    this.search = target.search
    this.request = request
    this.response = response
    this.method = authorized.method
    this.version = version
    this.id = authorized.id
    this.body = body
    this.forwarded = forwarded
    // These headers are read only from forwarded requests, so that clients cannot choose the ids.
    this.objectId = (forwarded ? idHeader(request, OBJECT_ID_HEADER) : undefined) ?? random.id()
    this.removal = { id: forwarded ? idHeader(request, REMOVAL_HEADER) : undefined }
  }

  /**
   * Aborts when the client goes away. Created on first use, because creating a signal is slow and most writes never use it. Call is a class
   * because of this getter: in an object literal, V8 would keep each request alive until its next full garbage collection.
   */
  get signal(): AbortSignal {
    this.#signal ??= clientGone(this.response)
    return this.#signal
  }
}

function clientGone(response: ServerResponse): AbortSignal {
  const gone = new AbortController()
  const closed = (): void => {
    if (!response.writableFinished) gone.abort()
  }
  if (response.closed) closed()
  else response.once('close', closed)
  return gone.signal
}

function idHeader(request: IncomingMessage, name: string): string | undefined {
  const given = request.headers[name]
  return typeof given === 'string' && OBJECT_ID.test(given) ? given : undefined
}

export const MAX_BODY_BYTES: number = LIMITS.requestBytes

/** Header of a forwarded request: id for the object that it creates. */
export const OBJECT_ID_HEADER = 'x-swarmd-object-id'

/**
 * Header with the id of the object that a forwarded request removes. A response with RETRY_HEADER contains it too, so
 * that the next attempt removes the same object.
 */
export const REMOVAL_HEADER = 'x-swarmd-removal'

/**
 * Header of a response: asks the manager that forwarded the request to send it to the current leader again. This is
 * safe, because either nothing was done, or a repetition does no harm.
 */
export const RETRY_HEADER = 'x-swarmd-retry'

/**
 * A body that is too large is still read up to this size, so that the client sees the error. If the connection closed
 * earlier, the client would still be writing and would not read the response.
 */
const MAX_DRAINED_BYTES = 64 * 1024 * 1024

/** @throws {CodedError} BODY_TOO_LARGE */
export function readBody(request: IncomingMessage, maxBytes = MAX_BODY_BYTES): Promise<Buffer> {
  const { headers } = request
  if ((headers['content-length'] ?? '0') === '0' && headers['transfer-encoding'] === undefined) {
    return Promise.resolve(NO_BODY)
  }
  // The body is read by events, because `for await` over a request takes three times as long, and most bodies are one chunk.
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let size = 0
    const tooLarge = () => new CodedError('BODY_TOO_LARGE', `request body too large: the limit is ${maxBytes} bytes`)
    request.on('data', (chunk: Buffer) => {
      size += chunk.length
      if (size <= maxBytes) chunks.push(chunk)
      if (size <= Math.max(MAX_DRAINED_BYTES, maxBytes)) return
      reject(tooLarge())
      request.destroy()
    })
    request.on('end', () => {
      if (size > maxBytes) reject(tooLarge())
      else resolve(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks))
    })
    request.on('error', reject)
    request.on('close', () => {
      // `close` fires for every request, so the error is created only if it is needed: its stack trace is expensive.
      if (!request.readableEnded) reject(new Error('the client closed the connection before its request was complete'))
    })
  })
}

const NO_BODY = Buffer.alloc(0)

/**
 * @param options.untyped accepts a body without a Content-Type header, as older versions of Docker do for secrets and configs
 * @throws {CodedError} INVALID_JSON with the position, INVALID_PARAMETER
 */
export function decodeJson<T>(call: Call, decoder: Decoder<T>, options: { readonly untyped?: boolean } = {}): T {
  const type = call.request.headers['content-type']
  if (call.body.length > 0 && !(type === undefined && options.untyped)) {
    const essence = (type ?? '').split(';')[0]?.trim().toLowerCase()
    if (essence !== 'application/json') {
      throw refusal(`unsupported Content-Type header (${type ?? ''}): must be 'application/json'`)
    }
  }
  return decodeBody(decoder, call.body.toString('utf8'))
}

export function parameter(call: Call, name: string): string {
  return call.query.get(name) ?? ''
}

/** Reads a flag as dockerd does: false if empty, `0`, `no`, `false` or `none`, otherwise true. */
export function flagParameter({ query }: Pick<Target, 'query'>, name: string): boolean {
  return !['', '0', 'no', 'false', 'none'].includes((query.get(name) ?? '').trim().toLowerCase())
}

/**
 * Reads a boolean as Go's `strconv.ParseBool` does. As in Docker, the error contains the text of `strconv` only for GET
 * requests.
 */
export function booleanParameter(call: Call, name: string): boolean {
  const value = parameter(call, name)
  if (['', '0', 'f', 'F', 'false', 'FALSE', 'False'].includes(value)) return false
  if (['1', 't', 'T', 'true', 'TRUE', 'True'].includes(value)) return true
  const detail = call.method === 'GET' ? `: strconv.ParseBool: parsing ${JSON.stringify(value)}: invalid syntax` : ''
  throw refusal(`invalid value for ${name}: ${value}${detail}`)
}

/** Reads `?version=`, the version of the object to change. `what` is Docker's name of the object, for example "service". */
export function versionParameter(call: Call, what: string): number {
  const value = parameter(call, 'version')
  const isNumber = /^\d+$/.test(value)
  if (!isNumber || BigInt(value.slice(0, 100)) >= 2n ** 64n) {
    // As in Docker, errors about secrets and configs do not contain `detail`.
    const problem = isNumber ? 'value out of range' : 'invalid syntax'
    const detail = ` '${value}': strconv.ParseUint: parsing ${JSON.stringify(value)}: ${problem}`
    throw refusal(`invalid ${what} version${what === 'secret' || what === 'config' ? '' : detail}`)
  }
  return Number(value)
}

export function sendText(call: Pick<Call, 'response'>, status: number, type: string, text: string): void {
  call.response.writeHead(status, { 'Content-Type': type, 'Content-Length': Buffer.byteLength(text) })
  call.response.end(text)
}

/** Passes an engine's answer on to the client, with its status and its JSON text unchanged. */
export function sendAnswer(
  call: Pick<Call, 'response'>,
  answer: { readonly status: number; readonly body: string },
): void {
  sendText(call, answer.status, 'application/json', answer.body)
}

export function sendJsonText(call: Pick<Call, 'response'>, status: number, json: string): void {
  sendText(call, status, 'application/json', `${json}\n`)
}

export function sendJson(call: Pick<Call, 'response'>, status: number, value: unknown): void {
  sendJsonText(call, status, JSON.stringify(value))
}

export function sendEmpty(call: Pick<Call, 'response'>, status: number): void {
  call.response.writeHead(status, status === 204 ? {} : { 'Content-Length': 0 })
  call.response.end()
}

const SLICE_MS = 8
const CHUNK_CHARACTERS = 64 * 1024
/** Lists up to this size are sent at once, with a Content-Length. Longer ones are sent in chunks, as fast as the client reads. */
const HELD_BYTES = 8 * 1024 * 1024

/**
 * Sends a JSON array of encoded items. It is built and written in slices, so that thousands of items never block the event loop for long.
 */
export async function sendList(call: Call, clock: Clock, items: Iterable<string>): Promise<void> {
  const { response } = call
  const held: Buffer[] = []
  let heldBytes = 0
  let chunk = '['
  let first = true
  let sliceStartMs = clock.nowMs()
  for (const item of items) {
    chunk += first ? item : `,${item}`
    first = false
    if (clock.nowMs() - sliceStartMs > SLICE_MS) {
      await sleep(clock, 0)
      sliceStartMs = clock.nowMs()
    }
    if (chunk.length < CHUNK_CHARACTERS) continue
    const bytes = Buffer.from(chunk)
    chunk = ''
    held.push(bytes)
    heldBytes += bytes.length
    if (heldBytes <= HELD_BYTES) continue
    if (!response.headersSent) response.writeHead(200, LIST_HEADERS)
    for (const each of held.splice(0)) {
      await writeChunk(call, each)
      if (call.signal.aborted) return
    }
  }
  held.push(Buffer.from(`${chunk}]\n`))
  if (!response.headersSent) {
    const length = held.reduce((sum, { length: bytes }) => sum + bytes, 0)
    response.writeHead(200, { ...LIST_HEADERS, 'Content-Length': length })
  }
  for (const each of held) response.write(each)
  response.end()
}

/** Encodes each object only when `sendList` asks for it, so that a long list is encoded in slices too. */
export function* encodeEach<T>(objects: Iterable<T>, encode: (object: T) => string): Iterable<string> {
  for (const object of objects) yield encode(object)
}

const LIST_HEADERS = { 'Content-Type': 'application/json' } as const

/** Writes a chunk and waits until the client has read it or has disconnected. */
export async function writeChunk(call: Pick<Call, 'response' | 'signal'>, chunk: string | Uint8Array): Promise<void> {
  if (call.signal.aborted || call.response.write(chunk)) return
  try {
    await once(call.response, 'drain', { signal: call.signal })
  } catch (error) {
    if (!call.signal.aborted) throw error
  }
}

/** Flushes what was written and closes the connection without ending the response, so that every client sees a failure. */
export function breakOff(response: ServerResponse): void {
  if (response.destroyed) return
  response.write('', () => response.destroy())
}

/** Whether the request can be repeated without harm: it only reads, or the id of the object that it creates or removes is known. */
export function isRepeatable(call: Pick<Call, 'method' | 'path' | 'removal'>): boolean {
  if (call.method === 'DELETE') return call.removal.id !== undefined
  return (
    call.method === 'GET' ||
    (call.method === 'POST' && /\/create$|^\/swarmd\/stacks\/[^/]+\/(releases|rollback)$/.test(call.path))
  )
}

/** Whether the error means that nothing was applied, so that the request can be sent to the current leader again. */
export function asksForRetry(error: unknown): boolean {
  return ['NOT_LEADER', 'NO_LEADER', 'PROPOSAL_DROPPED', 'RAFT_NOT_RUNNING'].includes(errorCode(error) ?? '')
}

export function sendError(response: ServerResponse, error: unknown): void {
  if (response.headersSent) {
    response.destroy()
    return
  }
  if (asksForRetry(error)) response.setHeader(RETRY_HEADER, '1')
  sendJson({ response }, httpStatus(error), { message: shortMessage(errorMessage(error)) })
}
