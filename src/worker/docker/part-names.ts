// Names of the engine networks that belong to cluster networks. The engine network has the cluster network's name, unless another network
// of the engine has that name, or Docker Compose may want it.

/** The name for the engine network if the cluster network's own name is not free on this engine. */
export function fallbackPartName(name: string, networkId: string): string {
  return `${name}.${networkId}`
}

/** The name of the cluster network that belongs to an engine network. */
export function clusterNameOf(partName: string, networkId: string): string {
  const end = `.${networkId}`
  return partName.endsWith(end) ? partName.slice(0, -end.length) : partName
}
