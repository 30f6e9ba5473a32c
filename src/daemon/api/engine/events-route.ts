// GET /events: joins the engine's and the cluster's events in one stream. The client's filters and times apply to both.

import type { ClientRequest, IncomingMessage } from 'node:http'
import { refusal } from '../../../api/validation/refusal.ts'
import { untilAborted } from '../../../lib/async/scope.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { type ClusterEvent, encodeEvent, matchesEvent } from '../../../manager/control/events/events.ts'
import { type Filters, parseFilters } from '../../../manager/control/filters.ts'
import type { Engine } from '../../engine/engine.ts'
import { asObject, asText } from '../../engine/engine-json.ts'
import type { EventHub } from '../event-hub.ts'
import { breakOff, type Call, parameter, sendAnswer } from '../http/call.ts'
import { eventFormat } from '../http/event-format.ts'
import type { ServerContext } from '../server-context.ts'
import { engineSearch } from './container-routes.ts'
import { namesOf } from './network-names.ts'
import { shownEvent } from './network-view.ts'

/** A client that reads too slowly is disconnected when more than this waits to be sent. */
export const MAX_BUFFERED_BYTES = 4 * 1024 * 1024
/** The engine ends its stream at `until` by itself. This extra time lets its last events arrive. */
const ENGINE_END_MS = 2000
const MAX_LINE_CHARACTERS = 1024 * 1024

/** Parses a Unix time with an optional fraction into milliseconds; undefined if it is empty. */
export function parseUnixTime(value: string, what: string): number | undefined {
  if (value === '') return undefined
  if (!/^-?\d{1,12}(?:\.\d{1,20})?$/.test(value)) {
    throw refusal(`invalid value for '${what}': invalid timestamp ${JSON.stringify(value)}`)
  }
  return Number(value) * 1000
}

interface Span {
  readonly sinceMs: number | undefined
  readonly untilMs: number | undefined
}

/** @throws {CodedError} INVALID_PARAMETER */
export function eventSpan(query: URLSearchParams): Span {
  const [since, until] = [query.get('since') ?? '', query.get('until') ?? '']
  const span = { sinceMs: parseUnixTime(since, 'since'), untilMs: parseUnixTime(until, 'until') }
  if (span.sinceMs !== undefined && span.untilMs !== undefined && span.untilMs < span.sinceMs) {
    throw refusal(`\`since\` time (${since}) cannot be after \`until\` time (${until})`)
  }
  return span
}

export async function streamEvents(server: ServerContext, call: Call): Promise<void> {
  const { engine, parts, events: hub, clock } = server
  const filters = parseFilters(parameter(call, 'filters'))
  const span = eventSpan(call.query)
  hub.refresh()
  const path = `${await engine.versionedPath(call.version, '/events')}${await engineSearch(parts, call)}`
  if (span.untilMs !== undefined && span.untilMs < clock.wallMs()) await past(server, call, path, filters, span)
  else await live(server, call, path, filters, span)
}

export function recorded(hub: EventHub, filters: Filters, { sinceMs, untilMs }: Span): readonly ClusterEvent[] {
  if (sinceMs === undefined && untilMs === undefined) return []
  return hub.history.filter(
    (event) =>
      (sinceMs === undefined || event.wallMs >= sinceMs) &&
      (untilMs === undefined || event.wallMs <= untilMs) &&
      matchesEvent(filters, event),
  )
}

/** The time of an event from its line of JSON, in nanoseconds since 1970. */
export function timeOf(line: string): bigint {
  return BigInt(/"timeNano":(\d+)/.exec(line)?.[1] ?? 0)
}

export function linesOf(text: string): readonly string[] {
  return text.split('\n').filter((line) => line.trim() !== '')
}

export function inOrder(lines: readonly string[]): readonly string[] {
  return lines
    .map((line) => ({ line, time: timeOf(line) }))
    .sort((a, b) => (a.time < b.time ? -1 : a.time > b.time ? 1 : 0))
    .map(({ line }) => line)
}

/** Sends past events of the engine and the cluster, sorted by time. */
async function past(server: ServerContext, call: Call, path: string, filters: Filters, span: Span): Promise<void> {
  const { engine, events: hub } = server
  const answer = await engine.get(path)
  if (answer.status !== 200) return sendAnswer(call, answer)
  const shown = await shownLines(server, call, linesOf(answer.body))
  const own = recorded(hub, filters, span).map((event) => encodeEvent(event).trimEnd())
  const lines = inOrder([...shown, ...own])
  const { contentType, encode } = eventFormat(call.request, call.version)
  // In chunks, without a length: Docker's Python SDK takes any other answer for a single JSON value, and then yields no event.
  call.response.writeHead(200, { 'Content-Type': contentType })
  call.response.end(encode(lines.map((line) => `${line}\n`).join('')))
}

