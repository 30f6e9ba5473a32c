// Decides whether a task sees the address of an outside client that lies in the subnet of an overlay. A member of that overlay would send
// its replies there, so it gets the gateway's address instead. So does a container without an entry here, whose networks are not known.

import type { OverlayNetwork } from '../../api/networks/data-plane.ts'
import { MASQUERADE_CHAIN } from './data-plane-tables.ts'
import { EMPTY_FRAGMENT, type Fragment, type SetElement } from './fragment.ts'

/**
 * @param addresses the task's addresses on the gateway network
 * @param overlays the task's other networks
 */
export function clientsFragment(
  taskId: string,
  addresses: readonly string[],
  overlays: readonly OverlayNetwork[],
): Fragment {
  if (addresses.length === 0) return EMPTY_FRAGMENT
  const chain = `c_${taskId}`
  const hidden = overlays
    .flatMap(({ subnets }) => subnets)
    .map(({ subnet }) => `${subnet.includes(':') ? 'ip6' : 'ip'} saddr ${subnet} goto ${MASQUERADE_CHAIN}`)
    .toSorted()
  const elements = addresses.map(
    (key): SetElement => ({
      table: 'dataPlane',
      set: `clients${key.includes(':') ? 6 : 4}`,
      key,
      value: `goto ${chain}`,
    }),
  )
  return { ...EMPTY_FRAGMENT, chains: new Map([[chain, [...hidden, 'accept'].join('\n    ')]]), elements }
}
