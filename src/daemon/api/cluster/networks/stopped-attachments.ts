// Finds the attachments of stopped plain containers. As in Docker, such a container does not prevent the removal of its network. The store
// learns late whether a plain container runs, so the leader asks the container's node.

import { isAttachment, isStoppedAttachment } from '../../../../api/object-facts.ts'
import type { Task } from '../../../../api/objects.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { attachmentKeys } from '../../../../worker/docker/attachments-in-use.ts'
import { TASK_ID_LABEL } from '../../../../worker/docker/container-body.ts'
import { asList, asObject, asText } from '../../../engine/engine-json.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import type { ServerContext } from '../../server-context.ts'
import { ClusterEngines, readyNodes } from '../../view/cluster-engines.ts'

const STOPPED_FILTER: string = encodeURIComponent(JSON.stringify({ status: ['exited', 'dead', 'created'] }))

/**
 * Returns the ids of the attachments to these networks whose container has stopped. The containers of a node that does not answer count as
 * running.
 */
export async function stoppedAttachments(
  server: ServerContext<StreamAccess>,
  view: StoreView,
  networkIds: readonly string[],
): Promise<ReadonlySet<string>> {
  const attachments = networkIds.flatMap((id) => view.tasksUsingNetwork(id)).filter(isAttachment)
  const nodes = readyNodes(view).filter(({ id }) => attachments.some(({ nodeId }) => nodeId === id))
  const engines = new ClusterEngines(server.cluster, server.clock)
  const answers = await engines.ask(nodes, `/v1.41/containers/json?all=1&filters=${STOPPED_FILTER}`)
  const stopped = answers.flatMap(({ node, status, body }) => {
    const containers = status === 200 ? asList(tryJson(body)).map(asObject) : []
    const keys = new Set(containers.filter(({ State }) => State !== 'created').flatMap(plainKeys))
    const created = new Set(containers.filter(({ State }) => State === 'created').flatMap(({ Names }) => asList(Names)))
    const isStopped = (task: Task) => attachmentKeys(task).some((one) => keys.has(one)) || neverStarted(task, created)
    return attachments.filter((task) => task.nodeId === node.id && isStopped(task))
  })
  return new Set(stopped.map(({ id }) => id))
}

/**
 * Whether the attachment's container was created but never started. The attachment must also have been reported as stopped, because
 * `docker run` may be about to start the container.
 */
function neverStarted(attachment: Task, createdNames: ReadonlySet<unknown>): boolean {
  return isStoppedAttachment(attachment) && createdNames.has(`/${attachment.spec.NetworkAttachmentSpec?.ContainerID}`)
}

/**
 * Returns `network/address` and `network/name` for each network of a plain container, to compare with `attachmentKeys`. Returns nothing for
 * a task's container, because its addresses may have been reused.
 */
function plainKeys(container: unknown): readonly string[] {
  const { Labels, Names, NetworkSettings } = asObject(container)
  if (asObject(Labels)[TASK_ID_LABEL] !== undefined) return []
  return Object.values(asObject(asObject(NetworkSettings).Networks)).flatMap((endpoint) => {
    const { NetworkID, IPAMConfig } = asObject(endpoint)
    const { IPv4Address, IPv6Address } = asObject(IPAMConfig)
    return [IPv4Address, IPv6Address, ...asList(Names)].map((one) => `${asText(NetworkID)}/${asText(one)}`)
  })
}
