// Asks nodes for their volumes and repairs the records (survey.ts). It asks when a node connects, when a task with a volume starts or ends,
// and from time to time.

import { setMaxListeners } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { imageVolumePaths, isImageVolume } from '../../../api/mounts/image-volumes.ts'
import type { Node, Volume } from '../../../api/objects.ts'
import { compareTaskStates } from '../../../api/spec.ts'
import { type Inventory, KEPT_COPY_SUFFIX, keptName } from '../../../api/volumes/commands.ts'
import { arrivalId } from '../../../api/volumes/folder-moves.ts'
import { KEPT_LABEL } from '../../../api/volumes/labels.ts'
import { downloadId, isDownloadId } from '../../../api/volumes/restore.ts'
import { Scope } from '../../../lib/async/scope.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { formatTime, sleep } from '../../../lib/time/clock.ts'
import type { NodeCommands } from '../../links/node-commands.ts'
import type { LoopOptions } from '../../loop/loop-options.ts'
import { packChanges } from '../../loop/pack-changes.ts'
import { updateNode } from '../../store/node-writer.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { type Change, type StoreEvent, type StoreView, updateTo } from '../../store/types.ts'
import { hasEnded } from '../../tasks/slots.ts'
import { bindVolumes } from '../claims/binding.ts'
import { imageChanges } from '../claims/claimed-images.ts'
import { withKnownImageVolumes } from '../claims/image-volume-tasks.ts'
import { historyOf, isUnheard } from '../records/history.ts'
import { isImported, trackedMounts } from '../records/volume-users.ts'
import { foundCarries } from './found-carries.ts'
import { foundFolders } from './found-folders.ts'
import { parseInventory } from './inventory.ts'
import { outdatedFolderChanges, sourceQueries } from './outdated-folders.ts'
import { type Survey, surveyNode, unboundTasks } from './survey.ts'

export interface VolumeLoopOptions extends LoopOptions {
  readonly commands: NodeCommands
}

const EVERY_MS = 600_000
const SIZE_AGE_MS = 3_600_000
/** A survey waits this long before it starts, so that one survey covers several events. */
const GATHER_MS = 200
const RETRY_MS = 2_000
const AT_ONCE = 8

export class Surveyor {
  readonly #options: VolumeLoopOptions
  readonly #due = new Set<string>()
  readonly #asking = new Set<string>()
  /** Counts the calls of `dropping` that have begun and ended, so that a survey can tell whether copies were deleted while it ran. */
  readonly #drops = { begun: 0, ended: 0 }
  #scope: Scope | undefined

  constructor(options: VolumeLoopOptions) {
    this.#options = options
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { view, subscribe, clock } = this.#options
    const scope = new Scope(signal)
    this.#scope = scope
    setMaxListeners(0, scope.signal)
    const unsubscribe = subscribe((events) => {
      for (const event of events) for (const nodeId of concernedNodes(view, event)) this.#due.add(nodeId)
      this.#askDue(scope)
    })
    while (!signal.aborted) {
      for (const { id } of view.list('node')) this.#due.add(id)
      this.#askDue(scope)
      await sleep(clock, EVERY_MS, signal)
    }
    unsubscribe()
    await scope.close()
  }

