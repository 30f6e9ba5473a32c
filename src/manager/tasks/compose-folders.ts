// The folders in which a project's data has stayed when it moved in from Compose. All tasks of the project share one such folder, as
// Compose's containers did, so the rules for it are stricter than for a path that each node may have (folder-ties.ts).

import { bindSources, isWithin } from '../../api/mounts/bind-sources.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Task, Volume } from '../../api/objects.ts'
import { type ComposeFolder, rootOf } from '../../api/rbac/moved-in.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { labelledToStay } from '../../api/volumes/labels.ts'
import { isClaimOf } from '../../api/volumes/record.ts'
import type { RealPath } from '../../api/worker-task.ts'
import type { StoreView } from '../store/types.ts'

/** Also those whose data is in a volume by now. */
export function foldersOfStack(view: StoreView, stack: string | undefined): readonly ComposeFolder[] {
  return (stack === undefined ? undefined : view.byName('stack', stack)?.movedIn?.Folders) ?? []
}

export function composeFolders(view: StoreView, stack: string | undefined): readonly ComposeFolder[] {
  return foldersOfStack(view, stack).filter(({ IsInVolume }) => !IsInVolume)
}

/** A claim from before its service's first task names no stack, so the stacks' own records must have the folder then. */
export function stacksOfFolder(view: StoreView, { spec, slots }: Volume): readonly string[] {
  const having = view
    .list('stack')
    .flatMap(({ name }) => (composeFolders(view, name).some(({ Path }) => Path === spec.Name) ? name : []))
  const named = slots.flatMap((claim) => claim.stack ?? having.filter((stack) => isClaimOf(stack, claim)))
  return [...new Set(named)].filter((stack) => stack !== '')
}

/** The folders that keep the slot on their node. Only the service's own label lets it go: that of the cluster is for paths of the nodes. */
export function heldComposeFolders(view: StoreView, slot: SlotSpec): readonly ComposeFolder[] {
  const own = boundFolders(view, slot)
  if (own.length === 0) return []
  const labels = view.byName('service', slot.serviceName)?.spec.Labels ?? slot.serviceLabels
  return labelledToStay(true, {}, labels, undefined) === false ? [] : own
}

/** The value of `AssignmentMarks.realPaths`. */
export function realPathsOf(view: StoreView, task: Task): readonly RealPath[] {
  return boundFolders(view, task).map((folder) => ({
    path: folder.Path,
    realPath: folder.RealPath,
    // Another node may have links of its own above the project, such as /srv.
    ...(folder.NodeID !== task.nodeId && { root: rootOf(folder) }),
  }))
}

function boundFolders(view: StoreView, slot: SlotSpec): readonly ComposeFolder[] {
  if (!slot.spec.ContainerSpec?.Mounts?.length) return []
  const folders = composeFolders(view, slot.serviceLabels[STACK_LABEL])
  const sources = folders.length > 0 ? bindSources(slot) : []
  return folders.filter(({ Path }) => sources.some(({ path }) => isWithin(path, Path)))
}
