// An HTTP answer that has been read to its end, and its parser for the bytes of bare-exchange.ts (RFC 9112, sections 4 to 7).

import type { IncomingHttpHeaders } from 'node:http'

export interface AnswerHead {
  readonly statusCode?: number | undefined
  readonly statusMessage?: string | undefined
  readonly headers: IncomingHttpHeaders
}

export interface WholeAnswer extends AnswerHead {
  readonly body: string
}

export const ANSWER_START = 'HTTP/1.1 '

/** @returns 'cut' if the body lacks its end; undefined for all that daemons do not usually send, which is left to node:http */
export function parseAnswer(bytes: Buffer): WholeAnswer | 'cut' | undefined {
  const headEnd = bytes.indexOf('\r\n\r\n')
  if (headEnd < 0) return undefined
  const [first = '', ...lines] = bytes.toString('latin1', 0, headEnd).split('\r\n')
  const statusCode = Number(first.slice(ANSWER_START.length, ANSWER_START.length + 3))
  if (!first.startsWith(ANSWER_START) || !(statusCode >= 200)) return undefined
  const headers: Record<string, string> = Object.create(null)
  for (const line of lines) {
    const colon = line.indexOf(':')
    const name = line.slice(0, colon).toLowerCase()
    if (colon < 1 || name in headers) return undefined
    headers[name] = line.slice(colon + 1).trim()
  }
  const body = bodyOf(bytes.subarray(headEnd + 4), headers)
  if (body === undefined || body === 'cut') return body
  return { statusCode, statusMessage: first.slice(ANSWER_START.length + 4), headers, body: body.toString() }
}

function bodyOf(rest: Buffer, headers: IncomingHttpHeaders): Buffer | 'cut' | undefined {
  const { 'transfer-encoding': encoding, 'content-length': length } = headers
  if (encoding !== undefined) return encoding === 'chunked' && length === undefined ? joinChunks(rest) : undefined
  if (length === String(rest.length)) return rest
  return Number(length) > rest.length ? 'cut' : undefined
}

function joinChunks(rest: Buffer): Buffer | 'cut' | undefined {
  const chunks: Buffer[] = []
  for (let at = 0; ; ) {
    const lineEnd = rest.indexOf('\r\n', at)
    if (lineEnd < 0) return 'cut'
    const line = rest.toString('latin1', at, lineEnd)
    const size = Number.parseInt(line, 16)
    if (!(size >= 0) || size.toString(16) !== line.toLowerCase()) return undefined
    at = lineEnd + 2 + size + 2
    if (at > rest.length) return 'cut'
    if (rest.toString('latin1', at - 2, at) !== '\r\n') return undefined
    if (size === 0) return Buffer.concat(chunks)
    chunks.push(rest.subarray(lineEnd + 2, at - 2))
  }
}
