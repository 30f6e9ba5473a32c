// Requests about volumes that the leader answers with the help of nodes: refreshing the volume records, `volume rm` and `volume prune`. A
// volume is deleted only if the user has named it, or if a node has just reported another volume that contains all of its writes.

import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { isFolder, pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import type { Task, Volume } from '../../../api/objects.ts'
import {
  type FoundCopies,
  type FoundVolume,
  type Inventory,
  KEPT_COPY_SUFFIX,
  keptName,
} from '../../../api/volumes/commands.ts'
import type { VolumePruneJson } from '../../../api/volumes/json.ts'
import { KEPT_LABEL } from '../../../api/volumes/labels.ts'
import { contains, covers, type Lineage } from '../../../api/volumes/lineage.ts'
import { CodedError, errorMessage } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { Links } from '../../links/links.ts'
import type { NodeCommands } from '../../links/node-commands.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { isDown, isLive } from '../../tasks/slots.ts'
import { removed, updated } from '../../volumes/claims/binding.ts'
import { hasWriter } from '../../volumes/claims/slot-data.ts'
import { waitsForVolume } from '../../volumes/moves/gathering.ts'
import { nodeObstacle } from '../../volumes/moves/targets.ts'
import { contestedVolumes, isContested, relativesOf } from '../../volumes/records/lines.ts'
import { nodeName, toSecond, volumeReference } from '../../volumes/records/volume-texts.ts'
import {
  groupOf,
  isKept,
  isLost,
  lineageOf,
  settingsOf,
  storedAs,
  tasksMounting,
  wholeCopies,
} from '../../volumes/records/volume-users.ts'
import { isUnplaced } from '../../volumes/restores/restore-places.ts'
import { eachCopy, type FoundCopy } from '../../volumes/survey/survey-copies.ts'
import type { Surveyor } from '../../volumes/survey/surveyor.ts'
import type { VolumeKeeper } from '../../volumes/volume-keeper.ts'
import type { ControlContext } from '../context.ts'
import { beingRestored, findVolume, stateOf } from './volumes.ts'

/** The components for volumes that run on the leader. */
export interface VolumeLoops {
  readonly commands: NodeCommands
  readonly links: Links
  readonly surveyor: Surveyor
  readonly keeper: VolumeKeeper
}

export type MaintenanceContext = ControlContext & VolumeLoops & { readonly signal: AbortSignal }

const NODES_AT_ONCE = 8
const ANSWER_WITHIN_MS = 15_000
const SAVE = 'save it with `swarmctl volume backup`'
const ONLY_HERE = 'it may have writes that no reachable volume has'

/** Each node's inventory, or why there is none, by the node's id. */
export type Answers = ReadonlyMap<string, Inventory | string>

export async function surveyAll(
  { view, surveyor, clock, signal }: MaintenanceContext,
  maxSizeAgeMs: number,
): Promise<Answers> {
  const answers = new Map<string, Inventory | string>()
  const nodes = view.list('node').values()
  const ask = async (): Promise<void> => {
    for (const node of nodes) {
      const late = new AbortController()
      const timer = clock.setTimer(ANSWER_WITHIN_MS, () => late.abort())
      const answer = await surveyor
        .survey(node.id, maxSizeAgeMs, AbortSignal.any([signal, late.signal]))
        .catch(errorMessage)
      timer.cancel()
      answers.set(
        node.id,
        late.signal.aborted ? 'it does not answer' : (answer ?? (nodeObstacle(node) || 'it is not connected')),
      )
    }
  }
  await Promise.all(Array.from({ length: NODES_AT_ONCE }, ask))
  return answers
}

/** Whether deleting the volume loses nothing: it is empty, or a node has just reported another volume with all of its writes. */
export function isRedundant(volume: Volume, answers: Answers): boolean {
  const answer = answers.get(volume.nodeId)
  const own = typeof answer === 'object' ? answer.volumes.find(({ name }) => name === volume.spec.Name) : undefined
  if (!own || own.isEmpty) return own !== undefined
  const { lineage } = own
  const isDescendant = (other: FoundVolume): boolean =>
    other !== own && countsAsBackup(other) && other.lineage !== undefined && contains(other.lineage, lineage!)
  return (
    lineage !== undefined &&
    [...answers.values()].some((one) => typeof one === 'object' && one.volumes.some(isDescendant))
  )
}

/**
 * Whether other data may be deleted because this volume contains the same writes. That is not so for an empty volume, nor for a copy that
 * was set aside as a kept volume: the original is the better one to keep, and an earlier version may have advanced the copy's state number as if the
 * copy were the original.
 */
function countsAsBackup({ isEmpty, name, labels }: FoundVolume): boolean {
  return !isEmpty && !(KEPT_LABEL in labels && name.endsWith(KEPT_COPY_SUFFIX))
}

function currentState(view: StoreView, volume: Volume): ReturnType<typeof stateOf> {
  return stateOf(view, volume, tasksMounting(view, volume.nodeId, [volume.spec.Name]).length > 0)
}

/**
 * Deletes a volume and its copies. Data on nodes that are down stays there, and so does the directory of a bind mount.
 * @param force deletes the volume even if a service keeps its data there, its node is down, or it may have writes that no other volume has
 */
export async function removeVolume(context: MaintenanceContext, id: string, force: boolean): Promise<void> {
  const { view } = context
  const answers = !force && isKept(findVolume(view, id)) ? await surveyAll(context, 0) : undefined
  const volume = findVolume(view, id)
  if (!force && volume.leftBy?.length) return await dismissLeftData(context, volume)
  // A restore that no node has taken has changed nothing yet, and its snapshot stays in the repository.
  const state = currentState(
    view,
    force && isUnplaced(volume) && isLost(view, volume) ? { ...volume, restore: undefined } : volume,
  )
  const copies = volume.copies.map(
    ({ nodeId, takenAt }) => `on node ${nodeName(view, nodeId)} (of ${toSecond(takenAt)})`,
  )
  const giveUp = `use --force to give ${state === 'missing' ? 'it' : 'the volume'} up${copies.length > 0 ? `, and to delete its copies ${copies.join(' and ')}` : ''}`
  const refusals: Partial<Record<typeof state, string>> = {
    // Another service may use a folder for which a replica waits. It claims the folder again.
    ...(!(force && isFolder(volume.spec.Name) && hasWaitingReplica(view, volume)) && { 'in use': 'volume is in use' }),
    restoring: beingRestored(volume),
    moving: 'volume is being moved: `swarmctl volume move --stop` ends that',
    ...(!force && {
      diverged:
        'it has diverged, and may have writes that no other volume has: choose with `swarmctl volume use`, or use --force to delete them',
      idle: isFolder(volume.spec.Name)
        ? 'a service keeps its data there: with --force, it may start without that data, and no file is deleted'
        : `a service keeps its data there: ${SAVE}, then use --force to delete the data`,
      missing: `the volume is gone from its node: see \`swarmctl volume check\` for what is left, or ${giveUp}`,
      unreachable: `its node is down: start that node, or ${giveUp}`,
      ...(answers &&
        !isRedundant(volume, answers) && { kept: `${ONLY_HERE}: ${SAVE}, then use --force to delete them` }),
      ...(isAwaited(view, volume) && {
        unused: `a waiting task has written to it: ${SAVE}, then use --force to delete the data`,
      }),
      ...((relativesOf(view, volume).length > 0 || hasClaimedTwin(view, volume)) && {
        unused: `it may have newer data than the volume that its service uses: ${SAVE}, then use --force to delete the data`,
      }),
    }),
  }
  if (refusals[state]) throw new CodedError('CONFLICT', `remove ${volume.spec.Name}: ${refusals[state]}`)
  if (state === 'missing') await clearRemains(context, volume)
  await deleteVolume(context, volume, state !== 'unreachable' && state !== 'missing')
}

/** A task that waits for a missing disk has its node already. */
function hasWaitingReplica(view: StoreView, { slots, nodeId, spec }: Volume): boolean {
  if (view.get('node', nodeId)?.description.MissingDisks?.includes(pathOfFolder(spec.Name))) return true
  return slots.some(({ service, slot }) =>
    view.tasksOfSlot(view.byName('service', service)?.id ?? '', slot).some(waitsForVolume),
  )
}

/** Forgets that replicas have left their data in a directory. The claims of others stay, and the keeper removes a record without claims. */
async function dismissLeftData(context: MaintenanceContext, { id }: Volume): Promise<void> {
  await proposeCurrent(context, (view) => [updated(findVolume(view, id), { leftBy: undefined })])
}

/**
 * The engine still lists a volume whose directory is gone, and can start no container on it. A `rename` removes it, and deletes no data
 * even if the directory has just returned. A node that fails does not keep the user from giving the volume up.
 */
async function clearRemains({ view, commands, clock, signal }: MaintenanceContext, volume: Volume): Promise<void> {
  const { nodeId, spec, stamp, isReplaced } = volume
  if (isReplaced || stamp === '' || view.get('node', nodeId)?.status.state !== 'ready') return
  const keepAs = keptName(spec.Name, 'lost', formatTime(clock.wallMs()))
  await commands.call(nodeId, { kind: 'rename', volume: { name: spec.Name, stamp }, keepAs }, signal).catch(() => {})
}

/**
 * Whether a slot claims another record of the same data. After a machine rejoins the cluster, its volume is briefly recorded under both
 * node ids. If the data has no lineage, only the equal `stamp`, a random id stored beside the data, reveals this.
 */
function hasClaimedTwin(view: StoreView, { id, spec, stamp }: Volume): boolean {
  return (
    stamp !== '' &&
    view.volumesNamed(spec.Name).some((other) => other.id !== id && other.stamp === stamp && other.slots.length > 0)
  )
}

/**
 * Whether a task without a node may need the volume. After a restore, a slot claims its volume only when all nodes have listed their
 * volumes.
 */
function isAwaited(view: StoreView, volume: Volume): boolean {
  const mounts = (task: Task): boolean => dataMounts(task).some(({ name }) => name === volume.spec.Name)
  return view
    .list('task')
    .some((task) => task.nodeId === '' && isLive(task) && mounts(task) && hasWriter(view, volume, task))
}

export async function deleteVolume(context: MaintenanceContext, volume: Volume, isOnNode: boolean): Promise<void> {
  const { Name: name } = volume.spec
  await context.surveyor.dropping(async () => {
    if (isOnNode && !isFolder(name))
      await context.commands.call(volume.nodeId, { kind: 'remove', name }, context.signal)
    await forgetVolume(context, volume)
  })
}

/**
 * Deletes a volume's record in the store and its copies on other nodes. A copy on a node that cannot be reached now stays, and gets a
 * record of its own when that node returns.
 */
export function forgetVolume(context: MaintenanceContext, volume: Volume): Promise<void> {
  const { commands, surveyor, signal } = context
  return surveyor.dropping(async () => {
    await proposeCurrent(context, (view) => {
      const current = view.get('volume', volume.id)
      if (
        current &&
        (current.move || current.restore?.toNodeId !== volume.restore?.toNodeId || current.nodeId !== volume.nodeId)
      )
        throw new CodedError('CONFLICT', `remove ${volume.spec.Name}: volume has just begun to move`)
      return current && [removed(current)]
    })
    // A node may also store copies of another branch under this id. `coveredBy` limits the deletion to the copies that this volume
    // contains.
    const known = lineageOf(volume)
    const coveredBy = known && { ...known, state: Number.MAX_SAFE_INTEGER }
    await Promise.allSettled(
      volume.copies.map((copy) =>
        commands.call(copy.nodeId, { kind: 'drop', id: storedAs(volume, copy), coveredBy }, signal),
      ),
    )
  })
}

/** Deletes kept volumes whose writes are all contained in another volume, and copies that are no longer needed. */
export async function pruneVolumes(context: MaintenanceContext): Promise<VolumePruneJson> {
  const { view } = context
  const [Deleted, Errors, Spared]: [string[], string[], string[]] = [[], [], []]
  const attempt = (what: string, deletion: Promise<unknown>): Promise<unknown> =>
    deletion.then(
      () => Deleted.push(what),
      (error: unknown) => Errors.push(`${what}: ${errorMessage(error)}`),
    )
  const answers = new Map(await surveyAll(context, 0))
  for (const volume of view.list('volume').filter(isKept)) {
    const [reference, answer] = [volumeReference(view, volume), answers.get(volume.nodeId)]
    if (currentState(view, volume) !== 'kept') continue
    const isOpen = contestedVolumes(view, volume.spec.Labels[KEPT_LABEL]!).length > 0
    if (isOpen || typeof answer !== 'object' || !isRedundant(volume, answers)) Spared.push(reference)
    else {
      // Take the volume out of `answers`. Otherwise two volumes with the same writes would both count as redundant and be deleted.
      answers.set(volume.nodeId, { ...answer, volumes: answer.volumes.filter(({ name }) => name !== volume.spec.Name) })
      await attempt(reference, deleteVolume(context, volume, true))
    }
  }
  for (const [nodeId, answer] of answers) {
    for (const copies of typeof answer === 'string' ? [] : answer.copies) {
      const found = needlessCopies(context, nodeId, copies, answers)
      if (found)
        await attempt(
          `${volumeWithCopy(view, nodeId, copies.id) ? '' : 'superseded '}copy of ${found.name} on ${nodeName(view, nodeId)}`,
          dropCopies(context, nodeId, copies.id, found.coveredBy),
        )
    }
  }
  return { Deleted, Errors, Spared }
}

/**
 * Decides whether a node's copies of one volume may be deleted; undefined if they must stay. The result has the volume's name, and the
 * lineage of the data that contains all their writes.
 */
function needlessCopies(
  { view, keeper }: MaintenanceContext,
  nodeId: string,
  copies: FoundCopies,
  answers: Answers,
): { readonly name: string; readonly coveredBy: Lineage | undefined } | undefined {
  const volume = volumeWithCopy(view, nodeId, copies.id) ?? view.get('volume', copies.id)
  if (keeper.isBusy(copies.id) || (volume && needsCopy(view, volume, nodeId))) return undefined
  const found = eachCopy([copies])
  const name = volume?.spec.Name ?? found[0]?.lineage?.name ?? 'a removed volume'
  if (found.length === 0) return { name, coveredBy: undefined }
  const isOriginal = (at: string, other: FoundVolume): boolean =>
    at === volume?.nodeId && other.name === name && other.stamp === volume.stamp
  for (const [at, answer] of answers) {
    for (const other of typeof answer === 'string' ? [] : answer.volumes) {
      const hasAll = ({ lineage }: FoundCopy): boolean =>
        isOriginal(at, other)
          ? covers(other.lineage, lineage)
          : other.lineage !== undefined && lineage !== undefined && contains(other.lineage, lineage)
      if (countsAsBackup(other) && found.every(hasAll)) return { name, coveredBy: other.lineage }
    }
  }
  return undefined
}

function volumeWithCopy(view: StoreView, nodeId: string, id: string): Volume | undefined {
  return view
    .volumesCopiedTo(nodeId)
    .find((volume) => volume.copies.some((copy) => copy.nodeId === nodeId && storedAs(volume, copy) === id))
}

function dropCopies(
  context: MaintenanceContext,
  nodeId: string,
  id: string,
  coveredBy: Lineage | undefined,
): Promise<void> {
  const { view, proposer, commands, surveyor, signal } = context
  const volume = volumeWithCopy(view, nodeId, id)
  return surveyor.dropping(async () => {
    if (volume)
      await proposer.propose([updated(volume, { copies: volume.copies.filter((copy) => copy.nodeId !== nodeId) })])
    await commands.call(nodeId, { kind: 'drop', id, coveredBy }, signal)
  })
}

function needsCopy(view: StoreView, volume: Volume, nodeId: string): boolean {
  if (
    volume.move ||
    volume.restore ||
    volume.presence !== 'present' ||
    isDown(view.get('node', volume.nodeId)) ||
    isContested(view, volume)
  )
    return true
  const group = groupOf(view, volume)
  const reachable = wholeCopies(group).filter((copy) => !isDown(view.get('node', copy.nodeId)))
  const { copies: wanted } = settingsOf(view, group)
  return reachable.length < wanted || reachable.slice(0, wanted).some((copy) => copy.nodeId === nodeId)
}
