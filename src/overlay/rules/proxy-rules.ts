// Creates the nftables set elements that let this node's HTTP proxy, and no other container, connect to back ends.

import { backendAddress } from '../../api/networks/backend-address.ts'
import { mayServe, type OverlayEndpoint } from '../../api/networks/data-plane.ts'
import { EMPTY_FRAGMENT, elementFragment, type Fragment, type SetElement } from './fragment.ts'

export function proxyFragment(
  backendSubnet: string,
  endpoint: OverlayEndpoint | undefined,
  selfNumber: number | undefined,
): Fragment {
  const address = endpoint?.addresses.find((one) => !one.includes(':'))
  if (!endpoint?.httpRole || (endpoint.lost && !mayServe(endpoint)) || !address) return EMPTY_FRAGMENT
  if (endpoint.httpRole === 'backend') return backendFragment(endpoint, address, backendAddress(backendSubnet, address))
  if (endpoint.nodeNumber !== selfNumber) return EMPTY_FRAGMENT
  return elementFragment([{ table: 'dataPlane', set: 'proxies', key: address, value: '' }])
}

function backendFragment({ taskId, routePorts = {} }: OverlayEndpoint, address: string, virtual: string): Fragment {
  const chains = new Map<string, string>()
  const elements: SetElement[] = [{ table: 'dataPlane', set: 'backends', key: virtual, value: address }]
  for (const [asked, own] of Object.entries(routePorts)) {
    const chain = `r_${taskId}_${own}`
    chains.set(chain, `meta l4proto tcp dnat ip to ${address} : ${own}`)
    elements.push({ table: 'dataPlane', set: 'route_ports', key: `${virtual} . ${asked}`, value: `goto ${chain}` })
  }
  return { ...EMPTY_FRAGMENT, chains, elements }
}