  async #claim(nodeId: string): Promise<void> {
    const { view, clock, random } = this.#options
    if (withKnownImageVolumes(view, nodeId).length > 0)
      await proposeCurrent(this.#options, () => withKnownImageVolumes(view, nodeId).map((task) => updateTo(task)))
    for (const task of unboundTasks(view, nodeId)) {
      await proposeCurrent(this.#options, () =>
        unboundTasks(view, nodeId).some(({ id }) => id === task.id)
          ? bindVolumes(view, task, nodeId, { nowMs: clock.wallMs(), random }).changes
          : undefined,
      )
    }
    if (imageChanges(view, nodeId).length > 0) await proposeCurrent(this.#options, () => imageChanges(view, nodeId))
  }

  /** Brings the node's records up to date. Returns undefined if the node is not ready, or does not support volume commands. */
  async survey(nodeId: string, maxSizeAgeMs: number, signal: AbortSignal): Promise<Inventory | undefined> {
    const { view, proposer, commands, clock, random } = this.#options
    await this.#claim(nodeId)
    const node = view.get('node', nodeId)
    if (node?.status.state !== 'ready') return undefined
    if (node.description.VolumeProblem === undefined) return this.#heard(nodeId).then(() => undefined)
    const [index, dropped] = [view.index, this.#drops.ended]
    const command = { kind: 'list', maxSizeAgeMs, history: historyOf(view) } as const
    const listed = parseInventory(await commands.call(nodeId, command, signal))
    if (isUnheard(view, nodeId))
      await proposeCurrent(this.#options, () => {
        const context = { nowMs: clock.wallMs(), random }
        const found = [
          ...foundFolders(view, nodeId, listed.folderWriters ?? [], context),
          ...foundCarries(view, listed.volumes, context),
        ]
        return found.length > 0 ? found : undefined
      })
    const inventory = { ...listed, copies: listed.copies.filter(({ id }) => !isDownloadId(id)) }
    const asked = { index, isDropping: this.#drops.begun > dropped }
    const { changes, isOutdated, copiesToKeep } = surveyNode(view, nodeId, inventory, asked, {
      nowMs: clock.wallMs(),
      random,
    })
    // Changes for the same volume name depend on each other, so they go into one transaction.
    const units = groupBy(changes, (change) => nameIn(view, change)).values()
    const results = await Promise.allSettled(packChanges(units).map((part) => proposer.propose(part)))
    if (isOutdated || results.some(({ status }) => status === 'rejected')) this.#again(nodeId)
    else await this.#heard(nodeId)
    for (const copy of copiesToKeep) await this.dropping(() => this.#keep(nodeId, copy, signal))
    for (const { id } of listed.copies)
      if (isDownloadId(id) && !needsDownload(view, nodeId, id))
        await commands.call(nodeId, { kind: 'drop', id }, signal)
    await this.#findOutdatedFolders(node, signal)
    return inventory
  }

  /** Only a report depends on this, so a failure waits for the next survey. */
  async #findOutdatedFolders(node: Node, signal: AbortSignal): Promise<void> {
    const { view, commands, clock, random } = this.#options
    const volumes = sourceQueries(view, node)
    if (volumes.length === 0) return
    const answer = await commands.call(node.id, { kind: 'find-sources', volumes }, signal).catch(() => [])
    await proposeCurrent(this.#options, () => {
      const changes = outdatedFolderChanges(view, node, answer, { nowMs: clock.wallMs(), random })
      return changes.length > 0 ? changes : undefined
    })
  }

  /** Surveys the node now if a survey is due or under way, as after its return. If that fails, the loop tries again. */
  async catchUp(nodeId: string, signal: AbortSignal): Promise<void> {
    if (this.#due.has(nodeId) || this.#asking.has(nodeId))
      await this.survey(nodeId, SIZE_AGE_MS, signal).catch(() => {})
  }

  /** Runs `work`, which deletes copies and removes them from the records. A survey that overlaps with it does not add them back. */
  async dropping<T>(work: () => Promise<T>): Promise<T> {
    this.#drops.begun++
    try {
      return await work()
    } finally {
      this.#drops.ended++
    }
  }

  async #keep(
    nodeId: string,
    { id, generation, lineage }: Survey['copiesToKeep'][number],
    signal: AbortSignal,
  ): Promise<void> {
    const { commands, clock, random } = this.#options
    const name = keptName(lineage.name, 'lost', formatTime(clock.wallMs()))
    const volume = { id, name: `${name}${KEPT_COPY_SUFFIX}`, stamp: random.id() }
    const labels = { [KEPT_LABEL]: lineage.name }
    await commands.call(nodeId, { kind: 'install', volume, generation, labels, keepAs: name, isKept: true }, signal)
    await commands.call(nodeId, { kind: 'drop', id, coveredBy: lineage }, signal)
    this.#again(nodeId)
  }

  async #heard(nodeId: string): Promise<void> {
    const { view, proposer } = this.#options
    await updateNode(view, proposer, nodeId, (node) =>
      isUnheard(view, nodeId) ? { ...node, surveyedIn: historyOf(view) } : undefined,
    )
    await this.#endFirstSurvey(nodeId)
  }

  /** A node that has lost its session is awaited again when it returns. */
  async #endFirstSurvey(nodeId: string): Promise<void> {
    const { view, proposer } = this.#options
    await updateNode(view, proposer, nodeId, ({ awaitsSurvey, ...node }) =>
      awaitsSurvey && node.status.state === 'ready' ? node : undefined,
    )
  }

  #again(nodeId: string): void {
    this.#due.add(nodeId)
    if (this.#scope) this.#askDue(this.#scope)
  }

  #askDue(scope: Scope): void {
    for (const nodeId of this.#due) {
      if (this.#asking.size >= AT_ONCE) return
      if (this.#asking.has(nodeId)) continue
      this.#asking.add(nodeId)
      scope.spawn('survey', async (signal) => {
        await this.#ask(nodeId, signal)
        this.#asking.delete(nodeId)
        this.#askDue(scope)
      })
    }
  }

  async #ask(nodeId: string, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    await sleep(clock, GATHER_MS, signal)
    this.#due.delete(nodeId)
    try {
      await this.survey(nodeId, SIZE_AGE_MS, signal)
    } catch (error) {
      log.debug({ nodeId, err: errorMessage(error) }, 'could not list the volumes of a node, will try again')
      // Otherwise a node that can never list its volumes would keep new replicas waiting. If this fails, the next attempt repeats it.
      if (!signal.aborted) await this.#endFirstSurvey(nodeId).catch(() => {})
      await sleep(clock, RETRY_MS, signal)
      this.#due.add(nodeId)
    }
  }
}

