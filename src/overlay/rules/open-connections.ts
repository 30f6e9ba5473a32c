// Finds the open TCP connections with a task that was lost with its node, and the socket at this end of each. Deleting a connection from
// conntrack ends it only when the client sends again, which one that waits for an answer never does. Pure.

import { isIP } from 'node:net'
import { shortAddress } from '../../lib/ip/cidr.ts'

/** A TCP connection as one of its ends sees it. Addresses are in the notation of `shortAddress`. */
export type Connection = readonly [address: string, port: number, peerAddress: string, peerPort: number]

/** A connection in conntrack. */
export interface Translated {
  /** as the client sees it */
  readonly client: Connection
  /** as the server sees it */
  readonly server: Connection
}

export function isConnection(value: unknown): value is Connection {
  if (!Array.isArray(value) || value.length !== 4) return false
  const isAddress = (one: unknown): boolean => typeof one === 'string' && isIP(one) !== 0
  const isPort = (one: unknown): boolean => typeof one === 'number' && Number.isInteger(one) && one > 0 && one <= 0xffff
  return isAddress(value[0]) && isPort(value[1]) && isAddress(value[2]) && isPort(value[3])
}

export function reversed([address, port, peerAddress, peerPort]: Connection): Connection {
  return [peerAddress, peerPort, address, port]
}

const TUPLE = /src=(\S+) dst=(\S+) sport=(\d+) dport=(\d+)/g

/** The established TCP connections of one namespace whose addresses are translated. */
export class Translations {
  /** by the connection as its server sees it */
  readonly #all = new Map<string, Translated>()

  /** @param listing output of `conntrack -L` */
  constructor(listing: string) {
    for (const line of listing.split('\n')) {
      if (!/^tcp .* ESTABLISHED /.test(line)) continue
      const [client, server] = [...line.matchAll(TUPLE)].map(
        ([, from = '', to = '', sport, dport]): Connection => [
          shortAddress(from),
          Number(sport),
          shortAddress(to),
          Number(dport),
        ],
      )
      if (client && server && client.join() !== reversed(server).join())
        this.#all.set(server.join(), { client, server })
    }
  }

  /** The connections that were balanced to one of these addresses. */
  to(addresses: ReadonlySet<string>): readonly Translated[] {
    return [...this.#all.values()].filter(
      ({ client, server: [address] }) => addresses.has(address) && client[2] !== address,
    )
  }

  /** A client's view of its connection before the translation; undefined if this namespace has not translated it. */
  before(connection: Connection): Connection | undefined {
    return this.#all.get(reversed(connection).join())?.client
  }
}

/**
 * Follows a balanced connection back to its client. One to a published port has come through the host, either from `outside` the data
 * plane or from one of its containers.
 */
export function originOf(
  { client }: Translated,
  host: Translations,
  dataPlane: Translations,
): { readonly connection: Connection; readonly isOutside: boolean } {
  const published = host.before(client)
  if (!published) return { connection: client, isOutside: false }
  const own = dataPlane.before(published)
  return { connection: own ?? published, isOutside: own === undefined }
}

const bracketed = (address: string): string => (address.includes(':') ? `[${address}]` : address)

/** A term of a filter for `ss` that matches one socket. */
export function socketTerm([address, port, peerAddress, peerPort]: Connection): string {
  return `( src ${bracketed(address)}:${port} and dst ${bracketed(peerAddress)}:${peerPort} )`
}

/** A term of a filter for `ss` that matches all sockets with this peer. */
export function peerTerm(address: string): string {
  return `( dst ${bracketed(address)} )`
}

/** Like `peerTerm`, but only for sockets that have connected to the peer, which `ss` recognises by their ephemeral port. */
export function clientTerm(address: string): string {
  return `( dst ${bracketed(address)} and autobound )`
}

/** The kernel limits the size of a filter. */
const TERMS_PER_CALL = 100
/** A socket that has got its peer's FIN waits for nothing, and may have data that its program has not read yet. */
const WAITING_STATES = ['established', 'fin-wait-1', 'fin-wait-2'].flatMap((state) => ['state', state])

/** The `ss` commands that close and list the matching sockets. Without terms there are none, since an empty filter would close all sockets. */
export function closingCalls(terms: readonly string[]): readonly (readonly string[])[] {
  return Array.from({ length: Math.ceil(terms.length / TERMS_PER_CALL) }, (_, at) => [
    ...['ss', '--kill', '-H', '-n', '-t', ...WAITING_STATES],
    terms.slice(at * TERMS_PER_CALL, (at + 1) * TERMS_PER_CALL).join(' or '),
  ])
}

const SOCKET = /^\S+\s+\d+\s+\d+\s+(\S+):(\d+)\s+(\S+):(\d+)/gm

/** @param listing output of one of the `closingCalls` */
export function closedIn(listing: string): readonly Connection[] {
  return [...listing.matchAll(SOCKET)].map(([, address = '', port, peerAddress = '', peerPort]) => [
    plainAddress(address),
    Number(port),
    plainAddress(peerAddress),
    Number(peerPort),
  ])
}

/** Returns only the IP address of what `ss` prints: `[::ffff:10.0.1.5]` and `10.0.1.5%eth0` become `10.0.1.5`. */
export function plainAddress(host: string): string {
  return host
    .replace(/%.*$/, '')
    .replace(/^\[|\]$/g, '')
    .replace(/^::ffff:(?=\d+\.)/, '')
}
