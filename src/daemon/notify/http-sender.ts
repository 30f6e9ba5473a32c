// Sends the requests of notification channels. The address is a secret, and both Node's messages and a receiver's answer may quote it.
// So a failure is described only by its status or code, and no text of an answer is passed on.

import { type IncomingMessage, STATUS_CODES } from 'node:http'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import { type Clock, parseTime } from '../../lib/time/clock.ts'
import { VERSION } from '../../lib/version.ts'
import type { Sender, SendResult } from '../../manager/notify/sender.ts'
import { outsideRequest } from '../outside-request.ts'

/** Time limit for one request. Testing a webhook makes two, and both must finish before a follower's forwarded request times out. */
const TIMEOUT_MS = 8_000

const REASONS: Readonly<Record<string, string>> = {
  ENOTFOUND: "the receiver's host name does not exist",
  EAI_AGAIN: 'the name server gave no answer',
  ECONNREFUSED: 'the receiver refused the connection',
  ECONNRESET: 'the receiver closed the connection without an answer',
  EHOSTUNREACH: 'there is no route to the receiver',
  ENETUNREACH: 'there is no route to the receiver',
  EPROTO: 'the receiver does not speak TLS',
}

/** Response bodies that mean a failure, although healthchecks.io sends them with the status 200. */
const REFUSING_BODIES: ReadonlyMap<string, string> = new Map([
  ['OK (not found)', 'the receiver does not know this check'],
  ['OK (rate limited)', 'the receiver ignores requests that come too often'],
])

export function httpSender(clock: Clock): Sender {
  return (request, signal) =>
    withinTime(clock, TIMEOUT_MS, signal, async (limited): Promise<SendResult> => {
      try {
        const headers = { ...request.headers, 'user-agent': `swarmd/${VERSION}` }
        const answer = await outsideRequest({ ...request, headers, signal: limited })
        const result = resultOf(answer, clock.wallMs())
        const error = result.kind === 'delivered' ? await refusalIn(answer) : undefined
        answer.destroy()
        return error ? { kind: 'failed', error, retryAfterMs: 0 } : result
      } catch (error) {
        const reason = limited.aborted ? `the receiver gave no answer within ${TIMEOUT_MS / 1e3}s` : reasonOf(error)
        return { kind: 'failed', error: reason, retryAfterMs: 0 }
      }
    })
}

/** Returns the reason if the answer's body is one of REFUSING_BODIES. Stops reading as soon as the body cannot be one of them. */
async function refusalIn(answer: IncomingMessage): Promise<string | undefined> {
  let body = ''
  try {
    for await (const chunk of answer) {
      body = (body + String(chunk)).slice(0, 64)
      if (![...REFUSING_BODIES.keys()].some((known) => known.startsWith(body))) break
    }
  } catch {
    // If the body is lost, the status alone decides.
  }
  return REFUSING_BODIES.get(body.trim())
}

function resultOf({ statusCode = 0, headers }: IncomingMessage, wallMs: number): SendResult {
  if (statusCode >= 200 && statusCode < 300) return { kind: 'delivered' }
  const status = `${statusCode} ${STATUS_CODES[statusCode] ?? ''}`.trim()
  const advice = statusCode >= 300 && statusCode < 400 ? ', and swarmd follows no redirect: give the final address' : ''
  const after = headers['retry-after'] ?? ''
  const askedMs = /^\d+(\.\d+)?$/.test(after) ? Math.ceil(Number(after) * 1_000) : parseTime(after) - wallMs
  return { kind: 'failed', error: `the receiver answered ${status}${advice}`, retryAfterMs: askedMs > 0 ? askedMs : 0 }
}

function reasonOf(error: unknown): string {
  const code = errorCode(error) ?? 'no code'
  if (code === 'PROXY_FAILED') return errorMessage(error)
  if (/CERT|SIGNATURE/.test(code)) return `the receiver's certificate is not trusted (${code})`
  return REASONS[code] ?? `the receiver gave no valid answer (${code})`
}
