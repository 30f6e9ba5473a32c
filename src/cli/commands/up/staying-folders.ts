// Plans what the cluster must remember of the data paths that stay in Compose's folders.

import { isDeepStrictEqual } from 'node:util'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import type { NodePathJson, VolumeJson, VolumeSourceRequest } from '../../../api/volumes/json.ts'
import { isClaimOf } from '../../../api/volumes/record.ts'
import { folderIdOf } from '../../../lib/files/folder-id.ts'
import { areNested, isInFolder } from '../../../lib/files/local-path.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { scopedName } from '../../compose/names.ts'
import { noteMovedIn, readMovedIn } from '../../docker/moved-in.ts'
import { CliError } from '../../line/cli-error.ts'
import { rememberSource } from '../stack/fill-volumes.ts'
import type { FolderPlace } from './compose-folders.ts'
import type { DataSite } from './data-site.ts'
import { readSmallFolder, seenFolder } from './folder-state.ts'
import { nodePaths, pathAt } from './node-paths.ts'
import { hasContents, type MountedPath } from './project-paths.ts'

export type StayingPath = MountedPath & { readonly folder: FolderPlace }

export interface StayingPlan {
  readonly warnings: readonly string[]
  apply(): Promise<void>
}

export function stayingPaths(paths: readonly MountedPath[]): readonly StayingPath[] {
  return paths.filter((path): path is StayingPath => path.folder !== undefined)
}

/** The record that says where the folder is now; undefined before the first `up`. */
export function folderRecord(stack: string, path: string, volumes: readonly VolumeJson[]): VolumeJson | undefined {
  // Only a folder that no project has kept lacks `Stacks`.
  const isOwn = ({ Stacks, Slots }: VolumeJson): boolean =>
    Stacks?.includes(stack) ?? Slots.some((service) => isClaimOf(stack, { service }))
  return volumes.find((volume) => isFolder(volume.Name) && volume.Name === path && isOwn(volume))
}

/** For admins. Changes nothing. @throws {CliError} if a node does not answer */
export async function planStaying(site: DataSite): Promise<StayingPlan> {
  const { context, flags, change, movedIn } = site
  const stored = movedIn.Folders ?? []
  const client = await context.client()
  const staying = stayingPaths(change.paths).map((path) => {
    const before = stored.find(({ Name, IsInVolume }) => Name === path.name && !IsInVolume)
    const NodeID = folderRecord(change.stack, path.folder.Path, change.volumes)?.NodeID ?? homeOf(site, path)
    const isAsked = !before || flags.list('use-volume').includes(path.folder.Path)
    return { path, before, isAsked, place: { Path: path.folder.Path, NodeID } }
  })
  const found = await nodePaths(
    client,
    staying.flatMap(({ isAsked, place }) => (isAsked ? place : [])),
  )
  const planned = staying.map(({ path, before, isAsked, place }) => {
    const there = isAsked ? pathAt(found, place) : undefined
    return { path, there: before ? undefined : there, entry: entryOf(site, path, before, there) }
  })
  const added = planned.flatMap(({ path, there }) => (there ? { path, there } : []))
  const left = stored.filter(
    ({ Name, Path }) =>
      flags.list('leave-volume').includes(Path) && change.paths.some(({ name, volume }) => name === Name && volume),
  )
  const entries = [...planned.map(({ entry }) => entry), ...left.map((one) => ({ ...one, IsInVolume: true }))]
  return {
    warnings: added.flatMap(({ path, there }) =>
      isItself(path, there) || !hasContents(path)
        ? []
        : printable(
            `${path.name} of this checkout is not used: the data stays in ${there.Path} on ${there.Node}, so keep that folder`,
          ),
    ),
    apply: async () => {
      // Without a claim, a task would not wait for the folder's node, so the claims come first.
      for (const { path, there } of added) await claim(site, path, there)
      if (entries.every((entry) => stored.some((one) => hasFieldsOf(one, entry)))) return
      const { Folders = [] } = await readMovedIn(client, change.stack)
      const others = Folders.filter(({ Name }) => !entries.some((entry) => entry.Name === Name))
      await noteMovedIn(client, change.stack, { Folders: [...others, ...entries] })
    },
  }
}

/** The leader adds fields of its own when it carries the data, and stores none that is undefined. */
function hasFieldsOf(stored: ComposeFolder, entry: ComposeFolder): boolean {
  return (Object.keys(entry) as (keyof ComposeFolder)[]).every((key) => isDeepStrictEqual(stored[key], entry[key]))
}

/** A path inside or around another folder is where that one is now. */
function homeOf({ change }: DataSite, { path, folder }: StayingPath): string {
  const overlapping = stayingPaths(change.paths).filter((one) => areNested(one.path, path))
  const [record] = overlapping.flatMap((one) => folderRecord(change.stack, one.folder.Path, change.volumes) ?? [])
  return record?.NodeID ?? folder.NodeID
}

/** A profile that is not active hides mounts, so a later `up` never takes a writer or a lock away. */
function entryOf(
  { change }: DataSite,
  { name, path, uses, folder, hasInputs = false }: StayingPath,
  before: ComposeFolder | undefined,
  there: NodePathJson | undefined,
): ComposeFolder {
  const known = there ?? before
  if (!known)
    throw new CliError(`the node with ${printable(folder.Path)} does not answer: try again. Nothing was changed.`)
  const hasMounts = change.paths.some((other) => other.path !== path && isInFolder(path, other.path))
  return {
    Name: name,
    Path: folder.Path,
    NodeID: before?.NodeID ?? known.NodeID,
    RealPath: known.RealPath,
    LastLink: known.LastLink,
    FolderID: known.FolderID,
    IsFile: known.IsFile,
    IsReadOnly: uses.every(({ mount }) => mount.read_only) && before?.IsReadOnly !== false,
    IsLocking: before?.IsLocking === true || hasInputs || hasMounts,
    IsInVolume: false,
  }
}

function isItself({ path }: MountedPath, { FolderID }: NodePathJson): boolean {
  return FolderID === folderIdOf(path)
}

/** Also for the services that this `up` leaves out, which must find their data later. Readers claim it only if nobody writes. */
async function claim(site: DataSite, mounted: StayingPath, there: NodePathJson): Promise<void> {
  const { context, change, installation } = site
  const client = await context.client()
  const writers = mounted.uses.filter(({ mount }) => !mount.read_only)
  const names = (writers.length > 0 ? writers : mounted.uses).map(({ service }) => scopedName(change.stack, service))
  for (const Service of new Set(names)) {
    // Compose may have run the project's services on several nodes, each with its own folder.
    const container = installation.containers.find(({ service, node }) => service === Service && node !== '')
    const isElsewhere = container?.node !== there.Node && container?.mounts.some(({ Source }) => Source === there.Path)
    const body = { Name: there.Path, Node: isElsewhere ? container?.node : there.NodeID, Slots: [{ Service, Slot: 1 }] }
    await client.text('POST', '/swarmd/volume-claims', { body })
  }
  const source = { ...baseline(mounted, there, isItself(mounted, there) ? context.clock.wallMs() : 0), IsFill: true }
  await rememberSource(client, `${there.NodeID}/${there.Path}`, source)
}

/** What later tells the edits of another checkout from the files that the project has always had. A large folder is not listed for it. */
function baseline(mounted: StayingPath, { Path, FolderID }: NodePathJson, seenMs: number): VolumeSourceRequest {
  const state = seenMs > 0 && hasContents(mounted) ? readSmallFolder(mounted.path, seenMs) : undefined
  return { ...(state ? seenFolder(state) : { SeenAt: formatTime(seenMs) }), Path, FolderID }
}
