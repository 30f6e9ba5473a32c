// Creates the nftables set elements for published ports. The host's namespace redirects these ports to the data plane, on all addresses of
// the node or only on some.

import { gatewayIpv6, type WithPrefix } from '../records/data-plane-config.ts'
import type { LocalAttachment } from '../records/desired-state.ts'
import { EMPTY_FRAGMENT, type Fragment, type SetElement } from './fragment.ts'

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

export function isPublishedElement({ table, set }: SetElement): boolean {
  return table === 'host' && (set === PUBLISHED_SET || set === PUBLISHED_AT_SETS[4] || set === PUBLISHED_AT_SETS[6])
}

/** The port number of an element for a published UDP port; `undefined` for all other elements. */
export function publishedUdpPort(element: SetElement): number | undefined {
  const [, port] = isPublishedElement(element) ? (/(?:^| \. )udp \. (\d+)$/.exec(element.key) ?? []) : []
  return port === undefined ? undefined : Number(port)
}

/**
 * Creates the nftables rules for host-mode ports of containers on the gateway network. They are like the rules for ports that services
 * publish on every node, but exist only on the container's own node.
 */
export function hostPortsFragment(
  ranges: WithPrefix,
  { addresses, ports = [] }: LocalAttachment,
  served: ServedPorts,
): Fragment {
  const chains = new Map<string, string>()
  const elements: SetElement[] = []
  const address = addresses.find((one) => !one.includes(':'))
  for (const port of address === undefined ? [] : ports) {
    const { protocol, published, target } = port
    const key = `${protocol} . ${published}`
    for (const [family, to] of [
      [4, `ip to ${address}`],
      [6, `ip6 to [${gatewayIpv6(ranges, address ?? '')}]`],
    ] as const) {
      const chain = `h${family}_${protocol}_${published}`
      chains.set(chain, `meta l4proto ${protocol} dnat ${to} : ${target}`)
      elements.push({ table: 'dataPlane', set: `ports${family}`, key, value: `goto ${chain}` })
    }
    elements.push(...publishedElements(port, { ...served, taken: NONE_TAKEN }))
  }
  return { ...EMPTY_FRAGMENT, chains, elements }
}

/** No port counts as taken here: a running container keeps its port even if another program listens on it. */
const NONE_TAKEN: ReadonlySet<string> = new Set()
