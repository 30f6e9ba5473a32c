// A Hetzner server without public IPv4 still gets an address such as 100.65.9.93/32, for the provider's own services. No other host reaches
// it. Tailscale and some clouds give working addresses from the same range, so the routes decide. Pure.

import { type Cidr, containsAddress, overlaps, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'

/** The destinations of one device in the main routing table, as `ip route` prints them: `default`, a subnet or an address. */
export interface DeviceRoutes {
  readonly four: readonly string[]
  readonly six: readonly string[]
}

/** RFC 6598 */
const SHARED_RANGE: Cidr = parseCidr('100.64.0.0/10')!

/**
 * Whether the address is in the shared range, and its device leads outside by IPv6 but to no other address of that range.
 * @param routesOfDevice is called only for an address in that range
 */
export function isDeadEnd(address: string, routesOfDevice: () => DeviceRoutes): boolean {
  const own = parseAddress(address)
  if (!own || !containsAddress(SHARED_RANGE, own)) return false
  const { four, six } = routesOfDevice()
  return six.includes('default') && !four.some((target) => target !== address && leadsIntoRange(target))
}

/** @param routes lines of `ip -o route` */
export function routeTargets(routes: readonly string[], device: string): readonly string[] {
  return routes.filter((route) => `${route} `.includes(` dev ${device} `)).map((route) => route.split(' ')[0] ?? '')
}

function leadsIntoRange(target: string): boolean {
  const subnet = parseCidr(target.includes('/') ? target : `${target}/32`)
  return target === 'default' || (subnet !== undefined && overlaps(subnet, SHARED_RANGE))
}
