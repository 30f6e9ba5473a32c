// Where a database server has its data, if that is a folder of a node, and where else it may start. Other programs leave such a folder when
// they must (bind-data.ts). A server waits instead, because it would create a new database on an empty folder and take writes.

import { posix } from 'node:path'
import { databaseLabel } from '../../api/database/role.ts'
import { type DatabaseSource, databaseSource } from '../../api/database/source.ts'
import { EMPTY_FOLDER, overlaps } from '../../api/mounts/bind-sources.ts'
import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import { writtenData } from '../../api/mounts/written-places.ts'
import type { Node, Service, Volume } from '../../api/objects.ts'
import { repositoryOfImage } from '../../api/validation/image-reference.ts'
import { BINDS_LABEL } from '../../api/volumes/labels.ts'
import type { VolumeSlot } from '../../api/volumes/record.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import type { StoreView } from '../store/types.ts'
import { commonContents, followsBindData, leftDirectories, writtenPaths } from './bind-data.ts'
import { taskConstraints } from './constraint.ts'
import { admits, claimsOf, formerFolders, isGivenUp, isOfStack } from './former-folders.ts'
import { slotOf } from './mount-settings.ts'
import { serviceRole, withPresentRole } from './service-role.ts'
import { replicas } from './service-settings.ts'
import { isDown, isLive, isReadyAndActive } from './slots.ts'
import { storedFolders } from './stored-folders.ts'

/**
 * Without `--delete`, the files of an earlier copy would stay. Texts give no paths with it: a source whose disk is not mounted would empty
 * the copy.
 */
export const COPY_COMMAND = 'rsync -a --delete --numeric-ids'

export interface DatabaseFolder {
  readonly slot: SlotSpec
  /** the source of the server's bind mount */
  readonly path: string
  /** the data directory: `path`, or a folder in it */
  readonly directory: string
  /** as in the role */
  readonly mayBeSmall: boolean
  readonly record: Volume
  /** undefined if the node was removed */
  readonly home: Node | undefined
  /** The operator has given the folder up. The server waits for nothing then, but still takes a copy, and no folder that it has left. */
  readonly isGivenUp: boolean
}

type Source = Pick<DatabaseSource, 'path' | 'directory' | 'place' | 'mayBeSmall'>

/**
 * The folder that the replica still needs. The scheduler, a drain, `swarm leave` and `node rm` all go by this answer.
 * @returns undefined if the slot is no database server, has no data in a folder yet, or need not wait for it
 */
export function databaseFolder(view: StoreView, slot: SlotSpec): DatabaseFolder | undefined {
  const source = dataSource(view, slot)
  const service = view.get('service', slot.serviceId)
  if (!source || slot.standsFor || !followsBindData(view, service) || isScaledAway(view, service, slot.slot))
    return undefined
  const { path, directory, mayBeSmall } = source
  const former = formerFolders(view, slot, path)
  const needed = former.filter((one) => !isGivenUp(view, slot, one, source))
  const record =
    needed.find(({ nodeId }) => admits(view.get('node', nodeId), slot)) ??
    needed[0] ??
    former.find((one) => isOfStack(slot, one) && !admits(view.get('node', one.nodeId), slot))
  // A folder that is backed up has the rules of a volume.
  if (!record || storedFolders(service, slot.slot).includes(record.spec.Name)) return undefined
  const home = view.get('node', record.nodeId)
  // A folder that has had a database and is empty now may lack only its disk.
  const isUnused = home?.description.BindContents?.[path] === EMPTY_FOLDER && !record.hasDatabase
  if (isUnused || !serviceRole(view, service.spec, { claimed: source.place })?.waitsForFolder) return undefined
  return { slot, path, directory, mayBeSmall, record, home, isGivenUp: needed.length === 0 }
}

/** The servers for which this is the folder of `databaseFolder`. A renamed one has no claim until it has run. */
export function serversOf(view: StoreView, record: Volume): readonly DatabaseFolder[] {
  if (!isFolder(record.spec.Name)) return []
  return claimsOf(record).flatMap((claim) => {
    const services = view.byName('service', claim.service) ?? (record.hasDatabase ? view.list('service') : [])
    return [services].flat().flatMap((service) => {
      const folder = databaseFolder(view, slotOf(service, claim.slot))
      return folder?.record.id === record.id ? folder : []
    })
  })
}

/** The servers that have their data in this folder, and find it on no other node. */
export function serversNeeding(view: StoreView, record: Volume): readonly DatabaseFolder[] {
  const isShared = (folder: DatabaseFolder): boolean =>
    view.list('node').some((node) => node.id !== record.nodeId && sharesFolder(folder, node))
  return serversOf(view, record).filter(
    (folder) => !folder.isGivenUp && movedTo(view, folder).length === 0 && !isShared(folder),
  )
}

