// Records on which node each replica writes through its bind mounts, and where it has left such data behind. A directory has a volume
// record under its path, so the claim outlasts the task history, a scale-down and `stack rm`. The controller's keys are service ids.

import { isDeepStrictEqual } from 'node:util'
import { databaseSource, reportedSource } from '../../../api/database/source.ts'
import { standInOf } from '../../../api/hooks/step-job.ts'
import { bindSources } from '../../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Service, Task, Volume } from '../../../api/objects.ts'
import { BACKUPS } from '../../../api/settings/backups.ts'
import { settingValue } from '../../../api/settings/setting.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import type { Controller, Decision, ReconcileContext } from '../../loop/controller.ts'
import { endOfWait } from '../../loop/waits.ts'
import type { Change, StoreEvent, StoreView, Transaction } from '../../store/types.ts'
import {
  claimedDirectories,
  commonContents,
  followsBindData,
  lastStarted,
  localPaths,
  taskFollowsBindData,
  writtenPaths,
} from '../../tasks/bind-data.ts'
import { nodeMeets, type StoredConstraint, serviceConstraints, taskConstraints } from '../../tasks/constraint.ts'
import { mayHaveDatabase, serversNeeding } from '../../tasks/database-folder.ts'
import { isRefused } from '../../tasks/refused-node.ts'
import { withPresentRole } from '../../tasks/service-role.ts'
import { isGlobal } from '../../tasks/service-settings.ts'
import { isDown, isRunning } from '../../tasks/slots.ts'
import { isForeignFolder, isStoredFolder, storedFolders } from '../../tasks/stored-folders.ts'
import { volumeOfSlot } from '../records/volume-users.ts'
import { newVolume, updated } from './binding.ts'

/** How long a replica waits for a node that is down, which is enough for a reboot. */
const BIND_WAIT_MS = 5 * 60_000

type Slot = Pick<VolumeSlot, 'service' | 'slot'>

export class BindKeeper implements Controller {
  readonly name = 'bind keeper';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const service of view.list('service')) yield hasMounts(service) ? service.id : undefined
  }

  *affected({ old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    if (next?.kind === 'task' && next.spec.ContainerSpec?.Mounts?.length) yield next.serviceId
    else if (next?.kind === 'service' && hasMounts(next)) yield next.id
    else if (next?.kind === 'cluster') for (const { id } of view.list('service').filter(hasMounts)) yield id
    else if (next?.kind === 'node' && old?.kind === 'node' && !isDeepStrictEqual(factsOf(old), factsOf(next))) {
      for (const task of view.tasksOfNode(next.id)) if (task.spec.ContainerSpec?.Mounts?.length) yield task.serviceId
      for (const { service } of view.volumesOfNode(next.id).flatMap(({ slots }) => slots)) {
        const id = view.byName('service', service)?.id
        if (id !== undefined) yield id
      }
    }
  }

  reconcile(view: StoreView, serviceId: string, context: ReconcileContext): Decision {
    const service = view.get('service', serviceId)
    const edits = new Edits(view, context)
    if (standInOf(service)) {
      for (const task of view.tasksOfService(serviceId)) claimForReplica(view, edits, task)
      return { transactions: edits.transactions() }
    }
    if (service) recordStoredFolders(view, edits, service)
    if (!followsBindData(view, service)) return { transactions: edits.transactions() }
    const name = service.spec.Name ?? ''
    let requeueAtMs = Infinity
    for (const volume of view.volumesOfService(name).filter(({ spec }) => isFolder(spec.Name))) {
      const node = view.get('node', volume.nodeId)
      const state = node?.description.BindSources?.[pathOfFolder(volume.spec.Name)]
      const isLost = node && isDown(node) && !isRefused(node)
      const dueMs = isLost ? endOfWait(parseTime(node.downSince), BIND_WAIT_MS, context.nowMs) : Infinity
      for (const claim of volume.slots.filter((one) => one.service === name)) {
        if (state === 'network' || state === 'special') edits.forget(volume, claim)
        else if (isTied(view, volume, claim) || isAwaited(view, volume, claim)) continue
        else if (dueMs <= context.nowMs) edits.leave(volume, claim)
        else if (dueMs < requeueAtMs) requeueAtMs = dueMs
      }
    }
    const writers = view.tasksOfService(serviceId).filter((task) => writtenPaths(task).length > 0)
    for (const slot of new Set(writers.map((task) => task.slot))) {
      const task = lastStarted(view, serviceId, slot)
      if (task && !isDown(view.get('node', task.nodeId)) && !mayRollBack(view, service, task))
        follow(view, edits, withPresentRole(view, task))
    }
    return { transactions: edits.transactions(), ...(requeueAtMs < Infinity && { requeueAtMs }) }
  }
}

