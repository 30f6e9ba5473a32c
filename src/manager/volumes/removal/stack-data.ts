// Decides which volumes `stack rm --volumes` must keep. A volume keeps the label of the stack that created it, even after a rename has
// given its data to another stack.

import type { Volume } from '../../../api/objects.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { KEPT_LABEL } from '../../../api/volumes/labels.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown } from '../../tasks/slots.ts'
import { nodeName, nodeReference, volumeReference } from '../records/volume-texts.ts'

/** Why the stack's volume stays, as text for users; empty if it can be deleted. */
export function removalObstacle(view: StoreView, stack: string, nodeId: string, name: string): string {
  const force = `\`swarmctl volume rm --force ${shellText([`${nodeReference(view, nodeId)}/${name}`])}\``
  const user = outsideUser(view, stack, nodeId, name)
  if (user)
    return `it has data of the service ${user}, which is not of this stack: keep it while that service needs it; ${force} deletes it`
  if (view.volumeAt(nodeId, name)?.restore)
    return `it is being restored: wait, or end that with \`swarmctl backup restore --stop ${shellText([name])}\``
  const moving = view.volumesNamed(name).find((one) => one.move && [one.nodeId, one.move.toNodeId].includes(nodeId))
  if (moving)
    return `it is being moved: wait, or end that with \`swarmctl volume move --stop ${shellText([volumeReference(view, moving)])}\``
  if (isDown(view.get('node', nodeId)))
    return `its node is down: repeat this when the node is back; ${force} gives the volume up, and leaves its data there`
  // Without the volume's record, outdated data on a node that is down would count as the newest data when that node returns.
  const old = view.volumeAt(nodeId, name)?.leftBehind.find((left) => isDown(view.get('node', left.nodeId)))
  return old
    ? `node ${nodeName(view, old.nodeId)} is down, and has older data of it: repeat this when that node is back or removed`
    : ''
}

/**
 * Like `removalObstacle`, for a record whose volume was in no engine's list of volumes.
 * @param before the record as it was when the engines were asked. A volume that has moved since then may be in no list, although its new
 *   node has it.
 */
export function unlistedObstacle(view: StoreView, stack: string, volume: Volume, before: Volume | undefined): string {
  const obstacle = removalObstacle(view, stack, volume.nodeId, volume.spec.Name)
  return obstacle || (before?.nodeId === volume.nodeId ? '' : 'it has just come to this node: repeat this')
}

/** The service outside the stack that mounts the volume's name, or has written last to data of that name; undefined if there is none. */
export function outsideUser(view: StoreView, stack: string, nodeId: string, volumeName: string): string | undefined {
  const volume = view.volumeAt(nodeId, volumeName)
  const name = volume?.spec.Labels[KEPT_LABEL] ?? volumeName
  const mounting = view.servicesMounting(name).find(({ spec }) => spec.Labels?.[STACK_LABEL] !== stack)
  if (mounting) return mounting.spec.Name
  // Of the writers in the lineage, only those with a claim count. A job takes no claim, so data that it has written still belongs to the
  // stack.
  const claims = view.volumesNamed(name).flatMap(({ slots }) => slots)
  // Use the stack stored in the claim if there is one. The service's name is ambiguous: `shop_v2_db` could be `v2_db` in stack `shop`, or
  // `db` in stack `shop_v2`.
  const isOutside = (claim: Pick<VolumeSlot, 'service' | 'stack'>): boolean =>
    claim.stack === undefined ? !claim.service.startsWith(`${stack}_`) : claim.stack !== stack
  const [last] = (volume?.lineage?.writers ?? []).flatMap(({ service }) =>
    claims.filter((claim) => claim.service === service),
  )
  const writer = volume?.guest ?? last
  if (writer && isOutside(writer)) return writer.service
  return volume?.slots.find((claim) => isOutside(claim) && view.byName('service', claim.service))?.service
}
