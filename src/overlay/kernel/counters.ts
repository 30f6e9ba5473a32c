// Reads the named counters of nftables.

import type { Commands } from './commands.ts'
import type { CommandResult } from './launcher.ts'

interface NftAnswer {
  readonly nftables?: readonly { readonly counter?: { readonly name: string; readonly packets: number } }[]
}

export async function readHostCounters(commands: Commands, table: string): Promise<ReadonlyMap<string, number>> {
  return packetsByName(await commands.host('nft', ['-j', 'list', 'counters', 'table', 'inet', table]))
}

/** Number of packets by the counter's name. Empty if the table is missing; the next audit creates the table again. */
export function packetsByName({ status, stdout }: CommandResult): ReadonlyMap<string, number> {
  if (status !== 0) return new Map()
  const { nftables = [] } = JSON.parse(stdout) as NftAnswer
  return new Map(nftables.flatMap(({ counter }) => (counter ? [[counter.name, counter.packets] as const] : [])))
}
