// Finds connections that must be deleted from conntrack because their end point no longer answers. conntrack would send a UDP flow to the
// same end point for as long as packets come. So the flow is deleted when the end point is withdrawn, and its next packet goes to another
// end point. A TCP connection is deleted later: when the end point's record was removed or its task replaced. The client's next packet is
// then answered with a reset, so that the client notices at once. Only an unanswered SYN is deleted as soon as this node doubts the end
// point: for two minutes, conntrack would send its repetitions there, and also a new connection from the same client port.
//
// A UDP server that sends first, or just after such a deletion, makes a flow of its own from the published port. The client's packets count
// as replies in that flow and keep it alive, so it is deleted when the server's container has left.

import { shortAddress } from '../../lib/ip/cidr.ts'
import type { Ending } from './ending.ts'
import type { Connection } from './open-connections.ts'

export type FlowFlush =
  /** Deletes UDP flows to this end point. */
  | { readonly kind: 'back-end'; readonly address: string }
  /** Deletes UDP flows from this address to the outside, because its container has left the gateway network. */
  | { readonly kind: 'left'; readonly address: string }
  /** Deletes TCP connections that this end point has not answered yet. Open ones stay, since the doubt may be wrong. */
  | { readonly kind: 'doubted'; readonly address: string }
  /** Deletes TCP connections to this end point, because its record was removed, or it was lost with its node. */
  | { readonly kind: 'gone'; readonly address: string }
  /** Ends TCP connections with this end point at their other ends. */
  | {
      readonly kind: 'replaced'
      readonly address: string
      readonly networkId: string
      readonly nodeNumber: number
      readonly ending: Exclude<Ending, 'none'>
    }
  /** Closes the sockets of these connections, because another node has ended them while it could not reach this one. */
  | { readonly kind: 'ended'; readonly connections: readonly Connection[] }
  /**
   * Used after all tables were loaded. Deletes UDP flows to all end points except `addresses`, and TCP connections to all end points except
   * `known`. Of UDP flows to the outside, only those from `known` stay. The remaining connections to `virtualIps` are noted again (see
   * balanced-replies.ts).
   */
  | {
      readonly kind: 'others'
      readonly addresses: readonly string[]
      readonly known: readonly string[]
      readonly virtualIps: readonly string[]
    }
  /** Deletes UDP flows to this port in both namespaces, because the port is newly published or not published any more. */
  | { readonly kind: 'port'; readonly port: number }

export type FlowNamespace = 'host' | 'dataPlane'

/** A call of `conntrack`. */
export interface FlowCall {
  readonly namespace: FlowNamespace
  readonly args: readonly string[]
}

/** The joined output of the calls of `flowListings` in each namespace. */
export type FlowListings = Readonly<Record<FlowNamespace, string>>

const FAMILIES = ['ipv4', 'ipv6'] as const
/**
 * Limit on the number of `conntrack` calls that delete flows by port, since each call reads the whole connection table. If more calls would
 * be needed, the flows are deleted by their addresses, provided that this takes fewer calls.
 */
const PORT_CALLS_MAX = 16

/** The calls that list the connections. */
export function flowListings(flushes: readonly FlowFlush[]): readonly FlowCall[] {
  const kinds = new Set(flushes.map(({ kind }) => kind))
  const protocols = [
    ...((['back-end', 'left', 'others', 'port'] as const).some((kind) => kinds.has(kind)) ? ['udp'] : []),
    ...((['doubted', 'gone', 'replaced', 'ended', 'others'] as const).some((kind) => kinds.has(kind)) ? ['tcp'] : []),
  ]
  // Each call reads the whole connection table, so list only the IP families of the given addresses.
  const addresses = flushes.flatMap((flush) => {
    if (flush.kind === 'ended') return flush.connections.map(([address]) => address)
    return 'address' in flush ? [flush.address] : []
  })
  const families = FAMILIES.filter(
    (family) => kinds.has('others') || kinds.has('port') || addresses.some((address) => familyOf(address) === family),
  )
  const listings = (namespace: FlowNamespace, protocol: string) =>
    families.map((family): FlowCall => ({ namespace, args: ['-L', '-f', family, '-p', protocol] }))
  return [
    ...protocols.flatMap((protocol) => listings('dataPlane', protocol)),
    ...(kinds.has('port') ? listings('host', 'udp') : []),
    ...(kinds.has('replaced') ? listings('host', 'tcp') : []),
  ]
}

/**
 * The calls that delete the stale connections. A call ends with status 1 if it finds no connection.
 * @param entries addresses at which published ports enter the data plane
 */
export function flowDeletions(
  flushes: readonly FlowFlush[],
  listings: FlowListings,
  entries: readonly string[],
): readonly FlowCall[] {
  const ports = new Set(flushes.flatMap((flush) => (flush.kind === 'port' ? [flush.port] : [])))
  const dataPlane = flowsIn(listings.dataPlane)
  const toPorts = (flows: readonly Flow[]) =>
    flows.filter(({ protocol, port }) => protocol === 'udp' && ports.has(port))
  const entering = toPorts(dataPlane).filter(({ to }) => entries.includes(to))
  return [
    ...portDeletions('host', toPorts(flowsIn(listings.host))),
    ...portDeletions('dataPlane', entering),
    ...endPointDeletions(flushes, dataPlane),
    ...senderDeletions(flushes, dataPlane, entries),
  ]
}

