// Names of the engine networks that belong to cluster networks. The engine network has the cluster network's name, unless another network
// of the engine had that name first. 0.6.0 gave the fallback name to all networks of projects, and an engine cannot rename a network.

/** The name for the engine network if the cluster network's own name is not free on this engine. */
export function fallbackPartName(name: string, networkId: string): string {
  return `${name}.${networkId}`
}

/** The name of the cluster network that belongs to an engine network. */
export function clusterNameOf(partName: string, networkId: string): string {
  const end = `.${networkId}`
  return partName.endsWith(end) ? partName.slice(0, -end.length) : partName
}
