// Deletes the data of a copy (api/rbac/stack-copy.ts) whose services are gone. The mark goes last, so the request can be repeated.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { StackCopy } from '../../../api/rbac/stack-copy.ts'
import type { CopyDataJson, RemovedCopyJson } from '../../../api/stacks/removed-copy.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { copySettings, KEPT_LABEL } from '../../../api/volumes/labels.ts'
import { poll } from '../../../lib/async/poll.ts'
import { CodedError, errorMessage } from '../../../lib/errors.ts'
import { redactedAnswer, wholeView } from '../../rbac/scoped-view.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { storingCopy } from '../../store/stack-record.ts'
import type { StoreView } from '../../store/types.ts'
import { copyOwning, goesWithCopy, volumesOfCopy } from '../../tasks/copy-volumes.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { isKept } from '../../volumes/records/volume-users.ts'
import { removalObstacle } from '../../volumes/removal/stack-data.ts'
import { cancelRestore, isRestoring } from '../../volumes/restores/restores.ts'
import { type Answers, deleteVolume, type MaintenanceContext, surveyAll } from '../volumes/volume-maintenance.ts'
import { requireCopy } from './change-copy.ts'

/** A container uses its volumes until shortly after its task has ended, and a job of the keeper needs a moment to stop. */
const FREE = { everyMs: 200, withinMs: 10_000 }
const SIZE_AGE_MS = 3_600_000
const BEING_DELETED = '`down --volumes` has begun to delete its data'

/**
 * @param deleteLogs deletes the kept logs of the stack's tasks, and returns the nodes that have not confirmed it, each with the reason
 * @throws {CodedError} FORBIDDEN; CONFLICT if the stack is no copy, or has services
 */
export async function removeCopy(
  given: MaintenanceContext,
  stack: string,
  deleteLogs: () => Promise<readonly string[]>,
): Promise<RemovedCopyJson> {
  const context = { ...given, view: wholeView(given.view) }
  const { view, clock, keeper, signal } = context
  const copy = await giveUpData(context, stack)
  await poll(clock, { ...FREE, signal }, () => !volumesOfCopy(view, stack).some(({ id }) => keeper.isBusy(id)))
  const notes = stayingData(view, stack, copy)
  const { Removed, Failed } = await deleteVolumes(context, stack)
  const logs = (await deleteLogs()).map((text) => `Kept logs may stay on ${text}`)
  if (Failed.length === 0)
    await proposeCurrent(context, () => {
      if (requireEnded(context, stack).Fill.ID !== copy.Fill.ID || volumesOfCopy(view, stack).length > 0)
        throw new CodedError('CONFLICT', `${stack} has got new data meanwhile: repeat this`)
      return storingCopy(view, stack, undefined, context.objectId, clock.wallMs())
    })
  return redactedAnswer(given.view, { Removed, Failed, Notes: [...notes, ...logs] })
}

/** Stops the fill. From now on no release starts a service on what is left of the data. */
async function giveUpData(context: MaintenanceContext, stack: string): Promise<StackCopy> {
  await proposeCurrent(context, (view) => {
    const [copy, nowMs] = [requireEnded(context, stack), context.clock.wallMs()]
    const Fill = { ...copy.Fill, State: 'failed', Error: BEING_DELETED, HasData: false } as const
    const restoring = view
      .list('volume')
      .filter(isRestoring)
      .filter((volume) => volume.restore.forCopy === stack || goesWithCopy(view, volume) === stack)
    return [
      ...restoring.map((volume) => cancelRestore(volume, undefined, nowMs)),
      ...storingCopy(view, stack, { ...copy, Fill }, context.objectId, nowMs),
    ]
  })
  return requireCopy(context, stack)
}

function requireEnded(context: MaintenanceContext, stack: string): StackCopy {
  const copy = requireCopy(context, stack)
  if (context.view.servicesOfStack(stack).length === 0) return copy
  throw new CodedError('CONFLICT', `${stack} still has services: remove them first`)
}

