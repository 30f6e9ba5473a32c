// Finds chains with missing rules and sets with missing elements in the nftables table of the host's namespace. It
// compares only numbers of rules and elements, since nft prints rules in another form than they were written.
// RuleKeeper finds other changes by comparing listings.

/**
 * Number of rules in each chain.
 * @param text a table in nft's syntax
 */
export function rulesByChain(text: string): ReadonlyMap<string, number> {
  return new Map(
    [...text.matchAll(/^\s+chain (\S+) \{\n([\s\S]*?)^\s+\}$/gm)].map(([, name = '', body = '']) => [
      name,
      body.split('\n').filter((line) => /^\s+[^\s#]/.test(line) && !/^\s+type \S+ hook /.test(line)).length,
    ]),
  )
}

/**
 * @param listing output of `nft list table`
 * @param rules expected number of rules by chain
 * @param elements expected number of elements by set
 * @returns names of the chains and sets that lack rules or elements, for log messages
 */
export function hostTableDamage(
  listing: string,
  rules: ReadonlyMap<string, number>,
  elements: ReadonlyMap<string, number>,
): readonly string[] {
  const there = rulesByChain(listing)
  const sets = elementsBySet(listing)
  return [
    ...[...rules].flatMap(([name, count]) => ((there.get(name) ?? -1) < count ? [`chain ${name}`] : [])),
    ...[...elements].flatMap(([name, count]) => ((sets.get(name) ?? 0) < count ? [`set ${name}`] : [])),
  ]
}

function elementsBySet(listing: string): ReadonlyMap<string, number> {
  return new Map(
    [...listing.matchAll(/^\s+(?:set|map) (\S+) \{\n([\s\S]*?)^\s\}$/gm)].map(([, name = '', body = '']) => {
      const list = /elements = \{([^}]*)\}/.exec(body)?.[1] ?? ''
      return [name, list.trim() === '' ? 0 : list.split(',').length]
    }),
  )
}
