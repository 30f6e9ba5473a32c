// The addresses of one network, with their owners. The search for a free address continues after the last allocated one, so that a
// released address is reused as late as possible. The pool only mirrors the store, which has the last word on who holds an address.

import type { AllocatedSubnet, Network } from '../../api/objects.ts'
import { blockBits, blockOf } from '../../lib/ip/address-block.ts'
import {
  addressCount,
  type Cidr,
  formatAddress,
  type IpAddress,
  parseAddress,
  parseCidr,
  widthOf,
} from '../../lib/ip/cidr.ts'

/** At most this many addresses of one subnet are used. */
const MAX_ADDRESSES = 2n ** 20n

/**
 * The part of a subnet in which to search for a free address. In an ingress network, each node has its own block, and services share block
 * 0.
 */
export type Region = { readonly kind: 'any' } | { readonly kind: 'block'; readonly number: number }

export const ANYWHERE: Region = { kind: 'any' }
export const SERVICE_BLOCK: Region = { kind: 'block', number: 0 }

/**
 * Addresses that are never allocated: the network address, the broadcast address, the gateway and addresses that the
 * user has reserved.
 */
export function reservedAddresses(subnet: AllocatedSubnet): ReadonlySet<bigint> {
  const cidr = parseCidr(subnet.subnet)
  if (!cidr) return new Set()
  const named = [subnet.gateway, ...Object.values(subnet.auxiliary ?? {})].flatMap((text) => {
    const address = parseAddress(text)
    return address ? [address.value] : []
  })
  const last = cidr.base + addressCount(cidr) - 1n
  const own = widthOf(cidr.family) - cidr.prefix <= 1 ? [] : cidr.family === 4 ? [cidr.base, last] : [cidr.base]
  return new Set([...own, ...named])
}

/** A range of addresses that one search covers. */
class Segment {
  readonly #first: bigint
  readonly #size: number
  readonly #reserved: ReadonlySet<number>
  readonly #used = new Map<number, string>()
  readonly usable: number
  #cursor = 0
  #newest = ''

  constructor(first: bigint, size: bigint, reserved: Iterable<bigint>) {
    this.#first = first
    this.#size = Number(size < MAX_ADDRESSES ? size : MAX_ADDRESSES)
    this.#reserved = new Set([...reserved].map((value) => this.#at(value)).filter((at) => at >= 0))
    this.usable = this.#size - this.#reserved.size
  }

  get used(): number {
    return this.#used.size
  }

  /** The address's offset in the segment; -1 if the address is outside the segment. */
  #at(value: bigint): number {
    const at = value - this.#first
    return at >= 0n && at < BigInt(this.#size) ? Number(at) : -1
  }

