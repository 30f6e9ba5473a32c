// Records on which node each replica writes through its bind mounts, and where it has left such data behind. A directory has a volume
// record under its path, so the claim outlasts the task history, a scale-down and `stack rm`. The controller's keys are service ids.

import { isDeepStrictEqual } from 'node:util'
import { hasFeature } from '../../../api/feature-levels.ts'
import { standInOf } from '../../../api/hooks/step-job.ts'
import { EMPTY_FOLDER } from '../../../api/mounts/bind-sources.ts'
import type { DataFolder } from '../../../api/mounts/data-folders.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Service, Task, Volume } from '../../../api/objects.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Controller, Decision, ReconcileContext } from '../../loop/controller.ts'
import { ageMs, endOfWait } from '../../loop/waits.ts'
import type { StoreEvent, StoreView } from '../../store/types.ts'
import {
  hasSameFolder,
  hasSuccessor,
  isOnShare,
  isSharedPath,
  lastStarted,
  writtenPaths,
} from '../../tasks/bind-data.ts'
import { outdatedSide } from '../../tasks/carried-data.ts'
import { nodeMeets, nodeSuitsTask, serviceConstraints } from '../../tasks/constraint.ts'
import { backedUpFolders } from '../../tasks/default-folders.ts'
import {
  borrowedFolders,
  claimedFolders,
  type FolderClaim,
  folderClaims,
  folderTies,
  isOfDatabase,
  isReplacing,
  markOf,
  mayLeave,
  metConstraints,
} from '../../tasks/folder-ties.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { isRefused } from '../../tasks/refused-node.ts'
import { isGlobal } from '../../tasks/service-settings.ts'
import { hasEnded, isDown, isLive, isReadyAndActive, isRunning } from '../../tasks/slots.ts'
import { storedFolders } from '../../tasks/stored-folders.ts'
import { isOfPresentHistory } from '../records/history.ts'
import { mountedNames, volumeOfSlot } from '../records/volume-users.ts'
import { stackOf } from './binding.ts'
import { FolderEdits } from './folder-edits.ts'

/** Below level 18: how long a replica that may leave its folder waits for a node that is down. */
const REBOOT_MS = 5 * 60_000
const JUST_ENDED_MS = 10_000

export class BindKeeper implements Controller {
  readonly name = 'bind keeper';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const service of view.list('service')) yield hasMounts(service) ? service.id : undefined
  }

  *affected({ old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    const claimants = ({ spec, slots }: Volume): readonly string[] =>
      isFolder(spec.Name) ? slots.flatMap(({ service }) => view.byName('service', service)?.id ?? []) : []
    if (next?.kind === 'task' && next.spec.ContainerSpec?.Mounts?.length) yield next.serviceId
    else if (next?.kind === 'service' && hasMounts(next)) yield next.id
    else if (next?.kind === 'volume') yield* claimants(next)
    else if (old?.kind === 'volume') yield* claimants(old)
    else if (next?.kind === 'cluster') for (const { id } of view.list('service').filter(hasMounts)) yield id
    else if (next?.kind === 'node' && old?.kind === 'node' && !isDeepStrictEqual(factsOf(old), factsOf(next))) {
      for (const task of view.tasksOfNode(next.id)) if (task.spec.ContainerSpec?.Mounts?.length) yield task.serviceId
      yield* view.volumesOfNode(next.id).flatMap(claimants)
    }
  }

  reconcile(view: StoreView, serviceId: string, context: ReconcileContext): Decision {
    const service = view.get('service', serviceId)
    if (!service) return { transactions: [] }
    const edits = new FolderEdits(view, context)
    const tasks = view
      .tasksOfService(serviceId)
      .filter((task) => writtenPaths(task).length > 0 && !outdatedSide(view, task))
    if (standInOf(service)) {
      for (const task of tasks) claimForReplica(view, edits, task)
      return { transactions: edits.transactions() }
    }
    const requeueAtMs = review(view, edits, service, context.nowMs)
    if (hasFeature(view.cluster(), 'folderData')) reclaim(view, edits, service)
    for (const slot of new Set(tasks.map((task) => task.slot))) {
      const task = lastStarted(view, serviceId, slot)
      // A task may end before the keeper sees it run. Later, it must not bring back a claim that the operator has given up.
      if (task && (isCurrent(task) || ageMs(parseTime(task.status.timestamp), context.nowMs) < JUST_ENDED_MS))
        follow(view, edits, service, task)
    }
    for (const task of tasks) {
      if (isRunning(task)) recordBackedUp(view, edits, service, task)
      else if (isLive(task) && !task.nodeId) inherit(view, edits, task)
    }
    return { transactions: edits.transactions(), ...(requeueAtMs < Infinity && { requeueAtMs }) }
  }
}