async function live(server: ServerContext, call: Call, path: string, filters: Filters, span: Span): Promise<void> {
  const { engine, parts, events: hub, clock } = server
  const { response } = call
  await parts.list() // reads the names of all networks now, because a removed network cannot be looked up
  const outgoing = engine.request({ method: 'GET', path })
  const incoming = await opened(engine, outgoing)
  if (incoming.statusCode !== 200) {
    response.writeHead(incoming.statusCode ?? 502, { 'Content-Type': 'application/json' })
    incoming.pipe(response)
    return
  }
  const { contentType, encode } = eventFormat(call.request, call.version)
  response.writeHead(200, { 'Content-Type': contentType })
  response.flushHeaders()
  const write = (text: string) => {
    if (response.writableLength > MAX_BUFFERED_BYTES) response.destroy()
    else if (!response.writableEnded) response.write(encode(text))
  }
  for (const event of recorded(hub, filters, span)) write(encodeEvent(event))
  const stop = hub.subscribe((event) => {
    if (event.wallMs <= (span.untilMs ?? event.wallMs) && matchesEvent(filters, event)) write(encodeEvent(event))
  })
  const ended = new AbortController()
  passLines(
    incoming,
    (lines) => shownLines(server, call, lines),
    write,
    () => ended.abort(),
  )
  call.signal.addEventListener('abort', () => ended.abort(), { once: true })
  try {
    if (span.untilMs === undefined) await untilAborted(ended.signal)
    else await sleep(clock, Math.max(0, span.untilMs - clock.wallMs()) + ENGINE_END_MS, ended.signal)
  } finally {
    stop()
    // The response ends normally only if the client gave `until`. In all other cases it is aborted, even if the engine ended its stream
    // cleanly, because the engine also does that when it shuts down.
    const isWhole = span.untilMs !== undefined && (!ended.signal.aborted || incoming.complete)
    outgoing.destroy()
    if (isWhole) response.end()
    else breakOff(response)
  }
}

export function opened(engine: Engine, outgoing: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    outgoing.on('response', resolve)
    outgoing.on('error', (error) => reject(engine.unreachable(error)))
    outgoing.end()
  })
}

/**
 * Rewrites the engine's events, each on its own line: networks get their names in the cluster, and events of swarmd's hidden networks are
 * left out.
 */
async function shownLines(server: ServerContext, call: Call, lines: readonly string[]): Promise<readonly string[]> {
  const concerned = lines.map((line) => (OURS.test(line) ? asObject(tryJson(line)) : undefined))
  const ids = concerned.flatMap((event) => (event?.Type === 'network' ? [asText(asObject(event.Actor).ID)] : []))
  const names = await namesOf(server, call, ids)
  return lines.flatMap((line, at) => {
    const event = concerned[at]
    if (event === undefined) return [line]
    const shown = shownEvent(event, names)
    return shown === undefined ? [] : [shown === event ? line : JSON.stringify(shown)]
  })
}

/** Matches events of networks, and of containers with swarmd's labels. Only these are rewritten. */
const OURS = /"Type":"network"|"io\.swarmctl\./

/** Reads events from `incoming` and writes them in whole lines, so that events of two streams are never mixed within a line. */
export function passLines(
  incoming: IncomingMessage,
  show: (lines: readonly string[]) => Promise<readonly string[]>,
  write: (lines: string) => void,
  onEnd: () => void,
): void {
  let rest = ''
  let passed: Promise<void> = Promise.resolve()
  const pass = async (lines: readonly string[]) => {
    const shown = await show(lines)
    if (shown.length > 0) write(`${shown.join('\n')}\n`)
  }
  incoming.setEncoding('utf8')
  incoming.on('data', (chunk: string) => {
    rest += chunk
    const end = rest.lastIndexOf('\n')
    if (end >= 0) {
      const lines = rest.slice(0, end).split('\n')
      rest = rest.slice(end + 1)
      // If a network cannot be looked up, the stream ends, and the client has to connect again.
      passed = passed.then(() => pass(lines)).catch(onEnd)
    } else if (rest.length > MAX_LINE_CHARACTERS) incoming.destroy()
  })
  incoming.on('error', onEnd)
  incoming.on('close', () => void passed.then(onEnd))
}