  take(owner: string): bigint | undefined {
    if (this.#used.size >= this.usable) return undefined
    for (;;) {
      const at = this.#cursor
      this.#cursor = (at + 1) % this.#size
      if (this.#used.has(at) || this.#reserved.has(at)) continue
      this.#used.set(at, owner)
      return this.#first + BigInt(at)
    }
  }

  /**
   * Takes exactly this address, and returns false if it is reserved or in use. Returns true for every address outside the segment, because
   * the pool does not track those. The store still refuses to give such an address to a second owner.
   */
  takeThis(value: bigint, owner: string): boolean {
    const at = this.#at(value)
    if (at >= 0 && (this.#used.has(at) || this.#reserved.has(at))) return false
    if (at >= 0) this.#used.set(at, owner)
    return true
  }

  put(value: bigint, owner: string): void {
    const at = this.#at(value)
    // An address may have been allocated before it was reserved. Reserved addresses are not part of `usable`, so they are not counted as
    // used either.
    if (at >= 0 && !this.#reserved.has(at)) this.#used.set(at, owner)
  }

  /**
   * Makes the next search for a free address begin after this one, unless `follow` was already called with a later `createdAt`.
   * @param createdAt when the task or service that got the address was created
   */
  follow(value: bigint, createdAt: string): void {
    const at = this.#at(value)
    if (at < 0 || createdAt < this.#newest) return
    this.#newest = createdAt
    this.#cursor = (at + 1) % this.#size
  }

  free(value: bigint, owner: string): boolean {
    const at = this.#at(value)
    return this.#used.get(at) === owner && this.#used.delete(at)
  }
}

export interface AddressUse {
  /** CIDR */
  readonly subnet: string
  readonly used: number
  readonly usable: number
}

interface SubnetPool {
  readonly subnet: AllocatedSubnet
  readonly cidr: Cidr
  readonly reserved: ReadonlySet<bigint>
  readonly segments: Map<number, Segment>
}

export class AddressPool {
  readonly #blocks: boolean
  readonly #pools: readonly SubnetPool[]

  constructor(network: Pick<Network, 'spec' | 'allocated'>) {
    this.#blocks = network.spec.Ingress === true
    this.#pools = (network.allocated?.subnets ?? []).flatMap((subnet): readonly SubnetPool[] => {
      const cidr = parseCidr(subnet.subnet)
      return cidr ? [{ subnet, cidr, reserved: reservedAddresses(subnet), segments: new Map() }] : []
    })
  }

  /**
   * Takes one address of each address family of the network and returns them as CIDR texts. If one of them is not available, takes none and
   * returns undefined.
   * @param requested specific addresses to take, at most one per family; for a family without one, any free address is taken
   * @param kept addresses that the owner already has, as CIDR texts; the owner gets no new address of their families
   */
  take(
    owner: string,
    region: Region,
    requested: readonly string[] = [],
    kept: readonly string[] = [],
  ): readonly string[] | undefined {
    const given: string[] = []
    const taken: string[] = []
    for (const family of [4, 6] as const) {
      const pools = this.#pools.filter((pool) => pool.cidr.family === family)
      if (pools.length === 0) continue
      const [own] = kept.filter((text) => addressOfCidr(text)?.family === family)
      const wanted = requested.find((text) => parseAddress(text)?.family === family)
      const address =
        own ?? (wanted === undefined ? this.#takeOne(pools, owner, region) : this.#takeThis(wanted, owner))
      if (address === undefined) {
        for (const one of taken) this.free(one, owner)
        return undefined
      }
      given.push(address)
      if (own === undefined) taken.push(address)
    }
    return given
  }

  put(address: string, owner: string): void {
    const found = this.#find(address)
    found?.segment.put(found.address.value, owner)
  }

  /**
   * Call this for every address in the store when a new leader rebuilds the pool. The search for free addresses then continues after the
   * address of the newest task or service, which is where the previous leader stopped.
   * @param owner id of the task or service; undefined for an ended task, whose address is free again
   */
  load(address: string, owner: string | undefined, createdAt: string): void {
    const found = this.#find(address)
    if (owner !== undefined) found?.segment.put(found.address.value, owner)
    found?.segment.follow(found.address.value, createdAt)
  }

  /** Releases the address. Returns false if `owner` did not have it. */
  free(address: string, owner: string): boolean {
    const found = this.#find(address)
    return found?.segment.free(found.address.value, owner) ?? false
  }

  /** The use of each subnet as text for users: `10.0.1.0/24 (253 of 253 addresses are in use)`. */
  describe(region: Region): string {
    return this.#pools
      .map((pool) => {
        const { subnet, ipRange } = pool.subnet
        const number = this.#blocks && region.kind === 'block' ? region.number : undefined
        const segment = this.#segment(pool, region)
        if (!segment) return `${subnet} (which ends before block ${number})`
        const where = `${number === undefined ? '' : `block ${number} of `}${subnet}${ipRange ? `, range ${ipRange}` : ''}`
        return `${where} (${segment.used} of ${segment.usable} addresses are in use)`
      })
      .join(', ')
  }

  /** How many addresses of each subnet are in use. For an ingress network, these are the numbers of its fullest block. */
  *use(): Iterable<AddressUse> {
    for (const { subnet, segments } of this.#pools) {
      const fullest = [...segments.values()].reduce<Segment | undefined>(
        (most, each) => (most && most.usable - most.used <= each.usable - each.used ? most : each),
        undefined,
      )
      if (fullest) yield { subnet: subnet.subnet, used: fullest.used, usable: fullest.usable }
    }
  }

  #takeOne(pools: readonly SubnetPool[], owner: string, region: Region): string | undefined {
    for (const pool of pools) {
      const value = this.#segment(pool, region)?.take(owner)
      if (value !== undefined) return `${formatAddress({ family: pool.cidr.family, value })}/${pool.cidr.prefix}`
    }
    return undefined
  }

  #takeThis(wanted: string, owner: string): string | undefined {
    const found = this.#find(wanted)
    return found?.segment.takeThis(found.address.value, owner) ? `${wanted}/${found.cidr.prefix}` : undefined
  }

  #find(text: string): { readonly segment: Segment; readonly address: IpAddress; readonly cidr: Cidr } | undefined {
    const address = addressOfCidr(text)
    if (!address) return undefined
    for (const pool of this.#pools) {
      const offset = address.value - pool.cidr.base
      if (address.family !== pool.cidr.family || offset < 0n || offset >= addressCount(pool.cidr)) continue
      const region: Region = this.#blocks
        ? { kind: 'block', number: Number(offset >> BigInt(blockBits(pool.cidr))) }
        : ANYWHERE
      const segment = this.#segment(pool, region)
      return segment && { segment, address, cidr: pool.cidr }
    }
    return undefined
  }

  #segment(pool: SubnetPool, region: Region): Segment | undefined {
    const number = this.#blocks && region.kind === 'block' ? region.number : 0
    const known = pool.segments.get(number)
    if (known) return known
    const made = this.#blocks ? blockSegment(pool, number) : rangeSegment(pool)
    if (made) pool.segments.set(number, made)
    return made
  }
}

function rangeSegment({ subnet, cidr, reserved }: SubnetPool): Segment {
  const range = (subnet.ipRange ? parseCidr(subnet.ipRange) : undefined) ?? cidr
  return new Segment(range.base, addressCount(range), reserved)
}

/**
 * Three addresses of a node's block are reserved: the first, the last, and the second, which belongs to the node
 * itself.
 */
function blockSegment({ cidr, reserved }: SubnetPool, number: number): Segment | undefined {
  const block = blockOf(cidr, number)
  if (!block) return undefined
  const size = addressCount(block)
  return new Segment(block.base, size, [...reserved, block.base, block.base + 1n, block.base + size - 1n])
}

/** Parses `10.0.0.2/24` or a plain address. */
function addressOfCidr(text: string): IpAddress | undefined {
  const slash = text.indexOf('/')
  return parseAddress(slash < 0 ? text : text.slice(0, slash))
}
