// A writable bind mount with contents is its replica's data, and the replica waits for it as for a volume. This decides which folders tie
// a slot, from the slot's claims and the nodes' reports. A folder that a label always ties has the rules of volumes/claims/ instead.

import { databaseLabel } from '../../api/database/role.ts'
import { hasFeature, LEVELS } from '../../api/feature-levels.ts'
import { EMPTY_FOLDER, overlaps } from '../../api/mounts/bind-sources.ts'
import { type DataFolder, dataFolders, writtenFolders } from '../../api/mounts/data-folders.ts'
import { dataMounts, type SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { Node, Service, Task, Volume } from '../../api/objects.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { VolumeSlot } from '../../api/volumes/record.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import type { StoreView } from '../store/types.ts'
import { folderMark, hasSameFolder, hasShareAt, isOnShare } from './bind-data.ts'
import { heldComposeFolders } from './compose-folders.ts'
import { dependsOnNodeState, nodeMeets, nodeSuitsTask, taskConstraints } from './constraint.ts'
import { slotOf } from './mount-settings.ts'
import { serviceRole } from './service-role.ts'
import { replicas, serviceKind } from './service-settings.ts'
import { isDown, isLive, isReadyAndActive, mayRun } from './slots.ts'

/** A slot, or a task as its replica (`asItsReplica`). */
type Replica = SlotSpec & Pick<Task, 'oneOff'>

type ClaimList = 'slots' | 'leftBy'

export interface FolderClaim {
  readonly folder: DataFolder
  readonly record: Volume
  /** the slot's own claim, or the one that it inherits from a removed service */
  readonly claim: VolumeSlot
}

/** The folders that the slot may have written to, whether they tie it or not. Its own claims come first, the oldest first. */
export function folderClaims(view: StoreView, slot: Replica): readonly FolderClaim[] {
  return claimedFolders(view, slot).flatMap((folder) => {
    const claimsIn = (records: readonly Volume[], list: ClaimList, counts: (name: string) => boolean): FolderClaim[] =>
      records.flatMap((record) => {
        const claim = record[list]?.find((one) => one.slot === slot.slot && counts(one.service))
        return claim && overlaps(record.spec.Name, folder.path) ? { folder, record, claim } : []
      })
    const isOwn = (name: string): boolean => name === slot.serviceName
    const own = claimsIn(view.volumesOfSlot(slot.serviceName, slot.slot), 'slots', isOwn)
    if (own.length > 0) return own.sort((a, b) => compareText(a.claim.since ?? '', b.claim.since ?? ''))
    // A one-off command never goes on without the data, because it would succeed without doing its work.
    const left = slot.oneOff ? claimsIn(view.volumesLeftBy(slot.serviceName), 'leftBy', isOwn) : []
    if (left.length > 0) return left
    return claimsIn(view.volumesNamed(folder.path), 'slots', (name) => !view.byName('service', name))
      .filter((one) => mayInherit(view, slot, one))
      .sort((a, b) => compareText(b.record.usedAt, a.record.usedAt))
  })
}

/** A slot that has data takes no folder of another stack on another node, because it could then run on neither. A database waits. */
function mayInherit(view: StoreView, slot: Replica, { record, claim }: FolderClaim): boolean {
  if ((claim.stack && claim.stack === slot.serviceLabels[STACK_LABEL]) || isOfDatabase(view, slot, record)) return true
  const isData = ({ spec: { Name } }: Volume): boolean =>
    dataMounts(slot).some(({ name, isBind }) => !isBind && name === Name) ||
    dataFolders(slot).some(({ path }) => overlaps(path, Name))
  const own = view.volumesOfSlot(slot.serviceName, slot.slot).filter((one) => one.storage !== 'shared' && isData(one))
  return own.length === 0 || own.some(({ nodeId }) => nodeId === record.nodeId)
}

/** The slot's folders that no label always ties, by the labels that its service has now. Only replicas have slots that outlast tasks. */
export function claimedFolders(view: StoreView, slot: Replica): readonly DataFolder[] {
  if (!slot.spec.ContainerSpec?.Mounts?.length) return []
  const service = view.byName('service', slot.serviceName)
  if (service ? serviceKind(service.spec) !== 'replicated' || service.schedule : slot.slot === 0) return []
  const serviceLabels = service ? (service.spec.Labels ?? {}) : slot.serviceLabels
  const folders = writtenFolders({ ...slot, serviceLabels }, view.cluster()?.spec.Labels)
  return folders
    .filter(({ ties }) => ties !== 'always')
    .map((one) => (!one.isLog && isOfCompose(view, slot, one.path) ? { ...one, ties: 'with-contents' } : one))
}

/** The folders that keep the slot's next task from some nodes. `hasFolder` tells from which. */
export function folderTies(view: StoreView, slot: Replica): readonly FolderClaim[] {
  return firstOfEach(
    folderClaims(view, slot).filter(
      (one) => holds(view, slot, one) && (!isUnused(view, slot, one) || isPinned(view, slot, one)),
    ),
  )
}

/** Whether the slot finds its data on the node: that is the folder's node, or one with the same files. */
export function hasFolder(view: StoreView, slot: Replica, tie: FolderClaim, node: Node): boolean {
  return node.id === tie.record.nodeId || (!isPinned(view, slot, tie) && hasSame(view, slot, tie, node))
}

/** The slot's own folders in whose place a task on the node has those of another replica. */
export function borrowedFolders(view: StoreView, slot: Replica, nodeId: string): readonly Volume[] {
  const node = view.get('node', nodeId)
  const isOfOther = (claim: VolumeSlot): boolean => claim.service === slot.serviceName && claim.slot !== slot.slot
  return heldFolders(view, slot)
    .filter((one) => one.record.nodeId !== nodeId && !(node && hasSame(view, slot, one, node)))
    .map(({ record }) => record)
    .filter((record) => !mayLeave(view, slot, record) && view.volumeAt(nodeId, record.spec.Name)?.slots.some(isOfOther))
}

/** Whether the replica would have to wait without the folder's node. A drain, `swarm leave` and `node rm` go by this answer. */
export function needsFolder(view: StoreView, service: Service, slot: number, record: Volume): boolean {
  const isMeant = (one: FolderClaim): boolean => one.record.id === record.id
  return !mayLeave(view, slotOf(service, slot), record) && neededFolders(view, service, slot).some(isMeant)
}

/** The folders that the replica finds on no other node. Below level 18, these are the ones for which it will wait from that level on. */
export function neededFolders(view: StoreView, service: Service, slot: number): readonly FolderClaim[] {
  const spec = slotOf(service, slot)
  const held = heldFolders(view, spec)
  if (held.length === 0 || isScaledAway(view, service, slot)) return []
  const others = view.list('node').filter((node) => isReadyAndActive(node) && nodeSuitsTask(node, spec))
  return held.filter((one) => !others.some((node) => node.id !== one.record.nodeId && hasSame(view, spec, one, node)))
}

/** Whether a deliberate act has let the slot go on without the folder. */
export function isGivenUp(view: StoreView, slot: Replica, { folder, record, claim }: FolderClaim): boolean {
  if (folder.ties === 'never' || record.retiredNode) return true
  if (isOfCompose(view, slot, record.spec.Name)) return false
  const home = view.get('node', record.nodeId)
  const mayRuleOut = !slot.oneOff && (hasFeature(view.cluster(), 'folderData') || !isOfDatabase(view, slot, record))
  if (mayRuleOut && isRuledOut(view, slot, claim, home)) return true
  if (claim.serviceId === '' || view.get('service', claim.serviceId) || !home || isDown(home)) return false
  // The claim is a removed service's.
  if (home.description.BindSources?.[record.spec.Name] === 'missing' && knowsDisk(view, record)) return true
  const isOfOtherStack = (claim.stack ?? '') !== (slot.serviceLabels[STACK_LABEL] ?? '')
  return isOfOtherStack && (home.spec.Availability === 'drain' || !nodeSuitsTask(home, slot))
}

/** Two servers must not run on one directory, so a replica of a database borrows no folder or volume. */
export function isOfDatabase(view: StoreView, { serviceName }: SlotSpec, { slots, hasDatabase }: Volume): boolean {
  const { spec = {} } = view.byName('service', serviceName) ?? {}
  if (databaseLabel(spec.Labels) === 'none') return false
  const wasFound = hasDatabase || slots.some(({ database }) => database)
  return wasFound || serviceRole(view, spec)?.place !== undefined
}

/** Below level 18, any program but a database leaves its folder when it must, as under a leader of 0.9.0. */
export function mayLeave(view: StoreView, slot: SlotSpec, record: Volume): boolean {
  return !hasFeature(view.cluster(), 'folderData') && !isOfDatabase(view, slot, record)
}

/** Whatever its labels say, a service starts on the data that was restored for it. */
export function awaitsFirstUse({ restore, restored, usedAt }: Volume): boolean {
  return restore !== undefined || (restored !== undefined && usedAt <= restored.at)
}

export function hadContents(record: Volume): boolean {
  return Boolean(record.hadContents || record.hasDatabase)
}

/** Whether other replicas fill the service. A service at 0 replicas keeps all of its data. */
export function isScaledAway(view: StoreView, { id, spec }: Service, slot: number): boolean {
  if (replicas(spec) === 0 || view.tasksOfSlot(id, slot).some(isLive)) return false
  return new Set(view.tasksOfService(id).flatMap((task) => (isLive(task) ? task.slot : []))).size >= replicas(spec)
}

/** The `folderMark` of the folder's node. Empty for a folder that looks emptied, but may lack only its disk. */
export function markOf(view: StoreView, record: Volume): string {
  const home = view.get('node', record.nodeId)
  if (!home) return record.lastMark ?? ''
  const mark = folderMark(home, record.spec.Name)
  return mark === EMPTY_FOLDER && hadContents(record) && !knowsDisk(view, record) ? '' : mark
}

function heldFolders(view: StoreView, slot: Replica): readonly FolderClaim[] {
  return firstOfEach(folderClaims(view, slot).filter((one) => holds(view, slot, one) && !isUnused(view, slot, one)))
}

function holds(view: StoreView, slot: Replica, one: FolderClaim): boolean {
  const { record } = one
  if (isReplacing(record)) return true
  const home = view.get('node', record.nodeId)
  // The node of an imported folder may have yet to join. The others tell whether the path is shared storage.
  if (record.awaits === 'node' && hasShareAt(view, record.spec.Name)) return false
  if (isOnShare(view, home, record.spec.Name) || isGivenUp(view, slot, one)) return false
  return slot.oneOff !== undefined || !mayLeave(view, slot, record) || mayReturn(view, slot, home)
}

/** A task that may leave its folder follows its named volumes, because it could otherwise run on no node. */
function mayReturn(view: StoreView, slot: SlotSpec, home: Node | undefined): boolean {
  if (!home || home.spec.Availability === 'drain' || !nodeSuitsTask(home, slot)) return false
  const names = dataMounts(slot).flatMap(({ name, isBind }) => (isBind ? [] : name))
  return !view
    .volumesOfSlot(slot.serviceName, slot.slot)
    .some(({ spec, nodeId }) => nodeId !== home.id && names.includes(spec.Name))
}

/** While an update may still roll back, a slot claims both its earlier folder and its new one. */
function firstOfEach(claims: readonly FolderClaim[]): readonly FolderClaim[] {
  return claims.filter(
    ({ folder, record }, at) =>
      !claims
        .slice(0, at)
        .some((other) => other.record === record || (other.folder === folder && other.record.nodeId !== record.nodeId)),
  )
}

/**
 * The constraints that the folder's node has met. A claim from 0.9.0 does not have them, so the present ones count. After a removal they
 * may be new, but that is certain only for those that no change of the node can break.
 */
export function metConstraints(view: StoreView, slot: SlotSpec, claim: VolumeSlot): readonly string[] {
  if (claim.constraints) return claim.constraints
  const isOfRemoved = claim.serviceId !== '' && !view.get('service', claim.serviceId)
  return taskConstraints(slot).flatMap((one) => (isOfRemoved && !dependsOnNodeState(one) ? [] : one.text))
}

/** Of a removed node, nothing is known but that a constraint which names a node means another one. */
function isRuledOut(view: StoreView, slot: SlotSpec, claim: VolumeSlot, home: Node | undefined): boolean {
  const met = metConstraints(view, slot, claim)
  const added = taskConstraints(slot).filter(({ text }) => !met.includes(text))
  if (home) return !nodeMeets(home, added)
  return added.some(
    ({ key, operator }) => operator === '==' && ['node.id', 'node.hostname'].includes(key.toLowerCase()),
  )
}

/** The host's backups expect such a folder on its node, even while it is empty, and a constraint does not release it. */
function isOfCompose(view: StoreView, slot: Replica, path: string): boolean {
  return heldComposeFolders(view, slot).some(({ Path }) => Path === path)
}

/** Whether the folder is empty, and has always been. */
function isUnused(view: StoreView, slot: Replica, { record, claim }: FolderClaim): boolean {
  if (isOfCompose(view, slot, record.spec.Name)) return false
  return !claim.isChosen && !hadContents(record) && !isReplacing(record) && markOf(view, record) === EMPTY_FOLDER
}

/** An emptied folder is the same only as another empty one: files at its path on another node may be an outdated copy. */
function hasSame(view: StoreView, slot: Replica, { folder, record, claim }: FolderClaim, node: Node): boolean {
  if (claim.isChosen || isReplacing(record) || isOfCompose(view, slot, record.spec.Name)) return false
  return hasSameFolder(node, { ...folder, path: record.spec.Name }, markOf(view, record))
}

/** Whether the folder's node would tell a disk that is not mounted from a folder that was emptied. */
function knowsDisk(view: StoreView, { nodeId, hasDatabase }: Volume): boolean {
  const home = view.get('node', nodeId)
  const isNew = home !== undefined && (home.olderLevel ?? Infinity) >= LEVELS.folderData
  return isNew && !hasDatabase && hasFeature(view.cluster(), 'folderData')
}

/** Whether a move or a restore is giving the folder other files than the nodes have reported. */
export function isReplacing(record: Volume): boolean {
  return record.move !== undefined || record.leftBehind.length > 0 || awaitsFirstUse(record)
}

/** Whether the task must go to the folder's node, although another may have the same files. */
function isPinned(view: StoreView, slot: Replica, { record }: FolderClaim): boolean {
  const home = view.get('node', record.nodeId)
  if (!home || isDown(home)) return false
  // A one-off command or `pre_start` step must write where its replica reads.
  if (slot.standsFor) return slot.oneOff !== undefined || mayReturn(view, slot, home)
  // Some programs write only when they stop, so an empty folder proves nothing while the predecessor runs.
  const isWriter = (task: Task): boolean => task.nodeId === home.id && mayRun(task)
  return markOf(view, record) === EMPTY_FOLDER && view.tasksOfSlot(slot.serviceId, slot.slot).some(isWriter)
}
