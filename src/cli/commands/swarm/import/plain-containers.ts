// Names the containers that belong to no service and use a network of the Swarm. They lose that network when their node
// leaves, and an import does not connect them again.

import type { NodeJson, TaskJson } from '../../../../api/docker-json.ts'
import { type ApiClient, DaemonError } from '../../../docker/client.ts'
import { CLUSTER_VIEW, MISSING_HEADER, NODE_LABEL } from '../../../docker/cluster-view.ts'
import type { SwarmFile } from './swarm-file.ts'

interface Container {
  readonly Id: string
  readonly Names?: readonly string[]
  readonly Labels?: Readonly<Record<string, string>> | null
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, unknown>> | null } | null
}

/** An attachment task. Docker's Swarm has one for each of its networks that a running plain container uses. */
interface Attachment extends Pick<TaskJson, 'NodeID'> {
  readonly Spec?: { readonly NetworkAttachmentSpec?: { readonly ContainerID?: string } }
  readonly NetworksAttachments?: readonly { readonly Network?: { readonly Spec?: { readonly Name?: string } } }[]
}

const TASK_LABEL = 'com.docker.swarm.task.id'

/**
 * Returns one note for each container and network. swarmd lists the containers of all nodes. A Docker Engine lists only its
 * own, and knows the ids of the running ones on other nodes.
 * @param own the daemon's node
 */
export async function plainContainerNotes(
  client: ApiClient,
  networks: SwarmFile['networks'],
  nodes: readonly NodeJson[],
  own: NodeJson | undefined,
): Promise<readonly string[]> {
  if (![...networks.values()].some(({ Attachable }) => Attachable)) return []
  const { containers, problem } = await listContainers(client)
  const attachments = await client.json<readonly Attachment[]>('GET', '/tasks', {
    filters: { runtime: { attachment: true } },
  })
  const notes = (container: string, host: string | undefined, names: readonly string[]) =>
    names
      .filter((name) => networks.has(name))
      .map(
        (name) =>
          `container ${container} on node ${host} belongs to no service and will lose the network ${name}: create it again in the new cluster`,
      )
  const listed = containers
    .filter(({ Labels }) => Labels?.[TASK_LABEL] === undefined)
    .flatMap(({ Id, Names, Labels, NetworkSettings }) =>
      notes(
        Names?.[0]?.split('/').at(-1) ?? Id.slice(0, 12),
        Labels?.[NODE_LABEL] ?? own?.Description?.Hostname,
        Object.keys(NetworkSettings?.Networks ?? {}),
      ),
    )
  const elsewhere = attachments.flatMap(({ NodeID, Spec, NetworksAttachments = [] }) => {
    const id = Spec?.NetworkAttachmentSpec?.ContainerID
    if (!id || containers.some(({ Id }) => Id === id)) return []
    const host = nodes.find(({ ID }) => ID === NodeID)?.Description?.Hostname ?? NodeID
    const names = NetworksAttachments.map(({ Network }) => Network?.Spec?.Name ?? '')
    return notes(id.slice(0, 12), host, names)
  })
  return [
    ...[...listed, ...elsewhere].toSorted(),
    ...(problem ? [`the list of plain containers that will lose their networks is incomplete: ${problem}`] : []),
  ]
}

/** Returns a failure as `problem`, because nodes that do not answer must not prevent saving the Swarm. */
async function listContainers(
  client: ApiClient,
): Promise<{ readonly containers: readonly Container[]; readonly problem: string }> {
  try {
    const response = await client.stream('GET', '/containers/json', { headers: CLUSTER_VIEW, query: { all: '1' } })
    const containers = JSON.parse(Buffer.concat(await response.toArray()).toString()) as readonly Container[]
    const silent = response.headers[MISSING_HEADER]
    return { containers, problem: silent ? `no answer from ${silent}` : '' }
  } catch (error) {
    if (error instanceof DaemonError) return { containers: [], problem: error.message }
    throw error
  }
}
