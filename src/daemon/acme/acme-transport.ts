// Sends the HTTP requests of one ACME order. It replaces the transport of acme-client, which has no time limit and cannot be aborted. That
// one also sleeps through a Retry-After, so the delay would not be stored for the next leader.

import type { IncomingHttpHeaders } from 'node:http'
import { CodedError, errorCode, errorMessage } from '../../lib/errors.ts'
import { readAnswer } from '../../lib/net/http-exchange.ts'
import { type Clock, parseTime } from '../../lib/time/clock.ts'
import { VERSION } from '../../lib/version.ts'
import { outsideRequest } from '../outside-request.ts'

export interface AcmeResponse {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly data: unknown
}

export interface AcmeTransportOptions {
  readonly trustPem: string | undefined
  readonly clock: Clock
  readonly signal: AbortSignal
}

const TIMEOUT_MS = 30_000
const MAX_BYTES = 256 * 1024
/** The delay before the next attempt, if the server reports a rate limit without a Retry-After. */
const LIMITED_MS = 600_000

export class AcmeTransport {
  readonly #options: AcmeTransportOptions
  #retryAfterMs = 0

  constructor(options: AcmeTransportOptions) {
    this.#options = options
  }

  /** The Retry-After of the last answer; 0 if it had none. */
  get retryAfterMs(): number {
    return this.#retryAfterMs
  }

  /** @throws {CodedError} ACME_UNAVAILABLE (retryable) without an answer, for a server's error and for a rate limit */
  async send(url: string, method: string, body: unknown): Promise<AcmeResponse> {
    const response = await this.#exchange(url, method, body)
    const after = response.headers['retry-after'] ?? ''
    const askedMs = /^\d+$/.test(after) ? Number(after) * 1_000 : parseTime(after) - this.#options.clock.wallMs()
    this.#retryAfterMs = askedMs > 0 ? askedMs : 0
    const { type, detail } = (response.data ?? {}) as { readonly type?: unknown; readonly detail?: unknown }
    const isLimited = response.status === 429 || type === 'urn:ietf:params:acme:error:rateLimited'
    if (!isLimited && response.status < 500) return response
    throw new CodedError(
      'ACME_UNAVAILABLE',
      `the ACME server answered ${response.status}${typeof detail === 'string' ? `: ${detail}` : ''}`,
      {
        retryable: true,
        details: { retryAfterMs: this.#retryAfterMs || (isLimited ? LIMITED_MS : 0) },
      },
    )
  }

  async #exchange(url: string, method: string, body: unknown): Promise<AcmeResponse> {
    const { trustPem: ca, clock } = this.#options
    const late = new AbortController()
    const timer = clock.setTimer(TIMEOUT_MS, () => late.abort())
    const signal = AbortSignal.any([this.#options.signal, late.signal])
    const headers = { 'content-type': 'application/jose+json', 'user-agent': `swarmd/${VERSION}` }
    try {
      // The URL may come from the server's directory, so its scheme is checked for each request.
      if (new URL(url).protocol !== 'https:') throw new Error('ACME needs https')
      const response = await outsideRequest({ url, method, headers, body: JSON.stringify(body), ca, signal })
      const { body: text, ...head } = await readAnswer(response, MAX_BYTES)
      return { ...head, data: /^\s*\{/.test(text) ? JSON.parse(text) : text }
    } catch (cause) {
      const reason = late.signal.aborted
        ? `it took longer than ${TIMEOUT_MS / 1e3}s`
        : errorMessage(cause) || errorCode(cause)
      throw new CodedError('ACME_UNAVAILABLE', `no valid answer from ${url}: ${reason}`, { retryable: true, cause })
    } finally {
      timer.cancel()
    }
  }
}
