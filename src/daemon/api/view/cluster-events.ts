// `docker events` for all nodes. This manager combines the cluster's events with the events of each node's engine, which it reads over one
// stream for each node. Nodes that join later are included; a broken stream continues after its last event.

import type { ServerResponse } from 'node:http'
import type { Node } from '../../../api/objects.ts'
import { untilAborted } from '../../../lib/async/scope.ts'
import { type Clock, sleep } from '../../../lib/time/clock.ts'
import { encodeEvent, matchesEvent } from '../../../manager/control/events/events.ts'
import { equalsOne, parseFilters } from '../../../manager/control/filters.ts'
import type { StoreEvent } from '../../../manager/store/types.ts'
import type { Target } from '../../engine/api-version.ts'
import {
  eventSpan,
  inOrder,
  linesOf,
  MAX_BUFFERED_BYTES,
  opened,
  passLines,
  recorded,
  timeOf,
} from '../engine/events-route.ts'
import type { EventHub } from '../event-hub.ts'
import { breakOff } from '../http/call.ts'
import type { EventFormat } from '../http/event-format.ts'
import type { ManagerState } from '../node-state.ts'
import {
  type ClusterEngines,
  hostnameOrId,
  NODE_LABEL,
  nodeQuery,
  refusalOf,
  requireAnswer,
  setMissingNodesHeader,
} from './cluster-engines.ts'

const AGAIN_MS = 1_000
/** Only local events are requested from the nodes, because this manager itself reports the cluster's events. */
const LOCAL = { scope: ['local'] } as const

export interface ClusterEventsContext {
  readonly engines: ClusterEngines
  readonly hub: EventHub
  readonly clock: Clock
  /** whether this node is still a manager; only managers know the other nodes */
  readonly isManager: () => boolean
}

export async function streamClusterEvents(
  context: ClusterEventsContext,
  state: ManagerState,
  target: Target,
  { response, format }: { readonly response: ServerResponse; readonly format: EventFormat },
): Promise<void> {
  const { engines, hub, clock } = context
  const filters = parseFilters(target.query.get('filters') ?? '')
  const span = eventSpan(target.query)
  hub.refresh()
  const nowMs = clock.wallMs()
  const isPast = span.untilMs !== undefined && span.untilMs < nowMs
  const asksNodes = equalsOne(filters, 'scope', 'local')
  // The client first gets the past events of all nodes, sorted by time, and then new events. Without `since` and `until` it wants no past
  // events, but this node's engine is still asked, so that invalid filters are refused.
  const until = isPast ? (target.query.get('until') ?? '') : unixTime(nowMs)
  const isWanted = span.sinceMs !== undefined || span.untilMs !== undefined
  const since = isWanted ? (target.query.get('since') ?? '') : until
  const past = nodeQuery(state.view, target, LOCAL, { since, until })
  const asked = isWanted ? past.nodes : past.nodes.filter(({ id }) => id === state.nodeId)
  const answers = asksNodes ? await engines.ask(asked, past.path) : []
  requireAnswer(answers)
  const refused = refusalOf(answers)
  if (isWanted) setMissingNodesHeader(response, answers)
  response.writeHead(refused?.status ?? 200, { 'Content-Type': refused ? 'application/json' : format.contentType })
  if (refused) {
    response.end(refused.body)
    return
  }
  response.flushHeaders()
  const write = (line: string) => {
    if (response.writableLength > MAX_BUFFERED_BYTES) response.destroy()
    else if (!response.writableEnded) response.write(format.encode(`${line}\n`))
  }
  const own = recorded(hub, filters, span).map((event) => encodeEvent(event).trimEnd())
  const theirs = answers
    .filter(({ status }) => status === 200)
    .flatMap(({ node, body }) => linesOf(body).map((line) => withNode(line, node)))
  for (const line of inOrder([...own, ...(isWanted ? theirs : [])])) write(line)
  if (!isPast && !response.destroyed) {
    const ended = new AbortController()
    response.on('close', () => ended.abort())
    const stop = hub.subscribe((event) => {
      if (matchesEvent(filters, event)) write(encodeEvent(event).trimEnd())
    })
    const nodes = new NodeStreams(context, { target, since: isWanted ? until : '', write, end: () => ended.abort() })
    const follow = () => nodes.follow(nodeQuery(state.view, target).nodes)
    const stopFollowing = asksNodes ? state.subscribe((events) => events.some(isNode) && follow()) : () => {}
    if (asksNodes) follow()
    try {
      if (span.untilMs === undefined) await untilAborted(ended.signal)
      else await sleep(clock, Math.max(0, span.untilMs - clock.wallMs()), ended.signal)
    } finally {
      stop()
      stopFollowing()
      nodes.close()
    }
    if (ended.signal.aborted) return breakOff(response)
  }
  response.end()
}

