// Sends the requests of notification channels. The address is a secret, and both Node's messages and a receiver's answer may quote it.
// So a failure is described only by its status or code, and the body of an answer is never read.

import { type IncomingMessage, request as plainRequest, STATUS_CODES } from 'node:http'
import { request as tlsRequest } from 'node:https'
import { type Clock, parseTime } from '../../lib/clock.ts'
import { errorCode } from '../../lib/errors.ts'
import { VERSION } from '../../lib/version.ts'
import { withinTime } from '../../lib/within-time.ts'
import type { ChannelRequest, Sender, SendResult } from '../../manager/notify/sender.ts'

/** A test of a webhook makes two requests, within the time that a follower gives the leader. */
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

export function httpSender(clock: Clock): Sender {
  return (request, signal) =>
    withinTime(clock, TIMEOUT_MS, signal, async (limited): Promise<SendResult> => {
      try {
        return resultOf(await exchange(request, limited), clock.wallMs())
      } catch (error) {
        const reason = limited.aborted ? `the receiver gave no answer within ${TIMEOUT_MS / 1e3}s` : reasonOf(error)
        return { kind: 'failed', error: reason, retryAfterMs: 0 }
      }
    })
}

function exchange({ method, url, headers, body }: ChannelRequest, signal: AbortSignal): Promise<IncomingMessage> {
  const request = url.startsWith('https:') ? tlsRequest : plainRequest
  const options = { method, headers: { ...headers, 'user-agent': `swarmd/${VERSION}` }, signal, agent: false }
  return new Promise((resolve, reject) => {
    request(url, options, (answer) => resolve(answer.destroy()))
      .on('error', reject)
      .on('close', () => reject(new Error('closed without an answer')))
      .end(body)
  })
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
  if (/CERT|SIGNATURE/.test(code)) return `the receiver's certificate is not trusted (${code})`
  return REASONS[code] ?? `the receiver gave no valid answer (${code})`
}
