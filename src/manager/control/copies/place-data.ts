// Chooses the node for each volume and folder of a copy, and makes sure that it has room.

import { LEVELS } from '../../../api/feature-levels.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Node, Service, Volume } from '../../../api/objects.ts'
import type { FoundFolder } from '../../../api/volumes/folder-moves.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { CodedError, errorCode, errorMessage } from '../../../lib/errors.ts'
import type { StoreView } from '../../store/types.ts'
import { receiverObstacle } from '../../volumes/moves/targets.ts'
import { chooseNode, groupOf, userOf } from '../../volumes/placement/fill-places.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { isLost, recordedStacks } from '../../volumes/records/volume-users.ts'
import { downloadObstacle } from '../../volumes/restores/restore-places.ts'
import type { MaintenanceContext } from '../volumes/volume-maintenance.ts'
import { slotsOf } from './data-places.ts'
import type { FoundPair } from './find-data.ts'

export interface PlacedPair extends FoundPair {
  /** the copy's volume whose data is replaced; undefined if it is new */
  readonly record: Volume | undefined
  readonly toNodeId: string
}

type Unplaced = Omit<PlacedPair, 'toNodeId'>

/** @param context its view is the whole store @throws {CodedError} CONFLICT */
export async function placeData(
  context: MaintenanceContext,
  stack: string,
  services: readonly Service[],
  found: readonly FoundPair[],
): Promise<readonly PlacedPair[]> {
  const pairs = withRecords(context.view, stack, found)
  /** why a node that was chosen cannot take its data, by its id */
  const refused = new Map<string, string>()
  for (;;) {
    const placed = withNodes(context.view, services, pairs, refused)
    const known = refused.size
    const check = async ([nodeId, own]: readonly [string, readonly PlacedPair[]]): Promise<void> => {
      const reason = await diskObstacle(context, nodeId, own)
      if (reason) refused.set(nodeId, reason)
    }
    await Promise.all([...groupBy(placed, ({ toNodeId }) => toNodeId)].map(check))
    if (refused.size === known) return placed
  }
}

/** @throws {CodedError} CONFLICT if a volume of that name is not the copy's own */
function withRecords(view: StoreView, stack: string, pairs: readonly FoundPair[]): readonly Unplaced[] {
  const taken = new Set<Volume | undefined>()
  return pairs.map((pair) => {
    const [{ name, service, slot }] = pair.places
    const namesakes = view.volumesNamed(name)
    const foreign = namesakes.find((one) => !recordedStacks(one).includes(stack) || !view.byName('stack', stack)?.copy)
    if (foreign)
      throw new CodedError(
        'CONFLICT',
        `node ${nodeName(view, foreign.nodeId)} has ${name} already, which is no part of the copy: mount another one`,
      )
    const claimed = view.volumesOfSlot(service.spec.Name ?? '', slot).find((one) => namesakes.includes(one))
    const record = [claimed, ...namesakes.filter(({ slots }) => slots.length === 0 || slot === 1)].find(
      (one) => one && !taken.has(one),
    )
    taken.add(record)
    return { ...pair, record }
  })
}

function withNodes(
  view: StoreView,
  services: readonly Service[],
  pairs: readonly Unplaced[],
  refused: ReadonlyMap<string, string>,
): readonly PlacedPair[] {
  // Replicas may each have a volume of one name, so a pair's number tells it from the others.
  const keyOf = (at: number): string => `#${at}`
  const users = services.flatMap((service) =>
    slotsOf(service).flatMap((slot) => {
      const user = userOf(service, slot)
      const isOwn = ({ places }: Unplaced): boolean =>
        places.some((one) => one.service.id === service.id && one.slot === slot)
      const own = pairs.flatMap((pair, at) => (isOwn(pair) ? { name: keyOf(at), writes: true } : []))
      const others = user.mounts.flatMap((mount) => {
        const at = pairs.findIndex((pair) => pair.places[0].name === mount.name)
        return pairs.some((pair) => isOwn(pair) && pair.places[0].name === mount.name) || slot > 1
          ? []
          : { ...mount, name: at < 0 ? mount.name : keyOf(at) }
      })
      return slot === 1 || own.length > 0 ? { ...user, mounts: [...own, ...others] } : []
    }),
  )
  const chosen = new Map(
    pairs.flatMap(({ record }, at) => (record && !isLost(view, record) ? [[keyOf(at), record.nodeId] as const] : [])),
  )
  return pairs.map((pair, at) => {
    const [{ name }] = pair.places
    const namesakes = pairs.flatMap((other, of) => (of !== at && other.places[0].name === name ? keyOf(of) : []))
    const obstacle = (node: Node): string => {
      const hasOther = view.volumeAt(node.id, name) !== undefined && node.id !== pair.record?.nodeId
      if (hasOther || namesakes.some((key) => chosen.get(key) === node.id)) return `another replica has ${name} there`
      return refused.get(node.id) ?? nodeObstacle(view, node, pair)
    }
    const home = view.get('node', chosen.get(keyOf(at)) ?? '')
    if (home && obstacle(home))
      throw new CodedError('CONFLICT', `cannot fill ${name} on node ${nodeName(view, home.id)}: ${obstacle(home)}`)
    const group = groupOf(
      users,
      users.filter(({ mounts }) => mounts.some((mount) => mount.name === keyOf(at))),
    )
    const toNodeId = home?.id ?? chooseNode(view, group, name, chosen, { contents: [], nodes: {}, obstacle })
    chosen.set(keyOf(at), toNodeId)
    return { ...pair, toNodeId }
  })
}

function nodeObstacle(view: StoreView, node: Node, { data }: Unplaced): string {
  if ((node.olderLevel ?? Infinity) < LEVELS.stackCopies) return 'its swarmd is too old'
  return data.from ? receiverObstacle(view, node.id) : downloadObstacle(view, node.id)
}

/** Why the node's disks cannot take the data; empty if they can. */
async function diskObstacle(
  { commands, signal }: MaintenanceContext,
  nodeId: string,
  pairs: readonly PlacedPair[],
): Promise<string> {
  const neededBytes = Object.fromEntries(pairs.map(({ places, diskBytes }) => [places[0].name, Math.max(0, diskBytes)]))
  const paths = pairs.filter(({ places }) => isFolder(places[0].name))
  const folders = paths.map(({ places }) => places[0].name)
  try {
    const found = await commands.call(nodeId, { kind: 'check-folders', folders, others: [], neededBytes }, signal)
    const kindAt = (at: number): unknown => (found as readonly Partial<FoundFolder>[] | undefined)?.[at]?.kind
    const used = folders.find((_, at) => !paths[at]!.record && kindAt(at) !== 'missing' && kindAt(at) !== 'empty')
    return used ? `${used} has files already: move them away, or mount it read-only if it is no data` : ''
  } catch (error) {
    if (['VOLUME_DISK_FULL', 'FOLDER_FIXED', 'CONFLICT'].includes(errorCode(error) ?? '')) return errorMessage(error)
    throw error
  }
}