/** Whether an unfinished update has moved the task by its constraints. The claims then stay, so that a rollback returns to the data. */
function mayRollBack(view: StoreView, { updateStatus, previousSpec }: Service, task: Task): boolean {
  const admits = ({ nodeId }: Volume, constraints: readonly StoredConstraint[]): boolean => {
    const node = view.get('node', nodeId)
    return node !== undefined && nodeMeets(node, constraints)
  }
  const state = updateStatus?.State
  if (state !== 'updating' && state !== 'paused' && state !== 'rollback_started') return false
  const before = state === 'rollback_started' ? undefined : previousSpec
  return claimedDirectories(view, task).some(
    (volume) => admits(volume, serviceConstraints(before)) && !admits(volume, taskConstraints(task)),
  )
}

/** Moves the slot's claims to the task's node. */
function follow(view: StoreView, edits: Edits, task: Task): void {
  const slot = { service: task.serviceName, slot: task.slot }
  for (const volume of claimedDirectories(view, task))
    if (volume.nodeId !== task.nodeId && !isTied(view, volume, slot))
      edits.leave(volume, slot, contentsFound(view, volume, task))
  const stored = storedFolders(view.get('service', task.serviceId), task.slot)
  for (const path of localPaths(view, task)) if (!stored.includes(path)) edits.claim(task, path)
  const [node, source] = [view.get('node', task.nodeId), reportedSource(task) ?? databaseSource(task)]
  if (node && source && mayHaveDatabase(node, source)) edits.noteDatabase(node.id, source.path)
}

/** A database server waits for its folder, however long the node is down. */
function isAwaited(view: StoreView, volume: Volume, claim: Slot): boolean {
  return serversNeeding(view, volume).some(({ slot }) => isSame({ service: slot.serviceName, slot: slot.slot }, claim))
}

/** A replica never leaves a folder that is backed up. It waits for it as for a volume. */
function isTied(view: StoreView, { spec }: Volume, { service, slot }: Slot): boolean {
  return storedFolders(view.byName('service', service), slot).includes(spec.Name)
}

/** The scheduler records nothing for a global service, and a path may turn from a network file system into a local one. */
function recordStoredFolders(view: StoreView, edits: Edits, service: Service): void {
  if (settingValue(BACKUPS.binds, service.spec.Labels) === false) return
  for (const task of view.tasksOfService(service.id).filter(isRunning)) {
    const node = view.get('node', task.nodeId)
    const mounted = dataMounts(task).map(({ name }) => name)
    for (const name of storedFolders(service, task.slot)) {
      if (isDown(node) || isForeignFolder(node, name) || !mounted.includes(name)) continue
      if (isGlobal(service.spec)) edits.visit(task, name)
      else if (!volumeOfSlot(view, task, name)) edits.claim(task, name)
    }
  }
}

/** The digest of the directory, if the task's node has the same contents. */
function contentsFound(view: StoreView, { nodeId, spec }: Volume, task: Task): string | undefined {
  const [before, now] = [view.get('node', nodeId), view.get('node', task.nodeId)]
  const source = bindSources(task).find(({ path }) => path === spec.Name)
  return before && now && source && commonContents(before, now, source)
}

/**
 * Ties a slot without data to the node of its one-off command or `pre_start` step. A container that is ready counts, because the job of a
 * short command may be gone before the keeper sees it run.
 */
function claimForReplica(view: StoreView, edits: Edits, task: Task): void {
  const replica = { ...task, ...task.standsFor }
  const hasContainer = ['ready', 'starting', 'running', 'complete', 'failed'].includes(task.status.state)
  if (!hasContainer || isDown(view.get('node', task.nodeId)) || !taskFollowsBindData(view, task)) return
  if (claimedDirectories(view, replica).length === 0)
    for (const path of localPaths(view, task))
      if (!task.oneOff?.addedSources?.includes(path)) edits.claim(replica, path)
}

