// A Call made of an HTTP request. It is a class because of `signal`: V8 puts the getter of an object literal into its old
// generation, where it would keep each request and its answer alive until the next full garbage collection.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Random } from '../../lib/random.ts'
import type { Removal } from '../../manager/control/context.ts'
import type { Target } from './api-version.ts'
import { type Call, OBJECT_ID_HEADER, REMOVAL_HEADER } from './call.ts'

const OBJECT_ID = /^[0-9a-z]{25}$/

export interface IncomingCallOptions
  extends Pick<Call, 'request' | 'response' | 'version' | 'id' | 'body' | 'forwarded'> {
  readonly target: Target
  readonly random: Random
}

export class IncomingCall implements Call {
  readonly minor: number | undefined
  readonly path: string
  readonly query: URLSearchParams
  readonly search: string
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly method: string
  readonly version: number
  readonly id: string
  readonly body: Buffer
  readonly forwarded: boolean
  readonly objectId: string
  readonly removal: Removal
  #signal: AbortSignal | undefined

  constructor({ target, request, response, version, id, body, forwarded, random }: IncomingCallOptions) {
    this.minor = target.minor
    this.path = target.path
    this.query = target.query
    this.search = target.search
    this.request = request
    this.response = response
    this.method = request.method ?? 'GET'
    this.version = version
    this.id = id
    this.body = body
    this.forwarded = forwarded
    // Only managers bring these ids along: clients cannot choose them.
    this.objectId = (forwarded ? idHeader(request, OBJECT_ID_HEADER) : undefined) ?? random.id()
    this.removal = { id: forwarded ? idHeader(request, REMOVAL_HEADER) : undefined }
  }

  /** Made at its first use, because that is slow, and most writes never use it. */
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