function portDeletions(namespace: FlowNamespace, flows: readonly Flow[]): readonly FlowCall[] {
  const byPort = distinctCalls(namespace, flows, ({ to, port }) => [
    // also match the destination, since containers may have flows to the same port on other machines
    ...(namespace === 'dataPlane' ? ['--orig-dst', to] : []),
    '--orig-port-dst',
    String(port),
  ])
  if (byPort.length <= PORT_CALLS_MAX) return byPort
  // This also deletes flows between the same addresses to other ports. Their next packet creates them again.
  const byAddresses = distinctCalls(namespace, flows, ({ to, from }) => ['--orig-dst', to, '--reply-src', from])
  return byAddresses.length < byPort.length ? byAddresses : byPort
}

function endPointDeletions(flushes: readonly FlowFlush[], flows: readonly Flow[]): readonly FlowCall[] {
  const addressesOf = (wanted: 'back-end' | 'doubted' | 'gone') =>
    new Set(flushes.flatMap((flush) => (flush.kind === wanted ? [flush.address] : [])))
  const others = flushes.find((flush) => flush.kind === 'others')
  const stale = {
    udp: staleness(addressesOf('back-end'), others?.addresses),
    tcp: staleness(addressesOf('gone'), others?.known),
  }
  const doubted = addressesOf('doubted')
  const doomed = flows.filter(({ protocol, state, to, from }) => {
    // Skip connections that are already closing: a reset could discard data that the client has not read yet.
    if (protocol === 'tcp' && !LASTING_STATES.has(state)) return false
    // Skip connections whose destination was not translated: they were not balanced, so no other end point can take them.
    return to !== from && (stale[protocol](from) || (state === 'SYN_SENT' && doubted.has(from)))
  })
  return distinctCalls('dataPlane', doomed, ({ state, to, from }) => [
    ...(state === '' ? [] : ['--state', state]),
    ...['--orig-dst', to, '--reply-src', from],
  ])
}

function senderDeletions(
  flushes: readonly FlowFlush[],
  flows: readonly Flow[],
  entries: readonly string[],
): readonly FlowCall[] {
  const left = new Set(flushes.flatMap((flush) => (flush.kind === 'left' ? [flush.address] : [])))
  const hasLeft = staleness(left, flushes.find((flush) => flush.kind === 'others')?.known)
  const doomed = flows.filter(
    ({ protocol, sender, replyTo }) => protocol === 'udp' && entries.includes(replyTo) && hasLeft(sender),
  )
  return distinctCalls('dataPlane', doomed, ({ sender, replyTo }) => ['--orig-src', sender, '--reply-dst', replyTo])
}

function distinctCalls(
  namespace: FlowNamespace,
  flows: readonly Flow[],
  filterOf: (flow: Flow) => readonly string[],
): readonly FlowCall[] {
  const all = flows.map((flow) => ['-D', '-f', familyOf(flow.to), '-p', flow.protocol, ...filterOf(flow)])
  return [...new Map(all.map((args) => [args.join(' '), { namespace, args }])).values()]
}

const LASTING_STATES: ReadonlySet<string> = new Set(['SYN_SENT', 'ESTABLISHED'])

interface Flow {
  readonly protocol: 'tcp' | 'udp'
  /** The state of a TCP connection, such as ESTABLISHED; empty for UDP. */
  readonly state: string
  /** The original source. */
  readonly sender: string
  /** The original destination and its port. */
  readonly to: string
  readonly port: number
  /** The source of the replies. */
  readonly from: string
  /** The destination of the replies. */
  readonly replyTo: string
}

/** A line of `conntrack -L`, with a group for each field of Flow. */
const FLOW = /^(\w+) +\d+ +\d+ (?:([A-Z_0-9]+) )?src=(\S+) dst=(\S+) sport=\d+ dport=(\d+) .*?src=(\S+) dst=(\S+) /

function flowsIn(listing: string): readonly Flow[] {
  return listing.split('\n').flatMap((line): readonly Flow[] => {
    const [, protocol, state = '', sender = '', to = '', port, from = '', replyTo = ''] = FLOW.exec(line) ?? []
    if (protocol !== 'tcp' && protocol !== 'udp') return []
    return [
      {
        protocol,
        state,
        sender: shortAddress(sender),
        to: shortAddress(to),
        port: Number(port),
        from: shortAddress(from),
        replyTo: shortAddress(replyTo),
      },
    ]
  })
}

function familyOf(address: string): (typeof FAMILIES)[number] {
  return address.includes(':') ? 'ipv6' : 'ipv4'
}

function staleness(gone: ReadonlySet<string>, kept: readonly string[] | undefined): (address: string) => boolean {
  const stay = kept && new Set(kept)
  return (address) => gone.has(address) || stay?.has(address) === false
}
