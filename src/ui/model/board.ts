// The columns of the overview: each node with its tasks.

import type { OverviewNode } from '../../api/observe/overview.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { type Condition, taskCondition } from './conditions.ts'
import type { Snapshot } from './snapshot.ts'

export interface Tile extends Condition {
  readonly id: string
  readonly service: string
  readonly stack: string
  /** the task's slot number; 0 for a global service */
  readonly slot: number
}

export interface Column {
  /** the column's node; undefined for the column of tasks that wait for a node */
  readonly node: OverviewNode | undefined
  readonly tiles: readonly Tile[]
}

/**
 * Tiles are in the order of services and slots, so that a new task appears beside the task that it replaces.
 * @param filter a part of the name of a node or a service
 */
export function columnsOf({ nodes, services, tasks }: Snapshot, filter: string): readonly Column[] {
  const wanted = filter.trim().toLowerCase()
  const matches = (name: string): boolean => name.toLowerCase().includes(wanted)
  const ofService = groupBy(tasks.values(), ({ ServiceID }) => ServiceID)
  const placed = [...services.values()].flatMap(({ ID, Name, Stack }) =>
    (ofService.get(ID) ?? [])
      .toSorted((a, b) => a.Slot - b.Slot)
      .map((task) => {
        const condition = taskCondition(task, nodes.get(task.NodeID))
        return {
          nodeId: task.NodeID,
          tile: { id: task.ID, service: Name, stack: Stack, slot: task.Slot, ...condition },
        }
      }),
  )
  const ofNode = groupBy(placed, ({ nodeId }) => nodeId)
  // The column of waiting tasks is last, because it appears and disappears, and would otherwise shift all other columns.
  return [...nodes.values(), undefined].flatMap((node) => {
    const isWanted = node !== undefined && matches(node.Name)
    const all = (ofNode.get(node?.ID ?? '') ?? []).map(({ tile }) => tile)
    const tiles = isWanted ? all : all.filter(({ service }) => matches(service))
    return isWanted || tiles.length > 0 ? [{ node, tiles }] : []
  })
}

/** At most `most` of the items, in their order. Items for which `isUrgent` is true are the last to be left out. */
export function firstOf<T>(items: readonly T[], most: number, isUrgent: (item: T) => boolean): readonly T[] {
  if (items.length <= most) return items
  const kept = new Set([...items.filter(isUrgent), ...items.filter((item) => !isUrgent(item))].slice(0, most))
  return items.filter((item) => kept.has(item))
}

/** The number of tiles in each state, the most frequent state first. */
export function tally(columns: readonly Column[]): readonly (Condition & { readonly count: number })[] {
  const ofWord = groupBy(
    columns.flatMap(({ tiles }) => tiles),
    ({ word }) => word,
  )
  return [...ofWord]
    .map(([word, tiles]) => ({ word, tone: tiles[0]!.tone, count: tiles.length }))
    .sort((a, b) => b.count - a.count)
}
