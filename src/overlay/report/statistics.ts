// The kernel's counters of a node's data plane, for metrics.

import { Commands } from '../kernel/commands.ts'
import { packetsByName, readHostCounters } from '../kernel/counters.ts'
import type { DataPlaneConfig } from '../records/data-plane-config.ts'
import { ISOLATED_COUNTER, MASQUERADED_COUNTER, SPOOFED_COUNTER } from '../rules/data-plane-tables.ts'
import { GUARDED_COUNTER, HOST_MASQUERADED_COUNTER } from '../rules/host-table.ts'

/** The counters of the data plane's nftables rules. All of them restart at 0 when the tables are loaded again. */
export interface KernelCounters {
  /** Connections whose container sees an address of the data plane as the source, instead of the client's address. */
  readonly masquerades: number
  /** Packets that were dropped because they went from one network to another. */
  readonly isolatedPackets: number
  /** Packets that were dropped because a container sent them from an address that is not its own. */
  readonly spoofedPackets: number
  /**
   * Packets that were dropped because containers sent them to protected ports or addresses: tunnels, managers' control ports, or the
   * engine's other networks.
   */
  readonly guardedPackets: number
}

/** Reads the counters from the kernel. This is slow with many services: `nft` reads all tables of a namespace before it answers. */
export async function kernelCounters(config: DataPlaneConfig): Promise<KernelCounters> {
  const commands = new Commands({ dataPlane: config.namespace, host: '' })
  const [atHost, dataPlane] = await Promise.all([
    readHostCounters(commands, config.hostTable),
    commands.dataPlane('nft', ['-j', 'list', 'counters']),
  ])
  const inside = packetsByName(dataPlane)
  return {
    masquerades: (atHost.get(HOST_MASQUERADED_COUNTER) ?? 0) + (inside.get(MASQUERADED_COUNTER) ?? 0),
    isolatedPackets: inside.get(ISOLATED_COUNTER) ?? 0,
    spoofedPackets: inside.get(SPOOFED_COUNTER) ?? 0,
    guardedPackets: atHost.get(GUARDED_COUNTER) ?? 0,
  }
}