/** The database folders of the node that only removed services and removed replicas claim, and that no other service has taken over. */
export function unneededFolders(view: StoreView, nodeId: string): readonly Volume[] {
  const isRemoved = (claim: VolumeSlot): boolean => {
    const service = view.byName('service', claim.service)
    return !service || isScaledAway(view, service, claim.slot)
  }
  return view
    .volumesOfNode(nodeId)
    .filter(({ hasDatabase, slots }) => hasDatabase && slots.length > 0 && slots.every(isRemoved))
    .filter((record) => serversNeeding(view, record).length === 0)
}

/**
 * Another database at the same path may be outdated, or half copied. So the server takes it only if the operator has moved the folder, or
 * has ruled out the node with its own data.
 */
export function mayStartOn(view: StoreView, folder: DatabaseFolder, node: Node): boolean {
  const { slot, home } = folder
  const isCopy = (): boolean => copiesOf(view, folder).some(({ id }) => id === node.id)
  const hasLeft = (): boolean => leftDirectories(view, slot).some(({ nodeId }) => nodeId === node.id)
  if (folder.isGivenUp)
    return copiesOf(view, folder).some(isReadyAndActive) ? isCopy() : !(mayHaveDatabase(node, folder) && hasLeft())
  if (node.id === home?.id || sharesFolder(folder, node)) return true
  if (!mayHaveDatabase(node, folder)) return false
  if (home) return !admits(home, slot) || movedTo(view, folder).some(({ id }) => id === node.id)
  return isCopy() || (isOnlyChoice(view, slot, node) && !hasLeft())
}

/**
 * The nodes to which the operator has moved the folder: its own node is drained and lacks it, and they have it as the server has left it. An
 * empty folder may be the mount point of a disk in maintenance, and a node that was down before its drain may have got its disk back.
 */
export function movedTo(view: StoreView, folder: DatabaseFolder): readonly Node[] {
  const { directory, home } = folder
  if (home?.spec.Availability !== 'drain' || !lostDirectories(home).includes(directory)) return []
  if (isDown(home) && (home.drainedAt ?? home.downSince) >= home.downSince) return []
  return unclaimedCopies(view, folder, { mayHaveLeft: true }).filter(
    ({ description }) => description.FolderCopies?.[directory] === home.description.StoppedFolders?.[directory],
  )
}

/** The data directories of stopped servers of which the node has a digest, and which it no longer finds. */
export function lostDirectories({ description: { StoppedFolders = {}, BindSources } }: Node): readonly string[] {
  return Object.keys(StoppedFolders).filter((directory) => BindSources?.[directory] === 'missing')
}

/** Tells the node's folder from one that is later created or restored in its place. */
export function folderMark({ id, description }: Node, directory: string): string {
  return `${id}/${description.LargeFolders?.[directory] ?? ''}`
}

/** Even a new database is too large for a digest, unless it `mayBeSmall`. A stored description may lack `LargeFolders`. */
export function mayHaveDatabase(
  { description: { LargeFolders, BindContents } }: Node,
  { directory, mayBeSmall }: Pick<Source, 'directory' | 'mayBeSmall'>,
): boolean {
  const digest = BindContents?.[directory]
  if (mayBeSmall && digest && digest !== EMPTY_FOLDER) return true
  return LargeFolders ? directory in LargeFolders : digest === ''
}

/** Whether both nodes report the same large folder. A network file system passes on the inode number, but not the creation time. */
export function isSameFolder(home: Node, other: Node, path: string): boolean {
  const [here, there] = [home, other].map(({ description }) => description.LargeFolders?.[path])
  return here !== undefined && (there === here || there === here.split('-')[0])
}

/** The ways to go on without the folder's node, each as a sentence without its full stop. */
export function databaseAdvice({ slot: { serviceName }, path, record, home }: DatabaseFolder): readonly string[] {
  const giveUp = isDown(home)
    ? ['volume', 'rm', '--force', `${record.nodeId}/${record.spec.Name}`]
    : ['service', 'update', '--label-add', `${BINDS_LABEL}=anywhere`, serviceName]
  return [
    `To move ${serviceName}, scale it to 0, copy ${path} to another node with its owners and modes (\`${COPY_COMMAND}\`), constrain it to that node with node.hostname==NAME and scale it up`,
    `\`${shellText(['swarmctl', ...giveUp])}\` starts it without this data`,
  ]
}

/** Where the slot has its data directory; undefined unless it is a database server in a bind mount. */
export function dataSource(view: StoreView, given: SlotSpec): Source | undefined {
  const slot = withPresentRole(view, given)
  const isGuessed = databaseLabel(slot.serviceLabels) === undefined
  return (isGuessed ? claimedSource(view, slot) : undefined) ?? databaseSource(slot)
}