function hasMounts({ spec }: Service): boolean {
  return Boolean(spec.TaskTemplate?.ContainerSpec?.Mounts?.length)
}

function factsOf({ downSince, status, description }: Node): unknown {
  return [downSince, status.state, description.BindSources, description.LargeFolders]
}

/** Collects the changes of one pass, because a transaction may write each record only once. */
class Edits {
  readonly #view: StoreView
  readonly #context: ReconcileContext
  /** by `node/path` */
  readonly #records = new Map<string, Volume>()

  constructor(view: StoreView, context: ReconcileContext) {
    this.#view = view
    this.#context = context
  }

  claim(task: Task, path: string): void {
    const { nodeId, serviceId, serviceName: service, serviceLabels, slot, spec } = task
    const since = formatTime(this.#context.nowMs)
    const volume = this.#atOrNew(nodeId, path)
    const image = spec.ContainerSpec?.Image ?? ''
    const claim = { service, serviceId, slot, stack: serviceLabels[STACK_LABEL] ?? '', since, image }
    const old = volume.slots.find((one) => isSame(one, claim))
    const reported = reportedSource(task)
    // Until a task runs, its node may not have looked at it.
    const database = reported?.path === path ? reported.directory : isRunning(task) ? undefined : old?.database
    if (old?.serviceId === serviceId && old.image === image && old.database === database) return
    const { hostname } = old ?? volume.leftBy?.find((one) => isSame(one, claim)) ?? {}
    const slots = [
      ...without(volume.slots, claim),
      { ...claim, since: old?.since ?? since, ...(database && { database }), ...(hostname && { hostname }) },
    ]
    this.#put({ ...volume, slots, usedAt: since, ...(volume.leftBy && { leftBy: without(volume.leftBy, claim) }) })
  }

  /** Keeps the current guest if it has the folder backed up; otherwise two such services would replace each other endlessly. */
  visit({ nodeId, serviceName: service, serviceLabels }: Task, path: string): void {
    const volume = this.#atOrNew(nodeId, path)
    if (!isStoredFolder(this.#view, volume))
      this.#put({ ...volume, guest: { service, stack: serviceLabels[STACK_LABEL] ?? '' } })
  }

  leave({ nodeId, spec }: Volume, slot: Slot, contents?: string): void {
    const volume = this.#at(nodeId, spec.Name)!
    const claim = volume.slots.find((one) => isSame(one, slot))
    if (!claim) return
    const since = formatTime(this.#context.nowMs)
    const leftBy = [...without(volume.leftBy ?? [], slot), { ...claim, since, ...(contents && { contents }) }]
    this.#put({ ...volume, slots: without(volume.slots, slot), leftBy })
  }

  noteDatabase(nodeId: string, path: string): void {
    const volume = this.#at(nodeId, path)
    if (volume && !volume.hasDatabase) this.#put({ ...volume, hasDatabase: true })
  }

  forget({ nodeId, spec }: Volume, slot: Slot): void {
    const volume = this.#at(nodeId, spec.Name)!
    this.#put({ ...volume, slots: without(volume.slots, slot) })
  }

  transactions(): readonly Transaction[] {
    const changes = [...this.#records.values()].map(
      (object): Change => (this.#view.get('volume', object.id) ? updated(object, {}) : { kind: 'create', object }),
    )
    return changes.length > 0 ? [changes] : []
  }

  #at(nodeId: string, path: string): Volume | undefined {
    return this.#records.get(`${nodeId}/${path}`) ?? this.#view.volumeAt(nodeId, path)
  }

  #atOrNew(nodeId: string, path: string): Volume {
    return (
      this.#at(nodeId, path) ??
      newVolume(this.#context.random.id(), { spec: { Name: path, Labels: {} }, nodeId, storage: 'fixed' })
    )
  }

  #put(volume: Volume): void {
    this.#records.set(`${volume.nodeId}/${volume.spec.Name}`, volume)
  }
}

function isSame(one: Slot, other: Slot): boolean {
  return one.service === other.service && one.slot === other.slot
}

function without(claims: readonly VolumeSlot[], slot: Slot): readonly VolumeSlot[] {
  return claims.filter((one) => !isSame(one, slot))
}
