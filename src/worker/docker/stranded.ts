// A stopped plain container is "stranded" when the engine has removed one of its networks, as `network prune` does. The container refers to
// the network by id, so a new network of the same name does not help until the container is connected again.

import type { Network, Task } from '../../api/objects.ts'
import { EGRESS_NETWORK_ID } from '../../overlay/records/desired-state.ts'
import { EGRESS_NETWORK_NAME, PORTS_NETWORK_ID, PORTS_NETWORK_NAME } from '../../overlay/records/driver-options.ts'
import { clusterNameOf } from './part-names.ts'
import type { NetworkNeeds } from './task-networks.ts'

const SHORT_ID_LENGTH = 12

/** The names of the engine's networks, by their ids. */
export type EngineNetworks = ReadonlyMap<string, string>

/**
 * The names of a container's networks that the engine no longer has. Networks are compared by id, or by name if the container has never
 * started, because it has no network ids until then.
 */
export function lostNetworks(
  endpoints: Readonly<Record<string, { readonly NetworkID?: string }>>,
  present: EngineNetworks,
): readonly string[] {
  const names = new Set(present.values())
  return Object.entries(endpoints)
    .filter(([name, { NetworkID }]) => (NetworkID ? !present.has(NetworkID) : !names.has(name)))
    .map(([name]) => name)
}

/**
 * Whether the managers have made the attachment for this container. Comparing addresses would not be enough: a later network of the same
 * name may have given the same address to another container.
 * @param names the container's names, as in GET /containers/json
 */
export function belongsTo({ spec, attachments }: Task, id: string, names: readonly string[]): boolean {
  const shortId = id.slice(0, SHORT_ID_LENGTH)
  return (
    names.includes(`/${spec.NetworkAttachmentSpec?.ContainerID}`) ||
    attachments.some(({ aliases }) => aliases.includes(shortId))
  )
}

/**
 * What is needed to recreate a lost network; undefined if the user created it on the engine, or if the cluster has removed it.
 * @param attachments the container's attachments
 * @param networks by id
 */
export function networkNeedsFor(
  name: string,
  attachments: readonly Task[],
  networks: ReadonlyMap<string, Network>,
): NetworkNeeds | undefined {
  const publishesOnHost = clusterNameOf(name, PORTS_NETWORK_ID) === PORTS_NETWORK_NAME
  const common = { networks, publishesOnHost, nameServers: [] }
  if (publishesOnHost || clusterNameOf(name, EGRESS_NETWORK_ID) === EGRESS_NETWORK_NAME)
    return { ...common, attachments: [], others: [], isOnOpenOverlay: true }
  const attachment = attachments
    .flatMap((task) => task.attachments)
    .find(({ networkId }) => networks.get(networkId)?.spec.Name === clusterNameOf(name, networkId))
  // `bridge` is a placeholder for the container's other networks. It keeps `networksFor` from adding the egress network.
  return attachment && { ...common, attachments: [attachment], others: ['bridge'] }
}

/** Whether the engine has stopped restarting the container because of a lost network. The engine gives up after one failed start. */
export function hasStoppedRestarting(error: string, restartPolicy: string): boolean {
  return /network \S+ not found/.test(error) && restartPolicy !== '' && restartPolicy !== 'no'
}
