// How a client names a node or a volume in a command that it prints. Two nodes can have one host name, as when a new server replaces a
// lost one, and only the id then selects the node. Managers have `nodeReference` and `volumeReference` for the same rule.

import type { VolumeJson } from './json.ts'

interface NamedNode {
  readonly ID: string
  /** the host name */
  readonly Name: string
}

export function referenceAmong({ ID, Name }: NamedNode, nodes: readonly NamedNode[]): string {
  return nodes.some((other) => other.Name === Name && other.ID !== ID) ? ID : Name
}

/** The name that selects the volume, such as `n3/shop_data`. */
export function listedReference(volume: Pick<VolumeJson, 'Name' | 'Node' | 'NodeReference'>): string {
  return `${volume.NodeReference ?? volume.Node}/${volume.Name}`
}