/** Updates the service's claims from what their nodes report. Returns when it must be called again. */
function review(view: StoreView, edits: FolderEdits, service: Service, nowMs: number): number {
  const name = service.spec.Name ?? ''
  const constraints = serviceConstraints(service.spec)
  let againAtMs = Infinity
  for (const record of view.volumesOfService(name).filter(({ spec, move }) => isFolder(spec.Name) && !move)) {
    const [node, path] = [view.get('node', record.nodeId), pathOfFolder(record.spec.Name)]
    const digest = node?.description.BindContents?.[path]
    if (digest !== undefined && digest !== EMPTY_FOLDER) edits.change(record, { hadContents: true })
    for (const claim of record.slots.filter((one) => one.service === name)) {
      const slot = slotOf(service, claim.slot)
      // Below level 18 no constraint releases a database, and the rise of the level must not do so afterwards.
      const isHeld = !hasFeature(view.cluster(), 'folderData') && isOfDatabase(view, slot, record)
      const met = constraints.filter((one) => isHeld || (node && nodeMeets(node, [one]))).map(({ text }) => text)
      const earlier = node && met.length === constraints.length ? [] : metConstraints(view, slot, claim)
      edits.put(record, { ...claim, constraints: [...new Set([...earlier, ...met])] })
      const { folder } = folderClaims(view, slot).find((one) => one.record === record) ?? {}
      if (isReplacing(record) || !folder) continue
      if (isOnShare(view, node, path)) edits.forget(record, claim)
      else if (!folder.isLog && node && isDown(node) && !isRefused(node) && mayLeave(view, slot, record)) {
        const dueMs = endOfWait(parseTime(node.downSince), REBOOT_MS, nowMs)
        if (dueMs <= nowMs) edits.leave(record, claim)
        else againAtMs = Math.min(againAtMs, dueMs)
      }
    }
  }
  return againAtMs
}

/** Gives a slot the folder back that it has lost to `REBOOT_MS`, unless it may have run elsewhere since. */
function reclaim(view: StoreView, edits: FolderEdits, service: Service): void {
  const name = service.spec.Name ?? ''
  const left = view
    .volumesLeftBy(name)
    .flatMap((record) => (record.leftBy ?? []).flatMap((claim) => (claim.service === name ? { record, claim } : [])))
    .sort((a, b) => compareText(b.claim.since ?? '', a.claim.since ?? ''))
  for (const { record, claim } of left) {
    const last = left.find((one) => one.claim.slot === claim.slot)
    if (last?.record.nodeId === record.nodeId && isStillOwn(view, service, record, claim)) edits.regain(record, claim)
  }
}

function isStillOwn(view: StoreView, service: Service, { nodeId, spec }: Volume, claim: VolumeSlot): boolean {
  const [home, slot] = [view.get('node', nodeId), slotOf(service, claim.slot)]
  return (
    claim.contents === undefined &&
    home !== undefined &&
    nodeSuitsTask(home, slot) &&
    claimedFolders(view, slot).some(({ path, ties }) => path === spec.Name && ties !== 'never') &&
    folderClaims(view, slot).every((one) => one.folder.isLog || one.claim.service !== claim.service) &&
    view.tasksOfSlot(service.id, claim.slot).every((task) => task.nodeId === '' || task.nodeId === nodeId) &&
    // A task on a share leaves no claim.
    !view.list('node').some((node) => isSharedPath(node, spec.Name))
  )
}

/** Moves the slot's claims to the node on which its task has started. */
function follow(view: StoreView, edits: FolderEdits, service: Service, task: Task): void {
  const node = view.get('node', task.nodeId)
  if (outdatedSide(view, task)) return
  // A borrower must be able to return with all of its claims.
  if (!node || isDown(node) || borrowedFolders(view, task, node.id).length > 0) return
  const own = folderClaims(view, task).filter(({ claim }) => claim.service === task.serviceName)
  const isKept = ({ record, claim }: FolderClaim): boolean =>
    record.move !== undefined ||
    (record.nodeId !== node.id &&
      (isReplacing(record) ||
        (claim.foundIndex !== undefined && !isOfPresentHistory(view, task)) ||
        (!isCurrent(task) && (claim.isChosen === true || task.statusVersion < record.meta.version))))
  const folders = claimedFolders(view, task)
  for (const folder of folders) {
    const claims = own.filter((one) => one.folder.path === folder.path)
    if (claims.some(isKept)) continue
    for (const one of claims) {
      if (one.record.nodeId !== node.id) {
        if (!mayRollBack(view, service, task, one.record)) leave(view, edits, one, node)
      } else if (isOutdated(view, task, folders, one.record)) edits.forget(one.record, one.claim)
    }
    if (!isOnShare(view, node, folder.path)) edits.claim(task, folder.path, hasFeature(view.cluster(), 'folderData'))
  }
}

