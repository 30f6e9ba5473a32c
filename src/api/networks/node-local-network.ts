// Networks of scope `swarm` with a driver such as macvlan. The cluster stores only their settings: each node that needs one creates it on
// its own engine, which also chooses the addresses.

import type { NetworkSpec } from '../spec.ts'

/** The engine's own drivers that can have this scope. */
export const NODE_LOCAL_DRIVERS: ReadonlySet<string> = new Set(['bridge', 'ipvlan', 'macvlan'])

export function isNodeLocal(network: { readonly spec: NetworkSpec } | undefined): boolean {
  return (network?.spec.DriverConfiguration?.Name || 'overlay') !== 'overlay'
}