async function deleteVolumes(context: MaintenanceContext, stack: string): Promise<Omit<RemovedCopyJson, 'Notes'>> {
  const { view, clock, signal } = context
  const named = ({ nodeId, spec }: Volume): CopyDataJson => ({ Node: nodeName(view, nodeId), Name: spec.Name })
  const removed: Volume[] = []
  const reasons = new Map<string, string>()
  // Each round begins with a survey. That deletes the downloads, and finds data that a node has set aside since the last round.
  await poll(clock, { ...FREE, signal }, async () => {
    const answers = await surveyAll(context, SIZE_AGE_MS)
    let isDone = true
    // Kept data goes first, because only its volume may tell whose it is.
    for (const volume of volumesOfCopy(view, stack).toSorted((a, b) => Number(isKept(b)) - Number(isKept(a)))) {
      requireEnded(context, stack)
      const obstacle = obstacleOf(view, stack, volume, answers)
      if (obstacle) {
        reasons.set(volume.id, obstacle)
        continue
      }
      isDone = false
      await deleteWithReplicas(context, stack, volume, answers).then(
        () => removed.push(volume),
        (error: unknown) => reasons.set(volume.id, errorMessage(error)),
      )
    }
    return isDone
  })
  return {
    Removed: removed.filter(({ spec }) => !isFolder(spec.Name)).map(named),
    Failed: volumesOfCopy(view, stack).map((volume) => ({
      ...named(volume),
      Reason: reasons.get(volume.id) ?? 'it has just appeared: repeat this',
    })),
  }
}

async function deleteWithReplicas(
  context: MaintenanceContext,
  stack: string,
  volume: Volume,
  answers: Answers,
): Promise<void> {
  const { view, commands, keeper, surveyor, signal } = context
  const { id, spec, nodeId, leftBehind } = volume
  if (keeper.isBusy(id) || leftBehind.length > 0)
    throw new CodedError('CONFLICT', 'a transfer of it has not ended: repeat this')
  if (view.volumesKeptFrom(spec.Name).some((kept) => needsOriginal(view, stack, kept)))
    throw new CodedError('CONFLICT', 'its kept data must go first')
  const inventories = new Map(
    [...answers].flatMap(([at, one]) => (typeof one === 'string' ? [] : [[at, one] as const])),
  )
  // The replicas go before the record, because `deleteVolume` passes over a node that fails, and knows none that is unfinished.
  for (const [at, inventory] of inventories)
    if (inventory.copies.some((one) => one.id === id))
      await surveyor.dropping(() => commands.call(at, { kind: 'drop', id }, signal))
  // A node may have somebody else's volume under the name of one that the record expects or misses.
  const { labels = {} } = inventories.get(nodeId)?.volumes.find(({ name }) => name === spec.Name) ?? {}
  await deleteVolume(context, volume, labels[STACK_LABEL] === stack || (isKept(volume) && KEPT_LABEL in labels))
}

function needsOriginal(view: StoreView, stack: string, kept: Volume): boolean {
  return kept.spec.Labels[STACK_LABEL] === undefined && goesWithCopy(view, kept) === stack
}

/** Why the volume cannot be deleted now; empty if it can. Without its record, nothing would find the data of a node that returns. */
function obstacleOf(view: StoreView, stack: string, volume: Volume, answers: Answers): string {
  const { nodeId, spec, copies, leftBehind, move } = volume
  if (isFolder(spec.Name) && !move) return ''
  const silent = [volume, ...copies, ...leftBehind].find((one) => typeof answers.get(one.nodeId) === 'string')
  if (silent)
    return `node ${nodeName(view, silent.nodeId)} has data of it, and does not answer: repeat this when that node is back or removed`
  // No record lists a replica whose first transfer is unfinished.
  const [unasked] = [...answers].find(([, answer]) => typeof answer === 'string') ?? []
  if (unasked && copySettings(spec.Labels).copies > 0)
    return `node ${nodeName(view, unasked)} may have a part of it, and does not answer: repeat this when that node is back or removed`
  return view.get('node', nodeId) ? removalObstacle(view, stack, nodeId, spec.Name) : ''
}

/** Nothing tells which files of a node's folder, or of a driver's storage, the copy has put there. */
function stayingData(view: StoreView, stack: string, { Source, Fill }: StackCopy): readonly string[] {
  const places = [
    ...Fill.Pairs.flatMap(({ To, ToNode }) => (isFolder(To) ? `The folder ${To} on ${ToNode}` : [])),
    ...view.list('volume').flatMap((volume) => {
      const what = `${volume.spec.Name} on ${nodeName(view, volume.nodeId)}`
      if (copyOwning(view, volume) !== stack || !view.get('node', volume.nodeId)) return []
      if (isFolder(volume.spec.Name)) return `The folder ${what}`
      if (!goesWithCopy(view, volume)) return `The external volume ${what}`
      return volume.storage === 'plain' ? [] : `The storage behind the volume ${what}`
    }),
  ]
  return [...new Set(places)].map((place) => `${place} stays, and may have data of ${Source}: delete that yourself`)
}
