// The tree of subnets gives the same answers as a search through all of them.

import fc from 'fast-check'
import t from 'tap'
import { type Cidr, formatCidr, overlaps, parseCidr } from '../../src/lib/ip/cidr.ts'
import { CidrTree } from '../../src/lib/ip/cidr-tree.ts'

function subnets(space: string, width: number): fc.Arbitrary<Cidr> {
  return fc
    .tuple(fc.integer({ min: 0, max: 99 }), fc.integer({ min: width - 9, max: width }))
    .map(([last, prefix]) => parseCidr(`${space}${last}/${prefix}`)!)
}

function firstFree(taken: readonly Cidr[], pool: Cidr, prefix: number): Cidr | undefined {
  const step = 1n << BigInt((pool.family === 4 ? 32 : 128) - prefix)
  for (let at = 0n; prefix >= pool.prefix && at < 1n << BigInt(prefix - pool.prefix); at++) {
    const cidr = { ...pool, base: pool.base + at * step, prefix }
    if (!taken.some((one) => overlaps(one, cidr))) return cidr
  }
  return undefined
}

t.test('after any additions and removals, overlaps and the first free subnet are those of a plain search', (t) => {
  const subnet = fc.oneof(subnets('10.0.0.', 32), subnets('fd00::', 128))
  const few = fc.array(subnet, { maxLength: 6 })
  const property = fc.property(few, few, few, subnet, fc.nat(6), (kept, removed, others, pool, longer) => {
    const tree = CidrTree.of([...removed, ...kept])
    for (const cidr of removed) tree.delete(cidr, cidr)
    const prefix = Math.min(pool.prefix + longer - 1, pool.family === 4 ? 32 : 128)
    const texts = (cidrs: readonly (Cidr | undefined)[]): string =>
      String(cidrs.map((cidr) => cidr && formatCidr(cidr)).sort((a = '', b = '') => a.localeCompare(b)))
    return (
      texts(tree.overlapping(pool)) === texts(kept.filter((one) => overlaps(one, pool))) &&
      texts([tree.firstFree(pool, prefix, [CidrTree.of(others)])]) ===
        texts([firstFree([...kept, ...others], pool, prefix)])
    )
  })
  t.doesNotThrow(() => fc.assert(property, { numRuns: 1000, seed: 3 }))
  t.end()
})
