// What the store knows against the move of folders, beyond what holds for volumes too (targets.ts). The nodes add what only their disks
// show (folder-checks.ts).

import { LEVELS } from '../../../api/feature-levels.ts'
import { EMPTY_FOLDER, overlaps } from '../../../api/mounts/bind-sources.ts'
import { isMovableFolder } from '../../../api/mounts/movable-folder.ts'
import { pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { StoreView } from '../../store/types.ts'
import { bareMountText } from '../../tasks/bare-mount-point.ts'
import { isForeignFolder } from '../../tasks/stored-folders.ts'
import { inlineCommand, nodeName, nodeReference, volumeReference } from '../records/volume-texts.ts'
import type { VolumeGroup } from '../records/volume-users.ts'
import { foldersOf, outermostFolders, overlapping, readersAbove, sharingFiles, tasksOnGroup } from './moving-folders.ts'

/** Why nothing but a command that names the folder moves a group that has one. Programs of the host may use it. */
export function namedOnlyText(view: StoreView, folder: Volume, toNodeId?: string): string {
  const node = toNodeId === undefined ? 'NODE' : nodeReference(view, toNodeId)
  return `${folder.spec.Name} is a folder of its host, and moves only with ${inlineCommand('volume', 'move', volumeReference(view, folder), node)}`
}

/** What to do about a folder that no move can take. */
export function byHandText(view: StoreView, folders: readonly Volume[], toNodeId: string): string {
  const names = folders.map(({ spec }) => spec.Name)
  const uses = names.map((name) => inlineCommand('volume', 'use', `${nodeReference(view, toNodeId)}/${name}`))
  return `To move it by hand, stop its services, copy ${names.join(' and ')} to node ${nodeName(view, toNodeId)} with \`rsync -aHAX --numeric-ids\`, run ${uses.join(' and ')}, and start them again`
}

/** Why the group's folders cannot move to the node; empty if they can, or if it has none. */
export function folderObstacle(view: StoreView, group: VolumeGroup, toNodeId: string): string {
  const folders = outermostFolders(group)
  if (folders.length === 0) return ''
  const system = folders.find(({ spec }) => !isMovableFolder(spec.Name))
  if (system) return `${system.spec.Name} belongs to the system of its host, or its name is too long`
  for (const nodeId of [group[0].nodeId, toNodeId]) {
    const obstacle = folderNodeObstacle(view, folders, nodeId)
    if (obstacle) return `node ${nodeName(view, nodeId)} ${obstacle}`
  }
  const bare = folders.map(({ spec }) => bareMountText(view.get('node', toNodeId), spec.Name)).find(Boolean)
  if (bare) return `node ${nodeName(view, toNodeId)} ${bare}`
  const taken = takenText(view, group, toNodeId)
  return taken ? `node ${nodeName(view, toNodeId)} cannot take it: ${taken}` : newcomerText(view, group)
}

/** A service that was deployed during the move has a record that does not move, and would lose its files. Empty if there is none. */
export function newcomerText(view: StoreView, group: VolumeGroup): string {
  const [claim] = foldersOf(group)
    .flatMap((folder) => sharingFiles(view, folder))
    .flatMap((other) => (group.some(({ id }) => id === other.id) ? [] : other.slots))
  return claim ? `the service ${claim.service} has begun to use its files meanwhile` : ''
}

/** Asked only before a move begins, because the move itself creates the parents. */
export function parentObstacle(view: StoreView, group: VolumeGroup, toNodeId: string): string {
  const { BindSources, BindContents } = view.get('node', toNodeId)?.description ?? {}
  const lacking = readersAbove(view, group, toNodeId).find(
    ({ parent }) => BindSources?.[parent] === 'missing' || BindContents?.[parent] === EMPTY_FOLDER,
  )
  if (!lacking) return ''
  const { task, parent } = lacking
  return `${task.serviceName} reads it as a part of ${parent}, which node ${nodeName(view, toNodeId)} lacks: copy the rest of that folder there first`
}

/** Why the node can neither send nor receive the folders, as a predicate; empty if it can. */
export function folderNodeObstacle(view: StoreView, folders: readonly Volume[], nodeId: string): string {
  const node = view.get('node', nodeId)
  if (!node) return ''
  if ((node.olderLevel ?? Infinity) < LEVELS.folderMoves) return 'cannot move folders: upgrade its swarmd'
  for (const { spec } of folders) {
    if (isForeignFolder(node, spec.Name)) return `has ${spec.Name} on shared storage, or as a special file`
    const missing = node.description.MissingDisks?.find((path) => overlaps(path, pathOfFolder(spec.Name)))
    if (missing) return `lacks the disk of ${missing}: mount it first`
  }
  return ''
}

/** The target sets its own files aside, so no other replica may have its data in them. */
function takenText(view: StoreView, group: VolumeGroup, toNodeId: string): string {
  const [writer] = tasksOnGroup(view, toNodeId, foldersOf(group) as VolumeGroup, 'writing')
  if (writer) return `${writer.serviceName} writes to files of its own there`
  const claims = foldersOf(group).flatMap(({ slots }) => slots)
  for (const folder of foldersOf(group)) {
    for (const other of overlapping(view, toNodeId, folder)) {
      if (other.move || other.restore) return `its ${other.spec.Name} is being moved or restored`
      const claim = other.slots.find(
        ({ service, slot }) => !claims.some((own) => own.service === service && own.slot === slot),
      )
      if (claim)
        return `its ${other.spec.Name} has the data of ${claim.service}.${claim.slot}; ${inlineCommand('volume', 'rm', '--force', volumeReference(view, other))} forgets that, and deletes no file`
    }
  }
  return ''
}
