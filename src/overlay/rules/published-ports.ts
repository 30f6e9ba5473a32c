// Creates the nftables set elements for published ports. The host's namespace redirects these ports to the data plane, on all addresses of
// the node or only on some.

import type { SetElement } from './fragment.ts'

/** The published ports that this node serves. */
export interface ServedPorts {
  /** Ports (`8080/tcp`) that a service publishes on all addresses, but that this node does not serve because another program uses them. */
  readonly taken: ReadonlySet<string>
  /**
   * For ports that are published on certain addresses only: the addresses of this node on which it serves the port. The
   * keys are ports such as `8080/tcp`.
   */
  readonly at: ReadonlyMap<string, readonly string[]>
}

export const ALL_PORTS_SERVED: ServedPorts = { taken: new Set(), at: new Map() }

/** Names of the sets in the host's table. Their elements look like `udp . 53` (all addresses) and `10.0.0.1 . udp . 53` (one address). */
const PUBLISHED_SET = 'ports'
const PUBLISHED_AT_SETS = { 4: 'ports_at4', 6: 'ports_at6' } as const

interface Port {
  readonly protocol: string
  readonly published: number
  readonly addresses?: readonly string[]
}

export function publishedElements(
  { protocol, published, addresses = [] }: Port,
  served: ServedPorts,
): readonly SetElement[] {
  const port = `${published}/${protocol}`
  const key = `${protocol} . ${published}`
  if (addresses.length === 0) {
    return served.taken.has(port) ? [] : [{ table: 'host', set: PUBLISHED_SET, key, value: '' }]
  }
  return (served.at.get(port) ?? []).map((address) => {
    const set = PUBLISHED_AT_SETS[address.includes(':') ? 6 : 4]
    return { table: 'host', set, key: `${address} . ${key}`, value: '' }
  })
}

/** The port number of an element for a published UDP port; `undefined` for all other elements. */
export function publishedUdpPort({ table, set, key }: SetElement): number | undefined {
  const isPublished = set === PUBLISHED_SET || set === PUBLISHED_AT_SETS[4] || set === PUBLISHED_AT_SETS[6]
  const [, port] = table === 'host' && isPublished ? (/(?:^| \. )udp \. (\d+)$/.exec(key) ?? []) : []
  return port === undefined ? undefined : Number(port)
}
