// Finds the folders that Compose had on a node, and that a volume has replaced without a carry, as in a project that 0.9.0 has moved. Such
// a folder gets an entry in its stack's record, from which `status` reports it and `up` can carry the data back. Pure.

import { hasFeature, LEVELS } from '../../../api/feature-levels.ts'
import { LIMITS } from '../../../api/limits.ts'
import { MAX_BIND_SOURCE_LENGTH, MAX_BIND_SOURCES } from '../../../api/mounts/bind-sources.ts'
import { isStorableFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Volume } from '../../../api/objects.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import { FILLED_FROM_LABEL } from '../../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { FoundSource, SourceQuery } from '../../../api/volumes/carry.ts'
import { fileVolume, folderVolume } from '../../../api/volumes/project-names.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { foldersOfStack } from '../../tasks/compose-folders.ts'
import { storingFolders, withoutLeftover } from '../records/compose-folder-edits.ts'
import { isKept } from '../records/volume-users.ts'

export function sourceQueries(view: StoreView, node: Node): readonly SourceQuery[] {
  if (!hasFeature(view.cluster(), 'movedIn') || (node.olderLevel ?? Infinity) < LEVELS.movedIn) return []
  const known = view
    .list('stack')
    .flatMap(({ name: project, movedIn }) =>
      (movedIn?.Folders ?? [])
        .filter(({ IsInVolume, Leftover }) => IsInVolume && Leftover?.NodeID === node.id)
        .map(({ Volume: volume = '', Path: path }) => ({ volume, project, path, folderId: '', isKnown: true })),
    )
  const open = view.list('volume').flatMap((volume) => queryOf(view, volume) ?? [])
  return [...known, ...open].slice(0, MAX_BIND_SOURCES)
}

/** @param answer the node's, which is not trusted */
export function outdatedFolderChanges(
  view: StoreView,
  node: Node,
  answer: unknown,
  context: ReconcileContext,
): Transaction {
  const found: readonly (FoundSource | undefined)[] = Array.isArray(answer) ? answer.slice(0, MAX_BIND_SOURCES) : []
  const changed = new Map<string, ComposeFolder[]>()
  for (const { volume, project, isKnown } of sourceQueries(view, node)) {
    const source = found.find((one) => one?.volume === volume)
    if (!source) continue
    const [stored, own] = [foldersOfStack(view, project), changed.get(project) ?? []]
    if (isKnown && !source.exists)
      own.push(...stored.filter((one) => one.Volume === volume && one.Leftover).map(withoutLeftover))
    const entry = isKnown ? undefined : entryOf(view, node, project, source)
    const isNew = entry && !stored.some(({ Name }) => Name === entry.Name)
    if (isNew && stored.length + own.length < LIMITS.composeFolders) own.push(entry)
    changed.set(project, own)
  }
  return [...changed].flatMap(([project, folders]) => storingFolders(view, project, folders, context))
}

function queryOf(view: StoreView, volume: Volume): SourceQuery | undefined {
  const { spec, source, slots, usedAt } = volume
  const project = spec.Labels[STACK_LABEL] ?? ''
  const isOfPath = ['dir-', 'file-'].some((start) => spec.Name.startsWith(`${project}_${start}`))
  if (!isOfPath || isKept(volume) || (slots.length === 0 && usedAt === '')) return undefined
  if (foldersOfStack(view, project).some(({ Volume }) => Volume === spec.Name)) return undefined
  // Without Compose's containers, only this label tells a project that has moved in from one whose folder has merely filled a volume.
  const hasMoved = view.servicesOfStack(project).some((one) => one.spec.Labels?.[SERVICE.formerHostnames.label])
  const folderId = (hasMoved && source?.FolderID) || ''
  return { volume: spec.Name, project, path: source?.Path ?? '', folderId, isKnown: false }
}

function entryOf(view: StoreView, node: Node, project: string, source: FoundSource): ComposeFolder | undefined {
  const { volume: Volume } = source
  const [Path, RealPath] = [String(source.path), String(source.realPath)]
  const IsFile = Volume.startsWith(`${project}_file-`)
  const plain = `./${Volume.slice(project.length)
    .replace(/^_\w+-/, '')
    .replaceAll('.', '/')}`
  const Name = [view.volumesNamed(Volume)[0]?.spec.Labels[FILLED_FROM_LABEL] ?? '', String(source.name), plain].find(
    (name) =>
      name.length <= MAX_BIND_SOURCE_LENGTH && `${project}_${(IsFile ? fileVolume : folderVolume)(name)}` === Volume,
  )
  if (!Name || ![Path, RealPath].every(isStorableFolder)) return undefined
  const Leftover = { NodeID: node.id, IsDue: false }
  // The `up` that carries the data back knows what a deployer may do with the folder.
  const rights = { IsReadOnly: true, IsLocking: false }
  return {
    Name,
    Path,
    RealPath,
    FolderID: '',
    NodeID: node.id,
    IsFile,
    ...rights,
    IsInVolume: true,
    Volume,
    ...(source.exists && { Leftover }),
  }
}
