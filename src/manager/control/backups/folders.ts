// Lists the folders and files that backups include, with their sizes. Below the level of the default, it lists those that they will gain.

import { type FolderLook, isTooLarge } from '../../../api/backups/folder-look.ts'
import type { FolderJson } from '../../../api/backups/json.ts'
import { EMPTY_FOLDER } from '../../../api/mounts/bind-sources.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Service } from '../../../api/objects.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { canMeasure } from '../../backups/default-looks.ts'
import { eachNode } from '../../backups/each-node.ts'
import { measureFolders, recordLooks } from '../../backups/measure-folders.ts'
import { repositoryOf } from '../../backups/repository.ts'
import type { StoreView } from '../../store/types.ts'
import { defaultFolders, isDefaultFolder, labelledFolders, slotsUsing } from '../../tasks/default-folders.ts'
import { isRunning } from '../../tasks/slots.ts'
import { isForeignFolder } from '../../tasks/stored-folders.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { lacksDisk } from '../../volumes/restores/folder-targets.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'

interface Folder {
  readonly nodeId: string
  readonly path: string
  readonly services: readonly string[]
  readonly isByDefault: boolean
  readonly look?: FolderLook | undefined
}

/** A user waits for the list, so a large folder gets the size that was counted by then. */
const LIMITS = { maxBytes: Number.MAX_SAFE_INTEGER, withinMs: 5_000 }

/** Empty while backups are off. */
export async function foldersJson(context: MaintenanceContext): Promise<readonly FolderJson[]> {
  return jsonOf(context.view, await measured(context))
}

/** The same, and records what the nodes have found, so that `status` knows it before the first run. */
export async function surveyFolders(context: MaintenanceContext): Promise<readonly FolderJson[]> {
  const { view } = context
  const folders = await measured(context)
  const repository = repositoryOf(view)
  const looks = folders.flatMap(({ nodeId, path, look }) =>
    view
      .volumesOfNode(nodeId)
      .filter((volume) => isDefaultFolder(view, volume) && pathOfFolder(volume.spec.Name) === path)
      .flatMap((volume) => (look ? [[volume, look] as const] : [])),
  )
  if (repository) await recordLooks({ ...context, repository }, '', looks)
  return jsonOf(view, folders)
}

async function measured(context: MaintenanceContext): Promise<readonly Folder[]> {
  const { view } = context
  const repository = repositoryOf(view)
  if (!repository) return []
  const byNode = [...groupBy(foldersOf(view), ({ nodeId }) => nodeId)]
  const found: Folder[] = []
  await eachNode(
    byNode,
    async ([nodeId, folders]) => {
      const paths = folders.map(({ path }) => path)
      const looks = canMeasure(view.get('node', nodeId))
        ? await measureFolders({ ...context, repository }, nodeId, paths, LIMITS).catch(() => [])
        : []
      found.push(...folders.map((folder, at) => ({ ...folder, look: looks[at] })))
    },
    byNode.length,
  )
  return found
}

/** Below the level of the default, a folder may have no record, so the running tasks count too. */
function foldersOf(view: StoreView): readonly Folder[] {
  const ofSlot = (nodeId: string, service: Service | undefined, slot: number): readonly Folder[] => {
    const named = (names: readonly string[], isByDefault: boolean): readonly Folder[] =>
      names.map((name) => ({ nodeId, path: pathOfFolder(name), services: [service?.spec.Name ?? ''], isByDefault }))
    return [...named(labelledFolders(view, service, slot), false), ...named(defaultFolders(service, slot), true)]
  }
  const ofTasks = view
    .list('task')
    .filter((task) => isRunning(task) && task.spec.ContainerSpec?.Mounts?.length)
    .flatMap(({ nodeId, serviceId, slot }) => ofSlot(nodeId, view.get('service', serviceId), slot))
  const ofRecords = view
    .list('volume')
    .filter(({ spec }) => isFolder(spec.Name))
    .flatMap((volume) =>
      slotsUsing(view, volume)
        .flatMap(({ service, slot }) => ofSlot(volume.nodeId, service, slot))
        .filter(({ path }) => path === pathOfFolder(volume.spec.Name)),
    )
  return [...groupBy([...ofTasks, ...ofRecords], ({ nodeId, path }) => `${nodeId}/${path}`).values()]
    .map((uses) => ({
      ...uses[0]!,
      services: [...new Set(uses.flatMap(({ services }) => services))].sort(compareText),
      isByDefault: uses.every(({ isByDefault }) => isByDefault),
    }))
    .filter(({ nodeId, path }) => !isForeignFolder(view.get('node', nodeId), path))
}

function jsonOf(view: StoreView, folders: readonly Folder[]): readonly FolderJson[] {
  return folders
    .flatMap(({ nodeId, path, services, isByDefault, look }): readonly FolderJson[] => {
      const node = view.get('node', nodeId)
      const named = { Node: nodeName(view, nodeId), Name: path, Services: services, ByDefault: isByDefault }
      if (lacksDisk(node, path)) return [named]
      const isEmpty = look ? look.kind === 'empty' : node?.description.BindContents?.[path] === EMPTY_FOLDER
      if (isEmpty) return isByDefault ? [] : [{ ...named, SizeBytes: 0 }]
      if (look?.kind === 'unstorable' && isByDefault) return []
      if (look?.kind !== 'data' && look?.kind !== 'unfinished') return [named]
      return [
        {
          ...named,
          SizeBytes: look.sizeBytes,
          ...(look.kind === 'unfinished' && { IsLowerBound: true }),
          ...(isByDefault && isTooLarge(look) && { NeedsChoice: true }),
        },
      ]
    })
    .sort((a, b) => compareText(a.Node, b.Node) || compareText(a.Name, b.Name))
}