/** Whether other replicas fill the service. A service at 0 replicas keeps all of its data. */
function isScaledAway(view: StoreView, { id, spec }: Service, slot: number): boolean {
  if (replicas(spec) === 0 || view.tasksOfSlot(id, slot).some(isLive)) return false
  return new Set(view.tasksOfService(id).flatMap((task) => (isLive(task) ? task.slot : []))).size >= replicas(spec)
}

/** The nodes with a database in the server's directory that may be its own. After a move, only those with the same data count. */
function copiesOf(view: StoreView, folder: DatabaseFolder): readonly Node[] {
  const { record, directory } = folder
  const { exactCopies } = record
  if (exactCopies)
    return unclaimedCopies(view, folder, { mayHaveLeft: true }).filter((node) =>
      exactCopies.includes(folderMark(node, directory)),
    )
  const outdated = view.volumesNamed(record.spec.Name).flatMap(({ outdatedFolders = [] }) => outdatedFolders)
  return unclaimedCopies(view, folder, { mayHaveLeft: false }).filter(
    (node) => !outdated.includes(folderMark(node, directory)),
  )
}

/**
 * The nodes with a database in the server's directory that no service claims.
 * With `mayHaveLeft`, the earlier claims of the server and its sidecars do not count, because a digest shows what the folder has now.
 */
function unclaimedCopies(
  view: StoreView,
  folder: DatabaseFolder,
  { mayHaveLeft }: { readonly mayHaveLeft: boolean },
): readonly Node[] {
  const { slot, path, record } = folder
  // A sidecar that shared the folder leaves a drained node before the server does.
  const sidecars = claimsOf(record).flatMap(({ service }) => (service === slot.serviceName ? [] : service))
  const isOfOther = ({ service }: VolumeSlot): boolean =>
    !sidecars.includes(service) && view.byName('service', service) !== undefined
  const isForeign = (claim: VolumeSlot): boolean =>
    !mayHaveLeft ||
    !(sidecars.includes(claim.service) || (claim.service === slot.serviceName && claim.slot === slot.slot))
  const isClaimed = (other: Volume): boolean =>
    other.hasDatabase
      ? overlaps(other.spec.Name, path) && claimsOf(other).some(isForeign)
      : other.spec.Name === path && claimsOf(other).some(isOfOther)
  return view
    .list('node')
    .filter((node) => node.id !== record.nodeId && mayHaveDatabase(node, folder) && admits(node, slot))
    .filter(({ id }) => !view.volumesOfNode(id).some(isClaimed))
}

/** Whether a constraint names this node. A broader one shows no intent, because it may leave one node only since another was removed. */
function isOnlyChoice(view: StoreView, slot: SlotSpec, { id }: Node): boolean {
  const namesNode = taskConstraints(slot).some(
    ({ key, operator }) => operator === '==' && ['node.id', 'node.hostname'].includes(key.toLowerCase()),
  )
  return namesNode && view.list('node').every((node) => node.id === id || !admits(node, slot))
}

/** What a node has found out about the slot's image. The claim keeps that through a scale to 0, `stack rm` and a new name. */
function claimedSource(view: StoreView, slot: SlotSpec): Source | undefined {
  const { Image = '', Command = [], Args = [] } = slot.spec.ContainerSpec ?? {}
  const records = writtenPaths(slot).flatMap((path) => view.volumesNamed(path))
  const claimsIn = (list: 'slots' | 'leftBy'): readonly (VolumeSlot & { readonly path: string })[] =>
    records.flatMap((record) =>
      (record[list] ?? []).flatMap((claim) => (claim.slot === slot.slot ? { ...claim, path: record.spec.Name } : [])),
    )
  const isOwn = ({ service }: VolumeSlot): boolean => service === slot.serviceName
  const isFormer = ({ service, image = '' }: VolumeSlot): boolean =>
    !view.byName('service', service) &&
    repositoryOfImage(image) === repositoryOfImage(Image) &&
    Command.length + Args.length === 0
  const held = claimsIn('slots')
  const claims = [held.filter(isOwn), claimsIn('leftBy').filter(isOwn), held.filter(isFormer)].find(
    ({ length }) => length > 0,
  )
  const { path = '', database: directory } = claims?.find(({ database }) => database) ?? {}
  const mount = directory && writtenData(slot).find(({ place }) => place === path)?.mount
  if (!directory || !mount) return undefined
  return { path, directory, place: { mount, path: posix.relative(path, directory) }, mayBeSmall: false }
}

/** A network file system with files counts, because the node with the data may serve it. A stored description may lack `LargeFolders`. */
function sharesFolder({ home, path, directory, record }: DatabaseFolder, node: Node): boolean {
  const { BindSources, LargeFolders } = node.description
  if (BindSources?.[directory] === 'network') return !LargeFolders || directory in LargeFolders
  if (home && isSameFolder(home, node, directory)) return true
  return !record.hasDatabase && Boolean(home && commonContents(home, node, { path, isCreated: false }))
}
