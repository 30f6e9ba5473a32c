// Groups items by a key. The groups are in the order of their first items. (Node.js 20 has no Map.groupBy.)

export function groupBy<T, K>(items: Iterable<T>, groupKey: (item: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  for (const item of items) {
    const key = groupKey(item)
    const group = groups.get(key)
    if (group) group.push(item)
    else groups.set(key, [item])
  }
  return groups
}
