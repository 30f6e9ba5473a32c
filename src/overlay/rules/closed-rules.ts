// Creates the nftables rules for containers that may reach only the tasks of their own copy of a stack (records/copy-closure.ts). They
// must still answer anybody who connects to them, which takes conntrack. So all their packets on an overlay, in both directions, leave the
// bridge and are routed. The rules see a packet after a virtual address has been translated, so they need only the addresses of tasks.

import { createHash } from 'node:crypto'
import type { OverlayEndpoint } from '../../api/networks/data-plane.ts'
import type { Closure } from '../records/copy-closure.ts'
import { bridgePort } from '../records/data-plane-config.ts'
import type { LocalAttachment } from '../records/desired-state.ts'
import { CLOSED_PORTS } from './balanced-replies.ts'
import { CLOSED_CHAIN } from './data-plane-tables.ts'
import { EMPTY_FRAGMENT, type Fragment, type SetElement } from './fragment.ts'

export interface ClosedLink extends Closure {
  readonly local: LocalAttachment
  /** the link's addresses on the gateway network; undefined for a link on an overlay */
  readonly routed: readonly string[] | undefined
}

const familyOf = (address: string): 4 | 6 => (address.includes(':') ? 6 : 4)

/** @param membersOf returns the end points of a copy's tasks on a network */
export function closedFragment(
  links: readonly ClosedLink[],
  membersOf: (copy: string, networkId: string) => readonly OverlayEndpoint[],
): Fragment {
  const chains = new Map<string, string>()
  const chainOf = (copy: string, networkId: string): string => {
    // A stack's name may have characters that a chain's must not.
    const name = `k_${createHash('sha256').update(`${networkId} ${copy}`).digest('hex').slice(0, 24)}`
    if (!chains.has(name)) chains.set(name, memberRules(membersOf(copy, networkId)))
    return name
  }
  const elements = links.flatMap(({ local, copy, routed }): readonly SetElement[] => {
    const value = `jump ${routed || copy === undefined ? CLOSED_CHAIN : chainOf(copy, local.networkId)}`
    const closed = (routed ?? local.addresses).map(
      (key): SetElement => ({ table: 'dataPlane', set: `closed${familyOf(key)}`, key, value }),
    )
    if (routed) return closed
    return [
      ...closed,
      ...closed.map((element): SetElement => ({ ...element, table: 'balanced', value: '' })),
      { table: 'balanced', set: CLOSED_PORTS, key: `"${bridgePort(local.endpointId)}"`, value: '' },
    ]
  })
  return { ...EMPTY_FRAGMENT, chains, elements }
}

function memberRules(members: readonly OverlayEndpoint[]): string {
  const addresses = [...new Set(members.flatMap((member) => member.addresses))].sort()
  const among = ([4, 6] as const).flatMap((family) => {
    const list = addresses.filter((address) => familyOf(address) === family).join(', ')
    const ip = family === 4 ? 'ip' : 'ip6'
    return list === '' ? [] : [`${ip} saddr { ${list} } ${ip} daddr { ${list} } return`]
  })
  return [...among, `goto ${CLOSED_CHAIN}`].join('\n    ')
}
