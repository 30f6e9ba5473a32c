// Finds the cycles of a directed graph in linear time (Tarjan's algorithm). It does not recurse, as a long chain would exhaust the stack.

interface Visit<T> {
  readonly edges: Iterator<T>
  /** the vertex's position on the stack of vertices that are not yet assigned to a component */
  readonly position: number
  /** the lowest `position` of any vertex on that stack that can be reached from this vertex */
  lowest: number
}

/** Maps each vertex to its strongly connected component: the vertices that it reaches and that reach it. They all share one array. */
export function strongComponents<T>(
  vertices: Iterable<T>,
  next: (vertex: T) => Iterable<T>,
): ReadonlyMap<T, readonly T[]> {
  const groups = new Map<T, readonly T[]>()
  const positions = new Map<T, number>()
  const open: T[] = []
  const path: Visit<T>[] = []
  const enter = (vertex: T): void => {
    const position = open.push(vertex) - 1
    positions.set(vertex, position)
    path.push({ edges: next(vertex)[Symbol.iterator](), position, lowest: position })
  }
  for (const start of vertices) {
    if (!positions.has(start)) enter(start)
    for (let visit = path.at(-1); visit; visit = path.at(-1)) {
      const edge = visit.edges.next()
      if (!edge.done) {
        const position = positions.get(edge.value)
        if (position === undefined) enter(edge.value)
        else if (!groups.has(edge.value)) visit.lowest = Math.min(visit.lowest, position)
        continue
      }
      path.pop()
      const parent = path.at(-1)
      if (parent) parent.lowest = Math.min(parent.lowest, visit.lowest)
      const group = visit.lowest === visit.position ? open.splice(visit.position) : []
      for (const member of group) groups.set(member, group)
    }
  }
  return groups
}