interface Following {
  readonly target: Target
  /** the time from which to request events from the nodes that are ready when the stream begins; '' means only new events */
  readonly since: string
  readonly write: (line: string) => void
  readonly end: () => void
}

class NodeStreams {
  readonly #context: ClusterEventsContext
  readonly #following: Following
  readonly #streams = new Map<string, AbortController>()
  /** For each node id, the time just after its last event. A new connection to the node continues there. */
  readonly #since = new Map<string, string>()
  #begun = false

  constructor(context: ClusterEventsContext, following: Following) {
    this.#context = context
    this.#following = following
  }

  follow(ready: readonly Node[]): void {
    const wanted = new Map(ready.map((node) => [node.id, node]))
    for (const [id, stream] of this.#streams) {
      if (wanted.has(id)) continue
      stream.abort()
      this.#streams.delete(id)
    }
    for (const [id, node] of wanted) {
      if (this.#streams.has(id)) continue
      if (!this.#since.has(id))
        this.#since.set(id, this.#begun ? unixTime(this.#context.clock.wallMs()) : this.#following.since)
      const stream = new AbortController()
      this.#streams.set(id, stream)
      void this.#keep(node, stream.signal)
    }
    this.#begun = true
  }

  close(): void {
    for (const stream of this.#streams.values()) stream.abort()
    this.#streams.clear()
  }

  async #keep(node: Node, signal: AbortSignal): Promise<void> {
    const { clock, isManager } = this.#context
    while (!signal.aborted) {
      await this.#listen(node, signal).catch(() => {}) // after any error, the loop connects again
      if (!isManager()) this.#following.end()
      await sleep(clock, AGAIN_MS, signal)
    }
  }

  async #listen(node: Node, signal: AbortSignal): Promise<void> {
    const { engines, clock } = this.#context
    const { target, write } = this.#following
    const since = this.#since.get(node.id) ?? ''
    const { path } = nodeQuery(NOBODY, target, LOCAL, { since, until: '' })
    const engine = engines.of(node)
    const url = await engine.versionedUrl(path)
    if (signal.aborted) return
    const outgoing = engine.request({ method: 'GET', path: url })
    const stop = () => outgoing.destroy()
    signal.addEventListener('abort', stop, { once: true })
    try {
      const incoming = await opened(engine, outgoing)
      if (incoming.statusCode !== 200) return
      if (since === '') this.#since.set(node.id, unixTime(clock.wallMs()))
      await new Promise<void>((resolve) => {
        const pass = (lines: string) => {
          for (const line of linesOf(lines)) {
            if (signal.aborted) return
            this.#since.set(node.id, after(line))
            write(withNode(line, node))
          }
        }
        passLines(incoming, (lines) => Promise.resolve(lines), pass, resolve)
      })
    } finally {
      signal.removeEventListener('abort', stop)
      outgoing.destroy()
    }
  }
}

const NOBODY = { list: () => [] }

function isNode({ objectKind }: StoreEvent): boolean {
  return objectKind === 'node'
}

/** Adds the node to an event's attributes. The line is changed as text, because JSON.parse would round its large numbers. */
function withNode(line: string, node: Node): string {
  const attribute = `${JSON.stringify(NODE_LABEL)}:${JSON.stringify(hostnameOrId(node))}`
  return line
    .replace('"Attributes":{}', () => `"Attributes":{${attribute}}`)
    .replace(/"Attributes":\{(?=")(?!"io\.swarmctl\.node":)/, () => `"Attributes":{${attribute},`)
}

const NANOS = 1_000_000_000n

function unixTime(wallMs: number): string {
  return `${Math.floor(wallMs / 1000)}.${String(Math.floor(wallMs) % 1000).padStart(3, '0')}000000`
}

/** The time just after the event in this line. */
function after(line: string): string {
  const time = timeOf(line) + 1n
  return `${time / NANOS}.${String(time % NANOS).padStart(9, '0')}`
}
