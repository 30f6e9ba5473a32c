// A binary trie of subnets and their owners. Finding an overlap or a free subnet takes one step per bit of the prefix, regardless of the
// number of subnets.

import { type Cidr, widthOf } from './cidr.ts'

/** A subnet that has an owner, or that contains a subnet with an owner. */
interface Branch<T> {
  readonly owners: readonly T[]
  readonly low: Branch<T> | undefined
  readonly high: Branch<T> | undefined
  /**
   * How many bits longer the prefix of the largest free subnet in this branch is than the branch's own prefix; Infinity if none is free.
   */
  readonly freeBelow: number
}

export type ReadonlyCidrTree<T> = Omit<CidrTree<T>, 'add' | 'delete'>

export class CidrTree<T> {
  readonly #roots: Record<Cidr['family'], Branch<T> | undefined> = { 4: undefined, 6: undefined }

  static of(cidrs: Iterable<Cidr>): CidrTree<Cidr> {
    const tree = new CidrTree<Cidr>()
    for (const cidr of cidrs) tree.add(cidr, cidr)
    return tree
  }

  add(cidr: Cidr, owner: T): void {
    this.#roots[cidr.family] = changed(this.#roots[cidr.family], pathOf(cidr), (owners) => [...owners, owner])
  }

  delete(cidr: Cidr, owner: T): void {
    const without = (owners: readonly T[]): readonly T[] => owners.filter((one) => one !== owner)
    this.#roots[cidr.family] = changed(this.#roots[cidr.family], pathOf(cidr), without)
  }

  /**
   * The owners of all subnets that overlap with `cidr`: first of those that contain it, widest first, then of those inside it, by address.
   */
  overlapping(cidr: Cidr): readonly T[] {
    const found: T[] = []
    let branch = this.#roots[cidr.family]
    for (const bit of pathOf(cidr)) {
      if (!branch) break
      found.push(...branch.owners)
      branch = bit === '0' ? branch.low : branch.high
    }
    collect(branch, found)
    return found
  }

  /** The lowest subnet of `pool` with this prefix that overlaps with nothing in this tree or in the `others`. */
  firstFree(pool: Cidr, prefix: number, others: readonly ReadonlyCidrTree<unknown>[] = []): Cidr | undefined {
    if (prefix < pool.prefix) return undefined
    let branches = [this, ...others].flatMap((tree) => (tree as CidrTree<unknown>).#roots[pool.family] ?? [])
    for (const bit of pathOf(pool)) {
      if (branches.some(({ owners }) => owners.length > 0)) return undefined
      branches = branches.flatMap(({ low, high }) => (bit === '0' ? low : high) ?? [])
    }
    return firstFree(branches, pool, prefix)
  }
}

/** The bits of the subnet's prefix as a text of 0s and 1s, which is the subnet's path in the trie. */
function pathOf({ family, base, prefix }: Cidr): string {
  return base.toString(2).padStart(widthOf(family), '0').slice(0, prefix)
}

function changed<T>(
  branch: Branch<T> | undefined,
  path: string,
  change: (owners: readonly T[]) => readonly T[],
): Branch<T> | undefined {
  let { owners = [], low, high }: Partial<Branch<T>> = branch ?? {}
  if (path === '') owners = change(owners)
  else if (path.startsWith('0')) low = changed(low, path.slice(1), change)
  else high = changed(high, path.slice(1), change)
  if (owners.length > 0) return { owners, low, high, freeBelow: Number.POSITIVE_INFINITY }
  return (low ?? high) && { owners, low, high, freeBelow: 1 + Math.min(low?.freeBelow ?? 0, high?.freeBelow ?? 0) }
}

function collect<T>(branch: Branch<T> | undefined, found: T[]): void {
  if (!branch) return
  found.push(...branch.owners)
  collect(branch.low, found)
  collect(branch.high, found)
}

/**
 * The lowest subnet with this prefix length inside `within` that is free in all trees.
 * @param branches the branch for `within` of each tree that has one
 */
function firstFree(branches: readonly Branch<unknown>[], within: Cidr, prefix: number): Cidr | undefined {
  if (branches.length === 0) return { ...within, prefix }
  if (branches.some(({ freeBelow }) => within.prefix + freeBelow > prefix)) return undefined
  const lower = { ...within, prefix: within.prefix + 1 }
  const upper = { ...lower, base: lower.base + (1n << BigInt(widthOf(lower.family) - lower.prefix)) }
  const halves = (half: 'low' | 'high'): readonly Branch<unknown>[] => branches.flatMap((one) => one[half] ?? [])
  return firstFree(halves('low'), lower, prefix) ?? firstFree(halves('high'), upper, prefix)
}
