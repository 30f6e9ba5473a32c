// `DELETE /swarmd/stacks/{name}/volumes`: removes a stack's volumes on all nodes, with their records and copies.

import type { Node } from '../../../../api/objects.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { errorMessage } from '../../../../lib/errors.ts'
import { forgetStackFolders } from '../../../../manager/control/volumes/forget-stack-folders.ts'
import { forgetVolume } from '../../../../manager/control/volumes/volume-maintenance.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import { nodeName } from '../../../../manager/volumes/records/volume-texts.ts'
import { removalObstacle, unlistedObstacle } from '../../../../manager/volumes/removal/stack-data.ts'
import { unlessRefused } from '../../../../worker/docker/docker-over.ts'
import { Engine } from '../../../engine/engine.ts'
import { asList, asObject, asText } from '../../../engine/engine-json.ts'
import type { StreamAccess, VolumeAccess } from '../../cluster-access.ts'
import { type Call, sendJson } from '../../http/call.ts'
import { leaderRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { maintenanceOf } from './volume-routes.ts'

type Server = ServerContext<StreamAccess & VolumeAccess>

/**
 * The result for one volume on one node. `Error` says why the volume was not removed. If the node's volumes could not be listed and the
 * store knows none there, `Name` is empty.
 */
interface RemovedVolume {
  readonly Node: string
  readonly Name: string
  readonly Error?: string
}

export function stackVolumeRoutes(server: Server): readonly Route[] {
  return [
    leaderRoute(
      'DELETE',
      '/swarmd/stacks/{id}/volumes',
      {
        action: 'administer',
        object: 'stack',
        purpose: "Removes a stack's volumes on all nodes, with their copies. Says why a volume has stayed.",
        answer: 'a list of { Node, Name, Error }',
      },
      (call, state) => removeAll(server, call, state),
    ),
  ]
}

async function removeAll(server: Server, call: Call, state: ManagerState): Promise<void> {
  const { view } = state
  const nodes = view.list('node').filter(({ status }) => status.state !== 'down')
  const before = new Map(view.list('volume').map((volume) => [volume.id, volume]))
  const removed = await Promise.all(nodes.map((node) => removeOn(server, view, node, call.id)))
  const outcomes = new Map(nodes.map(({ id }, at) => [id, removed[at]!]))
  // The store may also have records that no engine has listed: the volume is gone from its node, or the node is down.
  for (const volume of view.list('volume').filter(({ spec }) => spec.Labels[STACK_LABEL] === call.id)) {
    const { id, nodeId, spec } = volume
    const known = outcomes.get(nodeId) ?? []
    if (known.some(({ Name }) => Name === spec.Name)) continue
    const obstacle = unlistedObstacle(view, call.id, volume, before.get(id))
    if (!obstacle && !outcomes.has(nodeId)) continue
    outcomes.set(nodeId, [
      ...known,
      { Node: nodeName(view, nodeId), Name: spec.Name, ...(obstacle && { Error: obstacle }) },
    ])
  }
  for (const [nodeId, some] of outcomes) {
    for (const { Name, Error: problem } of some) {
      const volume = view.volumeAt(nodeId, Name)
      if (volume && !problem) await forgetVolume(maintenanceOf(server, state, call), volume)
    }
  }
  await forgetStackFolders(maintenanceOf(server, state, call), call.id)
  sendJson(call, 200, [...outcomes.values()].flat())
}

async function removeOn(server: Server, view: StoreView, node: Node, stack: string): Promise<readonly RemovedVolume[]> {
  const Node = node.description.Hostname ?? node.id
  try {
    const engine = new Engine(
      { kind: 'dialed', name: `node ${Node}`, dial: () => server.cluster.dialNode(node.id) },
      server.clock,
    )
    const docker = engine.docker()
    const listed = await docker.listVolumes({ filters: { label: [`${STACK_LABEL}=${stack}`] } }).catch(unlessRefused)
    const names = asList(listed?.Volumes).map((volume) => asText(asObject(volume).Name))
    const removed: RemovedVolume[] = []
    for (const Name of names) {
      const obstacle = removalObstacle(view, stack, node.id, Name)
      if (obstacle) {
        removed.push({ Node, Name, Error: obstacle })
        continue
      }
      try {
        await docker.getVolume(encodeURIComponent(Name)).remove()
        removed.push({ Node, Name })
      } catch (error) {
        removed.push({ Node, Name, Error: errorMessage(error) })
      }
    }
    return removed
  } catch (error) {
    const stored = view
      .list('volume')
      .filter(({ nodeId, spec }) => nodeId === node.id && spec.Labels[STACK_LABEL] === stack)
    const names = stored.length > 0 ? stored.map(({ spec }) => spec.Name) : ['']
    return names.map((Name) => ({ Node, Name, Error: errorMessage(error) }))
  }
}
