// Finds out what keeps certain texts in this process's heap. Private fields and closures show only in a heap snapshot.

import { json } from 'node:stream/consumers'
import { getHeapSnapshot } from 'node:v8'

interface Snapshot {
  readonly snapshot: {
    readonly meta: {
      readonly node_fields: readonly string[]
      readonly node_types: readonly [readonly string[]]
      readonly edge_fields: readonly string[]
      readonly edge_types: readonly [readonly string[]]
    }
  }
  readonly nodes: readonly number[]
  readonly edges: readonly number[]
  readonly strings: readonly string[]
}

export interface HeapSearch {
  /** To whom the text belongs; undefined if it is not searched for. */
  readonly ownerOf: (text: string) => string | undefined
  /** Classes, and fields written as `Class.field`, whose contents do not count. */
  readonly exempt: ReadonlySet<string>
}

/** The owners whose texts each holder keeps. A holder is the shortest path to the text, from its last two private fields on. */
export async function heapHolders({ ownerOf, exempt }: HeapSearch): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
  const { snapshot, nodes, edges, strings } = (await json(getHeapSnapshot())) as Snapshot
  const { node_fields: nodeFields, edge_fields: edgeFields, node_types, edge_types } = snapshot.meta
  const ofNode = (node: number, field: string): number => nodes[node + nodeFields.indexOf(field)]!
  const ofEdge = (edge: number, field: string): number => edges[edge + edgeFields.indexOf(field)]!
  const firstEdges = new Map<number, number>()
  for (let node = 0, edge = 0; node < nodes.length; node += nodeFields.length) {
    firstEdges.set(node, edge)
    edge += ofNode(node, 'edge_count') * edgeFields.length
  }
  const holders = new Map<string, Set<string>>()
  // The loop also visits the nodes that it adds, so it searches breadth-first from the root.
  const paths = new Map([[0, '']])
  for (const [node, path] of paths) {
    const [type, name] = [node_types[0][ofNode(node, 'type')], strings[ofNode(node, 'name')]!]
    const owner = type === 'string' ? ownerOf(name) : undefined
    if (owner !== undefined) holders.set(path, (holders.get(path) ?? new Set()).add(owner))
    if (type === 'object' && exempt.has(name)) continue
    for (let at = 0; at < ofNode(node, 'edge_count'); at++) {
      const edge = firstEdges.get(node)! + at * edgeFields.length
      const [kind, next] = [edge_types[0][ofEdge(edge, 'type')], ofEdge(edge, 'to_node')]
      if (kind === 'weak' || paths.has(next)) continue
      const label = kind === 'element' || kind === 'hidden' ? '' : strings[ofEdge(edge, 'name_or_index')]!
      // A value in a WeakMap has an edge from the table and one from its key, which is what keeps it.
      if (label.endsWith(`(table @${ofNode(node, 'id')})`)) continue
      const field = kind === 'property' || kind === 'context' ? label : ''
      if (field.startsWith('#') && exempt.has(`${name}.${field}`)) continue
      if (field.startsWith('#')) paths.set(next, `${path.split(' > ').at(-1)} > ${name}.${field}`)
      else paths.set(next, field ? `${path}.${field}` : path)
    }
  }
  return holders
}
