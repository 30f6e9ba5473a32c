// Numbers the end points between which nftables chains balance connections. A chain picks a number from its own range, and a map gives the
// end point's address. All chains share 32 maps. With one map for each chain, changes would be slow, since nft lists all sets before each
// change. With a single map, loading would be slow, since the kernel then checks all chains for each element.

import type { PublishedPort } from '../../api/networks/data-plane.ts'
import type { IpFamily } from '../../lib/ip/cidr.ts'
import type { Members, NumberRange, SetElement } from './fragment.ts'

/** The largest number for an end point. Numbers are never reused until all tables are loaded again. */
const NUMBER_MAX = 0x7fffffff

const SHARDS = 32
const MEMBERS_SET = 'members'

export function memberMaps(): string {
  const shards = Array.from({ length: SHARDS }, (_, shard) => shard)
  return shards
    .flatMap((shard) => [
      `  map ${mapName(4, shard)} { typeof numgen inc mod 2 : ip daddr; }`,
      `  map ${mapName(6, shard)} { typeof numgen inc mod 2 : ip6 daddr; }`,
    ])
    .join('\n')
}

function mapName(family: IpFamily, shard: number): string {
  return `${MEMBERS_SET}${family}_${shard}`
}

/**
 * Gives out the numbers for end points, each only once. With a reused number, a packet could reach an end point of another chain while the
 * rules are being changed.
 */
export class MemberNumbers {
  #next = 0
  #turn = 0

  /** Whether enough numbers are left. If not, all tables must be loaded again, which resets the numbers. */
  get enough(): boolean {
    return this.#next < NUMBER_MAX / 2
  }

  take(count: number): NumberRange {
    const first = this.#next
    this.#next += count
    this.#turn = (this.#turn + 1) % SHARDS
    return { shard: this.#turn, first }
  }

  reset(): void {
    this.#next = 0
  }
}

export function memberElements({ family, addresses, numbers: { shard, first } }: Members): readonly SetElement[] {
  if (addresses.length === 1) return []
  const set = mapName(family, shard)
  return addresses.map((value, at) => ({ table: 'dataPlane', set, key: String(first + at), value }))
}

export function isMemberElement({ set }: SetElement): boolean {
  return set.startsWith(MEMBERS_SET)
}

/**
 * The rules that choose an end point for a connection.
 * @param port for a published port: its protocol, and the target port at the end point
 * @param affinitySeed seed of the hash that chooses by the client's address; `undefined`: end points take turns
 */
export function balancedRules(
  { family, addresses, numbers: { shard, first } }: Members,
  port: Pick<PublishedPort, 'protocol' | 'target'> | undefined,
  affinitySeed: string | undefined,
): string {
  const ip = family === 4 ? 'ip' : 'ip6'
  const count = addresses.length
  const translate = (to: string) =>
    port ? `meta l4proto ${port.protocol} dnat ${ip} to ${to} : ${port.target}` : `dnat ${ip} to ${to}`
  if (count === 1) return translate(`${addresses[0]}`)
  const chosen =
    affinitySeed === undefined ? `numgen inc mod ${count}` : `jhash ${ip} saddr mod ${count} seed ${affinitySeed}`
  // A packet that passes the rules during a change can meet the old rule with the new map, and find no end point. Untranslated, its
  // connection would be refused or hang. So it is dropped, and the client sends it again.
  return `${translate(`${chosen} offset ${first} map @${mapName(family, shard)}`)}\n    drop`
}
