// Lists this machine's IP addresses without waiting for the kernel's network lock. `os.networkInterfaces` takes that lock, and blocks the
// event loop for seconds while many containers start or end. A manager that is blocked so long loses its leadership.

import { existsSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { readFileWithin } from '../files/read-file.ts'
import { formatAddress } from '../ip/cidr.ts'

const IPV4_ROUTES = '/proc/net/fib_trie'
const IPV6_ADDRESSES = '/proc/net/if_inet6'
/** Enough for about 5,000 routes. A router may have a million, and reading those takes longer than waiting for the lock. */
const MAX_BYTES = 2 ** 20
/** An address, and among the routes to it the one that makes it this machine's own. */
const LOCAL_ROUTE = /\|-- (\S+)\n(?: +\/.*\n)*? +\/32 \S+ LOCAL/g

/** Sorted, with loopback and link-local addresses. */
export function ownAddresses(): readonly string[] {
  return [...new Set(addressesInProc() ?? addressesOfInterfaces())].sort()
}

/** undefined if a file is too large or cannot be read. */
function addressesInProc(): readonly string[] | undefined {
  try {
    const ipv4 = readFileWithin(IPV4_ROUTES, MAX_BYTES).toString().matchAll(LOCAL_ROUTE)
    const ipv6 = existsSync(IPV6_ADDRESSES) ? readFileWithin(IPV6_ADDRESSES, MAX_BYTES).toString().match(/^\w+/gm) : []
    return [
      ...Array.from(ipv4, ([, address = '']) => address),
      ...(ipv6 ?? []).map((digits) => formatAddress({ family: 6, value: BigInt(`0x${digits}`) })),
    ]
  } catch {
    return undefined
  }
}

function addressesOfInterfaces(): readonly string[] {
  return Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address))
}
