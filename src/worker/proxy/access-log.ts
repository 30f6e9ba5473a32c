// Parses the lines of a proxy's access log. The proxy writes the files itself, so it never waits for swarmd or the engine.

import { STATUS_CODES } from 'node:http'
import { type AccessEntry, CLIENT_LEFT } from '../../api/http/access-log.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { formatTime } from '../../lib/time/clock.ts'

export interface LoggedRequest
  extends Partial<Record<'route' | 'service' | 'upstream' | 'agent' | 'referer' | 'user_id', unknown>> {
  /** the wall time at which the request was logged, in seconds since 1970 */
  readonly ts: number
  /** how long the request took, in seconds */
  readonly duration: number
  readonly status: number
  readonly size: unknown
  /** how the request has ended, in HAProxy's two letters; `--` is the usual end */
  readonly ending?: unknown
  /** the bytes that HAProxy has got of the answer, with its header */
  readonly sent?: unknown
  /** the length of that header as text, and the number of its lines */
  readonly head?: unknown
  /** the host outside the cluster that the service stood for */
  readonly external?: string | undefined
  readonly request: Partial<Record<'client_ip' | 'method' | 'host' | 'uri' | 'proto', unknown>>
}

const MAX_TEXT = 2_048
const MAX_SECONDS = 1e11
/** what HAProxy counts for a status line, without its reason */
const STATUS_LINE_BYTES = 33

/** Parses a line of the access log. Returns undefined for an incomplete line, which a full disk can cause. */
export function parseLogLine(line: string): LoggedRequest | undefined {
  const parsed = tryJson(line) as LoggedRequest | undefined
  const logged = parsed?.ending === '--' ? parsed : parsed && withTrueStatus(parsed)
  const isWhole = logged?.request && [logged.ts, logged.duration, logged.status].every(isAmount)
  if (!isWhole) return undefined
  if (typeof logged.service !== 'string' || !logged.service.includes(' ')) return logged
  const [service, external] = logged.service.split(' ')
  return { ...logged, service, external }
}

/** HAProxy logs -1 or 400 if the client has left before an answer, and 503 for a failed connection, whose client gets 502. */
function withTrueStatus(logged: LoggedRequest): LoggedRequest {
  const ending = textOf(logged.ending)
  if (/^C[RQCH]/.test(ending)) return { ...logged, status: 0 }
  return /^[Ss]C/.test(ending) ? { ...logged, status: 502 } : logged
}

export function statusOf({ status }: LoggedRequest): number {
  return status || CLIENT_LEFT
}

export function accessEntry(logged: LoggedRequest): AccessEntry {
  const { request } = logged
  return {
    Time: formatTime(logged.ts * 1e3),
    Client: textOf(request.client_ip),
    Method: textOf(request.method),
    Host: textOf(request.host),
    URI: textOf(request.uri),
    Protocol: textOf(request.proto),
    Status: statusOf(logged),
    Bytes: bodyBytes(logged),
    DurationMs: Math.round(logged.duration * 1e6) / 1e3,
    Route: textOf(logged.route),
    Service: textOf(logged.service),
    ...(logged.external && { External: textOf(logged.external) }),
    User: textOf(logged.user_id),
    UserAgent: textOf(logged.agent),
    Referer: textOf(logged.referer),
  }
}

/** Before compression. For a body without a length, or one that broke off, the count may be wrong by some bytes. */
function bodyBytes({ size, ending, sent, head, status, request }: LoggedRequest): number {
  if (typeof size !== 'string') return isAmount(size) ? size : 0
  if (request.method === 'HEAD' || status === 304 || status === 0 || !isAmount(sent)) return 0
  const [headBytes = 0, lineCount = 0] = textOf(head).split(' ').map(Number)
  const statusBytes = STATUS_LINE_BYTES + (STATUS_CODES[status]?.length ?? 0)
  const counted = Math.max(0, sent - statusBytes - (headBytes - 4 * lineCount - 2)) || 0
  const length = /^\d+$/.test(size) ? Number(size) : Infinity
  return length < Infinity && !/^.D/.test(textOf(ending)) ? length : Math.min(length, counted)
}

function isAmount(value: unknown): value is number {
  return typeof value === 'number' && value >= 0 && value < MAX_SECONDS
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value.slice(0, MAX_TEXT) : ''
}
