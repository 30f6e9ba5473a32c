// Keeps the nodes that pass a list of filters sorted by load between scheduler passes. A pass then looks only at the nodes that have
// changed, and at as many of the best nodes as it has tasks.

import type { Filter } from './filter.ts'
import { firstRefusing, Tally } from './filters.ts'
import type { NodeInfo } from './node-info.ts'
import type { Spread } from './placement.ts'

/** The best candidates for a placement. Placing tasks on these nodes has the same result as placing them on all nodes. */
export interface Shortlist {
  readonly nodes: Iterable<NodeInfo>
  /** how many of the remaining nodes, those not in `nodes`, fit or are refused by each filter */
  readonly tally: Tally
}

/** A node with the values that it had when it was ranked. */
interface Entry {
  readonly info: NodeInfo
  readonly id: string
  readonly active: number
  readonly cutPeers: number
  readonly refusing: Filter | undefined
  /** the node's values of the labels that tasks are spread over; nodes with the same values form a group */
  readonly group: string
}

export class NodeRanking {
  readonly #nodes: ReadonlyMap<string, NodeInfo>
  readonly #filters: readonly Filter[]
  readonly #spread: Spread
  readonly #entries = new Map<string, Entry>()
  /** by `Entry.group`: the nodes that pass the filters, the best first */
  readonly #groups = new Map<string, Entry[]>()
  readonly #tally = new Tally()
  readonly #changed = new Set<string>()

  /** @param nodes all nodes, by id; the owner of this map must call `changed` whenever one of them changes */
  constructor(nodes: ReadonlyMap<string, NodeInfo>, filters: readonly Filter[], spread: Spread) {
    this.#nodes = nodes
    this.#filters = filters
    this.#spread = spread
    for (const info of nodes.values()) {
      const entry = this.#evaluate(info)
      this.#note(entry)
      if (!entry.refusing) this.#groupOf(entry).push(entry)
    }
    for (const group of this.#groups.values()) group.sort(byRank)
  }

  changed(nodeId: string): void {
    this.#changed.add(nodeId)
  }

  /**
   * The only nodes that a placement of `taskCount` tasks can choose: the nodes in `used`, and the best `taskCount` others of each group.
   * @param used all nodes on which the service has tasks or has failed
   */
  shortlist(used: ReadonlySet<NodeInfo>, taskCount: number): Shortlist {
    for (const nodeId of this.#changed) this.#rankAgain(nodeId)
    this.#changed.clear()
    const nodes = [...used]
    for (const group of this.#groups.values()) {
      const enough = nodes.length + taskCount
      for (const { info } of group) {
        if (nodes.length >= enough) break
        if (!used.has(info)) nodes.push(info)
      }
    }
    const tally = this.#tally.copy()
    for (const { node } of nodes) tally.add(this.#entries.get(node.id)?.refusing, -1)
    return { nodes, tally }
  }

  #rankAgain(nodeId: string): void {
    const old = this.#entries.get(nodeId)
    const info = this.#nodes.get(nodeId)
    const entry = info && this.#evaluate(info)
    if (old && entry && isSame(old, entry)) return
    if (old) this.#forget(old)
    if (entry) this.#note(entry)
    if (!entry || entry.refusing) return
    const group = this.#groupOf(entry)
    group.splice(position(group, entry), 0, entry)
  }

  #evaluate(info: NodeInfo): Entry {
    const refusing = firstRefusing(this.#filters, info)
    const group = this.#spread.length === 0 ? '' : JSON.stringify(this.#spread.map((valueFor) => valueFor(info)))
    return { info, id: info.node.id, active: info.active, cutPeers: info.cutPeers, refusing, group }
  }

  #note(entry: Entry): void {
    this.#entries.set(entry.id, entry)
    this.#tally.add(entry.refusing)
  }

  #forget(entry: Entry): void {
    this.#entries.delete(entry.id)
    this.#tally.add(entry.refusing, -1)
    if (entry.refusing) return
    const group = this.#groupOf(entry)
    group.splice(position(group, entry), 1)
    if (group.length === 0) this.#groups.delete(entry.group)
  }

  #groupOf(entry: Entry): Entry[] {
    const group = this.#groups.get(entry.group) ?? []
    this.#groups.set(entry.group, group)
    return group
  }
}

function isSame(a: Entry, b: Entry): boolean {
  return a.info === b.info && byRank(a, b) === 0 && a.refusing === b.refusing && a.group === b.group
}

/** Compares two nodes as placement.ts does, for nodes on which the service has neither tasks nor failures. */
function byRank(a: Entry, b: Entry): number {
  return a.cutPeers - b.cutPeers || a.active - b.active || (a.id < b.id ? -1 : Number(a.id > b.id))
}

/** The index at which the entry is, or should be inserted. */
function position(group: readonly Entry[], entry: Entry): number {
  let [low, high] = [0, group.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (byRank(group[middle]!, entry) < 0) low = middle + 1
    else high = middle
  }
  return low
}