function needsDownload(view: StoreView, nodeId: string, id: string): boolean {
  return view.list('volume').some(({ id: volumeId, spec, restore, move, leftBehind }) => {
    // A restore without a node may still choose this one, as after its reboot.
    if (restore && [nodeId, ''].includes(restore.toNodeId) && downloadId(volumeId, restore) === id) return true
    // After an abandoned move, only the download tells the node whether the folder is the move's or its own.
    const moveIds = [...(move ? [move.id] : []), ...leftBehind.map(({ stamp }) => stamp)]
    return moveIds.some((moveId) => arrivalId(spec.Name, moveId) === id)
  })
}

function nameIn(view: StoreView, change: Change): string | undefined {
  const volume = 'object' in change ? change.object : 'id' in change ? view.get('volume', change.id) : undefined
  return volume?.kind === 'volume' ? volume.spec.Name : undefined
}

function concernedNodes(view: StoreView, { old, new: next }: StoreEvent): readonly string[] {
  if (next?.kind === 'cluster') return view.list('node').map(({ id }) => id)
  if (next?.kind === 'node' && old?.kind === 'node') {
    const isSame =
      old.status.state === next.status.state &&
      old.description.VolumeProblem === next.description.VolumeProblem &&
      isDeepStrictEqual(old.description.RemovedVolumes, next.description.RemovedVolumes)
    return isSame && old.readySince === next.readySince ? [] : [next.id]
  }
  if (next?.kind === 'task' && old?.kind === 'task' && next.nodeId) {
    const [had, has] = [old, next].map(({ spec }) => imageVolumePaths(spec.ContainerSpec).join())
    if (had !== has || old.status.hasWrittenFiles !== next.status.hasWrittenFiles) return [next.nodeId]
  }
  if (next?.kind === 'task' && old?.kind === 'task' && next.nodeId && old.status.state !== next.status.state) {
    const isPrepared = compareTaskStates(next.status.state, 'ready') >= 0
    return isPrepared && trackedMounts(view, next).length > 0 ? [next.nodeId] : []
  }
  if (next?.kind === 'service' && old?.kind === 'service' && old.specVersion !== next.specVersion) {
    const hasImageVolumes = next.spec.TaskTemplate?.ContainerSpec?.Mounts?.some(isImageVolume)
    return view
      .tasksOfService(next.id)
      .filter((task) => task.nodeId && !hasEnded(task) && (hasImageVolumes || dataMounts(task).length > 0))
      .map(({ nodeId }) => nodeId)
  }
  // When a restore has ended, its download is deleted, and the copies of the replaced data are set aside.
  if (
    old?.kind === 'volume' &&
    old.restore &&
    (next?.kind !== 'volume' || next.restore?.toNodeId !== old.restore.toNodeId)
  )
    return [old.nodeId, old.restore.toNodeId, ...old.copies.map(({ nodeId }) => nodeId)].filter(Boolean)
  // Survey the nodes with copies again, because those copies may now belong to another record.
  if (old?.kind === 'volume' && !old.move && (next?.kind !== 'volume' || isReplaced(old, next)))
    return [old.nodeId, ...old.copies.map(({ nodeId }) => nodeId)]
  if (next?.kind === 'volume' && !old && isImported(next)) return [next.nodeId]
  if (next?.kind === 'volume' && old?.kind === 'volume') {
    if (old.move && !next.move) return [old.nodeId, old.move.toNodeId, ...next.copies.map(({ nodeId }) => nodeId)]
    if (next.leftBehind.length < old.leftBehind.length)
      return [next.nodeId, ...old.leftBehind.map(({ nodeId }) => nodeId)]
    // A rediscovered copy may have a later state than the volume, if the volume's disk was reset to an earlier state.
    const isFoundLater = next.lineage?.state !== old.lineage?.state && next.lineage?.stillAt === old.lineage?.stillAt
    if (isFoundLater && next.copies.length > 0) return [next.nodeId]
    // If the source has refused a copy, perhaps only the target's copies show that the volume's disk was reset.
    if (next.problem && next.problem.at !== old.problem?.at)
      return next.problem.isOfSource ? [next.nodeId, next.problem.nodeId] : [next.nodeId]
  }
  return []
}

function isReplaced(old: Volume, next: Volume): boolean {
  return (
    old.copies.length > 0 &&
    (old.lineage?.branch !== next.lineage?.branch || (old.slots.length > 0 && next.slots.length === 0))
  )
}
