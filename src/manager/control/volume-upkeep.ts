// Requests about volumes that the leader answers with the help of nodes: refreshing the records, `volume check`, `rm` and `prune`.

import type { Volume } from '../../api/objects.ts'
import type { VolumeCheckJson, VolumePruneJson } from '../../api/volumes/json.ts'
import type { Inventory } from '../../api/volumes/orders.ts'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { isDown } from '../orchestrator/slots.ts'
import type { StoreView } from '../store/types.ts'
import { removed, updated } from '../volumes/binding.ts'
import { wholeCopies } from '../volumes/next-step.ts'
import type { NodeOrders } from '../volumes/node-orders.ts'
import type { Surveyor } from '../volumes/surveyor.ts'
import { nodeObstacle } from '../volumes/targets.ts'
import type { VolumeKeeper } from '../volumes/volume-keeper.ts'
import { nodeName, volumeReference } from '../volumes/volume-texts.ts'
import { groupOf, settingsOf, tasksMounting } from '../volumes/volume-users.ts'
import { type ControlContext, proposeCurrent } from './context.ts'
import { findVolume, stateOf } from './volumes.ts'

/** What a leader runs for volumes. */
export interface VolumeLoops {
  readonly orders: NodeOrders
  readonly surveyor: Surveyor
  readonly keeper: VolumeKeeper
}

export type UpkeepContext = ControlContext & VolumeLoops & { readonly signal: AbortSignal }

const NODES_AT_ONCE = 8
const ANSWER_WITHIN_MS = 15_000

/** Returns each node's inventory, or why there is none, by the node's id. */
export async function surveyAll(
  { view, surveyor, clock, signal }: UpkeepContext,
  maxSizeAgeMs: number,
): Promise<ReadonlyMap<string, Inventory | string>> {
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

export async function checkVolumes(context: UpkeepContext): Promise<VolumeCheckJson> {
  const { view } = context
  const Nodes = [...(await surveyAll(context, 0))].map(([nodeId, answer]) => {
    const {
      rsync = '',
      hasReflinks = false,
      freeBytes = 0,
      problem,
    }: Partial<Inventory> = typeof answer === 'string' ? { problem: answer } : answer
    return {
      Node: nodeName(view, nodeId),
      Rsync: rsync,
      Reflinks: hasReflinks,
      FreeBytes: freeBytes,
      Problem: problem ?? '',
    }
  })
  const ofNodes = Nodes.filter(({ Problem }) => Problem).map(
    ({ Node, Problem }) => `node ${Node} cannot copy volumes: ${Problem}`,
  )
  const ofVolumes = view.list('volume').flatMap((volume) => {
    const message = volume.presence === 'missing' ? 'it was removed from its node' : volume.problem?.message
    return message ? [`volume ${volumeReference(view, volume)}: ${message}`] : []
  })
  return { Nodes, Problems: [...ofNodes, ...ofVolumes] }
}

function currentState(view: StoreView, volume: Volume): ReturnType<typeof stateOf> {
  return stateOf(view, volume, tasksMounting(view, volume.nodeId, [volume.spec.Name]).length > 0)
}

/**
 * Deletes a volume and its copies. Data on nodes that are down stays there, and so does the directory of a bind mount.
 * @param force also if a service returns to the volume, or if its node is down
 */
export async function removeVolume(context: UpkeepContext, id: string, force: boolean): Promise<void> {
  const { view, orders, signal } = context
  const volume = findVolume(view, id)
  const { Name: name } = volume.spec
  const state = currentState(view, volume)
  const refusals: Partial<Record<typeof state, string>> = {
    'in use': 'volume is in use',
    moving: 'volume is being moved: `swarmctl volume move --stop` ends that',
    ...(!force && {
      idle: 'a service keeps its data there: use --force to delete the data',
      missing: 'the volume is gone from its node: use --force to give it up, with its copies',
      unreachable: 'its node is down: use --force to give the volume up, with its copies',
    }),
  }
  if (refusals[state]) throw new CodedError('CONFLICT', `remove ${name}: ${refusals[state]}`)
  if (state !== 'unreachable' && state !== 'missing' && !name.startsWith('/'))
    await orders.call(volume.nodeId, { kind: 'remove', name }, signal)
  await forgetVolume(context, volume)
}

/** Deletes the record and the copies of a volume. */
export async function forgetVolume(context: UpkeepContext, volume: Volume): Promise<void> {
  const { orders, signal } = context
  await proposeCurrent(context, (view) => {
    const current = view.get('volume', volume.id)
    if (current && (current.move || current.nodeId !== volume.nodeId))
      throw new CodedError('CONFLICT', `remove ${volume.spec.Name}: volume has just begun to move`)
    return current && [removed(current)]
  })
  // `volume prune` deletes the copies that cannot be reached now.
  await Promise.allSettled(
    volume.copies.map(({ nodeId }) => orders.call(nodeId, { kind: 'drop', id: volume.id }, signal)),
  )
}

/** Deletes the volumes that moves and recoveries have kept, and the copies that nobody needs. */
export async function pruneVolumes(context: UpkeepContext): Promise<VolumePruneJson> {
  const { view, orders, keeper, signal } = context
  const Deleted: string[] = []
  const Errors: string[] = []
  const attempt = (what: string, deletion: Promise<unknown>): Promise<unknown> =>
    deletion.then(
      () => Deleted.push(what),
      (error: unknown) => Errors.push(`${what}: ${errorMessage(error)}`),
    )
  const inventories = await surveyAll(context, Number.MAX_SAFE_INTEGER)
  for (const volume of view.list('volume')) {
    if (stateOf(view, volume, false) === 'kept' && currentState(view, volume) === 'kept')
      await attempt(volumeReference(view, volume), removeVolume(context, volume.id, false))
  }
  const drop = async (nodeId: string, id: string, volume: Volume | undefined): Promise<void> => {
    if (volume)
      await context.proposer.propose([
        updated(volume, { copies: volume.copies.filter((copy) => copy.nodeId !== nodeId) }),
      ])
    await orders.call(nodeId, { kind: 'drop', id }, signal)
  }
  for (const [nodeId, inventory] of inventories) {
    for (const { id } of typeof inventory === 'string' ? [] : inventory.copies) {
      const volume = view.get('volume', id)
      if (keeper.isBusy(id) || (volume && needsCopy(view, volume, nodeId))) continue
      await attempt(
        `copy of ${volume?.spec.Name ?? 'a removed volume'} on ${nodeName(view, nodeId)}`,
        drop(nodeId, id, volume),
      )
    }
  }
  return { Deleted, Errors }
}

function needsCopy(view: StoreView, volume: Volume, nodeId: string): boolean {
  if (volume.move || volume.presence !== 'present' || isDown(view.get('node', volume.nodeId))) return true
  const group = groupOf(view, volume)
  const reachable = wholeCopies(group).filter((copy) => !isDown(view.get('node', copy.nodeId)))
  const { copies: wanted } = settingsOf(view, group)
  return reachable.length < wanted || reachable.slice(0, wanted).some((copy) => copy.nodeId === nodeId)
}
