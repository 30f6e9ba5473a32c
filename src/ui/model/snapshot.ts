// The cluster as the page knows it, from the lines of `GET /swarmd/overview`.

import type { OverviewJson, OverviewNode, OverviewService, OverviewTask } from '../../api/observe/overview.ts'
import { compareNatural } from '../../lib/go-text/natural-order.ts'

/** Each map has the id as its key. Nodes and services are in the order of their names. */
export interface Snapshot {
  readonly nodes: ReadonlyMap<string, OverviewNode>
  readonly services: ReadonlyMap<string, OverviewService>
  readonly tasks: ReadonlyMap<string, OverviewTask>
}

/** Returns `snapshot` itself if the line changes nothing. */
export function applyOverview(snapshot: Snapshot | undefined, line: OverviewJson): Snapshot {
  const { Complete, Nodes, Services, Tasks, Removed } = line
  const before = Complete ? undefined : snapshot
  if (before && [Nodes, Services, Tasks, Removed].every(({ length }) => length === 0)) return before
  const merged = <T extends { readonly ID: string }>(
    old: ReadonlyMap<string, T> | undefined,
    changed: readonly T[],
  ) => {
    const objects = new Map(old)
    for (const id of Removed) objects.delete(id)
    for (const object of changed) objects.set(object.ID, object)
    return objects
  }
  return {
    nodes: byName(merged(before?.nodes, Nodes)),
    services: byName(merged(before?.services, Services)),
    tasks: merged(before?.tasks, Tasks),
  }
}

function byName<T extends { readonly Name: string }>(objects: ReadonlyMap<string, T>): ReadonlyMap<string, T> {
  return new Map([...objects].sort(([, a], [, b]) => compareNatural(a.Name, b.Name)))
}

export function servicesOf({ services }: Snapshot, stack: string): readonly OverviewService[] {
  return [...services.values()].filter(({ Stack }) => Stack === stack)
}

export function stackNames({ services }: Snapshot): readonly string[] {
  const names = new Set([...services.values()].map(({ Stack }) => Stack))
  return [...names].filter((name) => name !== '').sort(compareNatural)
}

export function serviceNamed({ services }: Snapshot, name: string): OverviewService | undefined {
  return [...services.values()].find(({ Name }) => Name === name)
}

/** Whether the node is down. It then cannot report, so the stored state and time of its tasks date from before the outage. */
export function isOnLostNode({ nodes }: Snapshot, nodeId = ''): boolean {
  return nodes.get(nodeId)?.State === 'down'
}

/** The name without the stack's prefix, as the Compose file has it. */
export function shortName(name: string, stack: string): string {
  return stack !== '' && name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name
}
