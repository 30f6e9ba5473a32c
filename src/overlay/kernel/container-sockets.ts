// Reads a container's connections, unanswered requests and undelivered data from its own sockets. Conntrack does not know them,
// since traffic within an overlay is bridged and not tracked.

import { shortAddress } from '../../lib/ip/cidr.ts'
import { plainAddress } from '../rules/open-connections.ts'
import type { Commands } from './commands.ts'

export interface InboundSockets {
  /** Open TCP connections from clients to the given addresses. */
  readonly connections: number
  /** Number of TCP segments that these connections have carried so far, in both directions. */
  readonly segments: number
  /** Connections whose client probably waits for an answer, or is about to send its first request. */
  readonly unanswered: number
  /** Connections with data that the container has not read yet, or whose first request is still to come or has no answer yet. */
  readonly unserved: number
  /** Connections with data that the client has not acknowledged yet, also if the program has closed its socket. */
  readonly undelivered: number
}

/** How far a connection has got with data that its client has not acknowledged yet. */
export interface Delivery {
  /** the addresses and ports of both ends */
  readonly connection: string
  readonly ackedBytes: number
  /** How long the client's closed window has kept all data back; 0 while data is under way. */
  readonly blockedMs: number
}

/** Local ports from this number on may belong to connections that the container opened itself (net.ipv4.ip_local_port_range). */
const CHOSEN_PORTS_FROM = 32_768
/** A connection that has carried no data for this long is idle, like those that browsers open in advance. */
const NEW_MS = 10_000
const OPEN_STATES: ReadonlySet<string> = new Set(['ESTAB', 'CLOSE-WAIT', 'SYN-RECV', 'FIN-WAIT-1'])
/** The states in which the container has closed its side, and the client has not acknowledged that. The FIN counts as one byte to send. */
const CLOSING_STATES: ReadonlySet<string> = new Set(['FIN-WAIT-1', 'CLOSING', 'LAST-ACK'])
const SOCKET = /^(\S+)\s+(\d+)\s+(\d+)\s+(\S+):(\d+|\*)\s+(\S+)/

/**
 * Returns the output of `ss` that `inboundOf` reads; `undefined`: the command failed.
 * @param sandbox path of the container's network namespace
 */
export async function socketListing(commands: Commands, sandbox: string): Promise<string | undefined> {
  const args = [`--net=${sandbox}`, 'ss', '-H', '-O', '-n', '-t', '-a', '-i']
  const result = await commands.host('nsenter', args).catch(() => undefined)
  return result?.status === 0 ? result.stdout : undefined
}

/** @param listing output of `ss -HOntai` */
export function inboundOf(listing: string, addresses: readonly string[]): InboundSockets {
  const sockets = listing.split('\n').flatMap((line) => {
    const [, state = '', queued = '', sending = '', host = '', port = ''] = SOCKET.exec(line) ?? []
    const undeliveredBytes = bytesToDeliver(state, sending)
    return state === ''
      ? []
      : [{ line, state, queued: Number(queued), undeliveredBytes, address: plainAddress(host), port: Number(port) }]
  })
  const listened = new Set(sockets.flatMap(({ state, port }) => (state === 'LISTEN' ? [port] : [])))
  const wanted = new Set(addresses.map(shortAddress))
  const inbound = sockets.filter(
    ({ state, undeliveredBytes, address, port }) =>
      (OPEN_STATES.has(state) || (CLOSING_STATES.has(state) && undeliveredBytes > 0)) &&
      wanted.has(address) &&
      (listened.has(port) || port < CHOSEN_PORTS_FROM),
  )
  const open = inbound.filter(({ state }) => state === 'ESTAB')
  return {
    connections: inbound.length,
    segments: inbound.reduce((sum, { line }) => sum + segmentsOf(line), 0),
    unanswered: open.filter(({ line, queued }) => queued > 0 || awaitsAnswer(line) || isNew(line)).length,
    unserved: open.filter(({ line, queued }) => queued > 0 || isFirstRequest(line) || isNew(line)).length,
    undelivered: inbound.filter(({ undeliveredBytes }) => undeliveredBytes > 0).length,
  }
}

/**
 * undefined if the socket has nothing to deliver.
 * @param line one line of `ss -HOntai`
 */
export function deliveryOf(line: string): Delivery | undefined {
  const [, state = '', , sending = '', host, port, peer] = SOCKET.exec(line) ?? []
  // The send queue of a listener shows its backlog.
  if (state === 'LISTEN' || bytesToDeliver(state, sending) <= 0) return undefined
  return {
    connection: `${host}:${port} ${peer}`,
    ackedBytes: Number(/\bbytes_acked:(\d+)/.exec(line)?.[1] ?? 0),
    blockedMs: /\bunacked:/.test(line) ? 0 : sinceMs(line, 'lastsnd'),
  }
}

function bytesToDeliver(state: string, sendQueue: string): number {
  return Number(sendQueue) - Number(CLOSING_STATES.has(state))
}

/**
 * Whether the client sent the latest data on the connection. A first request needs a check of its own: the kernel sets `lastrcv` and
 * `lastsnd` when the connection opens, and the request usually arrives within the same clock tick, so both values are equal.
 */
function awaitsAnswer(line: string): boolean {
  return isFirstRequest(line) || sinceMs(line, 'lastrcv') < sinceMs(line, 'lastsnd')
}

/** Whether the connection has just been opened and has carried no data yet. */
function isNew(line: string): boolean {
  return !/\bdata_segs_(?:in|out):/.test(line) && sinceMs(line, 'lastrcv') < NEW_MS
}

/** Whether the client has sent data and the container has sent none. `ss` omits values of 0. */
function isFirstRequest(line: string): boolean {
  return /\bdata_segs_in:/.test(line) && !/\bdata_segs_out:/.test(line)
}

/** Milliseconds since the last data in one direction. `ss` omits values of 0. */
function sinceMs(line: string, what: 'lastrcv' | 'lastsnd'): number {
  return Number(new RegExp(`\\b${what}:(\\d+)`).exec(line)?.[1] ?? 0)
}

function segmentsOf(line: string): number {
  return [...line.matchAll(/\bsegs_(?:in|out):(\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0)
}