/** Whether the slot now binds a parent or a subfolder in the folder's place. */
function isOutdated(view: StoreView, task: Task, folders: readonly DataFolder[], { spec }: Volume): boolean {
  const stored = storedFolders(view.get('service', task.serviceId), task.slot)
  return !stored.includes(spec.Name) && !folders.some(({ path }) => path === spec.Name)
}

/** A folder that the operator has let go needs no note in `status`. */
function leave(view: StoreView, edits: FolderEdits, { folder, record, claim }: FolderClaim, now: Node): void {
  const mark = markOf(view, record)
  const isSame = mark === EMPTY_FOLDER || hasSameFolder(now, { ...folder, path: record.spec.Name }, mark)
  if (folder.ties === 'never' || record.retiredNode) edits.forget(record, claim)
  else edits.leave(record, claim, isSame ? mark : undefined)
}

/** Whether an unfinished update has moved the task by its constraints. The claim then stays, so that a rollback returns to the data. */
function mayRollBack(view: StoreView, { updateStatus, previousSpec }: Service, task: Task, record: Volume): boolean {
  const state = updateStatus?.State
  if (state !== 'updating' && state !== 'paused' && state !== 'rollback_started') return false
  const node = view.get('node', record.nodeId)
  const before = serviceConstraints(state === 'rollback_started' ? undefined : previousSpec)
  return node !== undefined && nodeMeets(node, before) && !nodeSuitsTask(node, task)
}

/** A task that waits for the folder of a removed service claims it. Otherwise a drain and `node rm` would not know that it is needed. */
function inherit(view: StoreView, edits: FolderEdits, task: Task): void {
  const { serviceName: service, serviceId } = task
  for (const { record, claim } of folderTies(view, task))
    if (claim.service !== service && task.status.wait?.For === 'volume' && !record.move)
      edits.put(record, { ...claim, service, serviceId, stack: stackOf(task) })
}

/** The scheduler records nothing for a global service, and a path may turn from a network file system into a local one. */
function recordBackedUp(view: StoreView, edits: FolderEdits, service: Service, task: Task): void {
  const node = view.get('node', task.nodeId)
  const mounted = mountedNames(task).map(({ name }) => name)
  const isReplica = !isGlobal(service.spec)
  for (const name of isReplica ? storedFolders(service, task.slot) : backedUpFolders(view, service, task.slot)) {
    if (isDown(node) || isSharedPath(node, pathOfFolder(name)) || !mounted.includes(name)) continue
    if (!isReplica) edits.visit(task, name)
    else if (!volumeOfSlot(view, task, name) && !hasSuccessor(view, task)) edits.claim(task, name)
  }
}

/**
 * Ties a slot without data to the node of its one-off command or `pre_start` step. A container that is ready counts, because the job of a
 * short command may be gone before the keeper sees it run.
 */
function claimForReplica(view: StoreView, edits: FolderEdits, task: Task): void {
  const replica = { ...task, ...task.standsFor }
  const node = view.get('node', task.nodeId)
  const hasContainer = ['ready', 'starting', 'running', 'complete', 'failed'].includes(task.status.state)
  if (!hasContainer || !node || !isReadyAndActive(node)) return
  if (folderClaims(view, replica).some(({ folder, claim }) => !folder.isLog && claim.service === replica.serviceName))
    return
  for (const { path, isLog } of claimedFolders(view, replica))
    if (!isLog && !isOnShare(view, node, path) && !task.oneOff?.addedSources?.includes(path)) edits.claim(replica, path)
}

function isCurrent(task: Task): boolean {
  return isLive(task) && !hasEnded(task)
}

function hasMounts({ spec }: Service): boolean {
  return Boolean(spec.TaskTemplate?.ContainerSpec?.Mounts?.length)
}

function factsOf({ downSince, status, spec, role, description }: Node): unknown {
  return [downSince, status.state, spec, role, description.BindSources, description.BindContents]
}
