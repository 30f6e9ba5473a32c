// Notices a full conntrack table. The kernel then drops new connections, which looks like the work of a firewall.

import { CONNTRACK_FULL, type DataPlaneProblem } from '../../api/networks/data-plane.ts'
import type { DataPlaneConfig } from '../records/data-plane-config.ts'
import type { Commands } from './commands.ts'

const LIMIT = 'net.netfilter.nf_conntrack_max'
/** Entries expire in batches, so an overflowing table is often a little below its limit. The gap keeps the problem from flapping. */
const FULL_PERCENT = { begins: 95, ends: 90 } as const

export interface TableUsage {
  readonly entries: number
  /** 0 if there is none, or if it cannot be read */
  readonly limit: number
}

/** Each namespace counts by itself, and only the data plane's has the connections to virtual addresses. */
export function readTableUsage(commands: Commands): Promise<readonly TableUsage[]> {
  return Promise.all(
    (['host', 'dataPlane'] as const).map(async (where) => {
      const { stdout } = await commands[where]('sysctl', ['-n', 'net.netfilter.nf_conntrack_count', LIMIT])
      const [entries = 0, limit = 0] = stdout.split('\n').map(Number)
      return { entries, limit }
    }),
  )
}

/**
 * A full table makes room by deleting flows that were never answered, as those of tracked tunnels are (../rules/tunnel-tracking.ts). It spares
 * assured ones, so overlays keep working. Each call reads the whole table, so it is meant for one that is nearly full.
 */
export async function assureTunnels(commands: Commands, config: DataPlaneConfig): Promise<void> {
  for (const [family, port] of [
    ['ipv4', config.dataPathPort],
    ['ipv6', config.dataPathPort],
    ['ipv4', config.encryptedPort],
  ]) {
    await commands.host('conntrack', `-U -f ${family} -p udp --dport ${port} -u ASSURED`.split(' '))
  }
}

/** The message has no count of entries, because each new text is a write to the cluster's store. */
export function tableProblems(usage: readonly TableUsage[], wasFull: boolean): readonly DataPlaneProblem[] {
  const percent = wasFull ? FULL_PERCENT.ends : FULL_PERCENT.begins
  const full = usage.find(({ entries, limit }) => limit > 0 && 100 * entries >= percent * limit)
  if (!full) return []
  const message = `the conntrack table is at or near its limit of ${full.limit} entries, at which the kernel drops new connections: run "sysctl -w ${LIMIT}=${2 * full.limit}" on the node`
  return [{ code: CONNTRACK_FULL, message, subject: '' }]
}
