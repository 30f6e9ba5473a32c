// Where a carry takes place, what is in its way, and how the records change when the data has arrived. Pure.

import { LEVELS } from '../../../api/feature-levels.ts'
import { isWithin, overlaps } from '../../../api/mounts/bind-sources.ts'
import { dataMounts, type SlotSpec } from '../../../api/mounts/data-mounts.ts'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { Volume } from '../../../api/objects.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { CarryJson, CheckedSides } from '../../../api/volumes/carry.ts'
import { isClaimOf, type VolumeSlot } from '../../../api/volumes/record.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { foldersOfStack } from '../../tasks/compose-folders.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { usesFolder } from '../../tasks/stored-folders.ts'
import { newVolume, removed, updated } from '../../volumes/claims/binding.ts'
import { nodeObstacle } from '../../volumes/moves/targets.ts'
import { withoutLeftover } from '../../volumes/records/compose-folder-edits.ts'
import { nodesInDoubt } from '../../volumes/records/history.ts'
import { isContested } from '../../volumes/records/lines.ts'
import { inlineCommand, nodeName, volumeReference } from '../../volumes/records/volume-texts.ts'

export interface CarryPlace {
  readonly carry: CarryJson
  readonly nodeId: string
  /** may lie on another node than the folder that it is carried to */
  readonly volume: Volume | undefined
  /** the records of the folder, and of those in it */
  readonly folders: readonly Volume[]
  /** the names of the services that use either side */
  readonly users: readonly string[]
}

/**
 * A folder becomes a volume where it is. A volume returns to the node on which Compose had the folder.
 * @param deployed the services that get a new spec afterwards
 * @throws {CodedError} CONFLICT
 */
export function carryPlace(view: StoreView, stack: string, carry: CarryJson, deployed: readonly string[]): CarryPlace {
  const { Name, Path, IsToVolume } = carry
  const entry = foldersOfStack(view, stack).find((one) => one.Name === Name)
  if (entry && (entry.IsInVolume === IsToVolume || entry.Path !== Path))
    throw carryRefusal(carry, 'another command has changed its place meanwhile: repeat this one')
  const related = view.list('volume').filter(({ spec }) => isFolder(spec.Name) && overlaps(spec.Name, Path))
  const claimed = related.filter(({ slots }) => IsToVolume && slots.some((claim) => isClaimOf(stack, claim)))
  const [volume, twin] = view.volumesNamed(carry.Volume)
  const nodeId = claimed[0]?.nodeId ?? carry.NodeID
  const folders = related.filter((one) => one.nodeId === nodeId && isWithin(one.spec.Name, Path))
  const users = view
    .list('service')
    .filter((service) => {
      const isOwn = service.spec.Labels?.[STACK_LABEL] === stack
      const isNear = isOwn || view.tasksOfService(service.id).some((task) => task.nodeId === nodeId)
      return usesSides(slotOf(service, 1), carry, isNear)
    })
    .map(({ spec }) => spec.Name ?? '')
  const place = { carry, nodeId, volume, folders, users }
  const apart = claimed.find((one) => one.nodeId !== nodeId)
  const stranger = twin ?? (IsToVolume && volume?.nodeId !== nodeId ? volume : undefined)
  const obstacle =
    nodeText(view, nodeId) ||
    diskText(view, nodeId, Path) ||
    (IsToVolume ? '' : inactiveText(view, nodeId)) ||
    (apart && `its replicas have data on ${nodeName(view, nodeId)} and on ${nodeName(view, apart.nodeId)}`) ||
    (stranger &&
      `${volumeReference(view, stranger)} is another volume of that name: save it, and remove it with ${inlineCommand('volume', 'rm', volumeReference(view, stranger))}`) ||
    recordText(view, place) ||
    otherUserText(view, stack, place, deployed)
  if (obstacle) throw carryRefusal(carry, obstacle)
  return place
}

export function carryRefusal({ Name, Volume, IsToVolume }: CarryJson, why: string): CodedError {
  const what = IsToVolume ? `${Name} into the volume ${Volume}` : `the volume ${Volume} back to ${Name}`
  return new CodedError('CONFLICT', `cannot carry ${what}: ${why}`)
}

/** @param isNear whether the slot's path is that of the carry's node */
export function usesSides(slot: SlotSpec, { Path, Volume }: CarryJson, isNear: boolean): boolean {
  return (isNear && usesFolder(slot, Path)) || dataMounts(slot).some(({ name }) => name === Volume)
}

function nodeText(view: StoreView, nodeId: string): string {
  const node = view.get('node', nodeId)
  const why = (node?.olderLevel ?? Infinity) < LEVELS.movedIn ? 'upgrade its swarmd' : nodeObstacle(node)
  return why && `node ${nodeName(view, nodeId)} cannot do that now: ${why}`
}

/** The folder only looks empty then, and the disk would later hide a copy in it. */
function diskText(view: StoreView, nodeId: string, path: string): string {
  const missing = view.get('node', nodeId)?.description.MissingDisks?.find((one) => overlaps(one, path))
  return missing ? `the disk of ${missing} is missing on node ${nodeName(view, nodeId)}: mount it` : ''
}

/** The services could not start on the folder. */
function inactiveText(view: StoreView, nodeId: string): string {
  if ((view.get('node', nodeId)?.spec.Availability ?? 'active') === 'active') return ''
  const name = nodeName(view, nodeId)
  return `node ${name} takes no tasks: first run ${inlineCommand('node', 'update', '--availability', 'active', name)}`
}

function recordText(view: StoreView, { carry, volume, folders }: CarryPlace): string {
  const busy = [volume, ...folders].find((one) => one?.move || one?.restore || one?.leftBehind.length)
  if (busy) return `${volumeReference(view, busy)} is being moved or restored: wait until that has ended`
  if (!volume || carry.IsToVolume || carry.LeavesVolume) return ''
  const isUnsure = volume.presence === 'missing' || isContested(view, volume) || nodesInDoubt(view, volume).length > 0
  return isUnsure
    ? `it may not have the newest data: see ${inlineCommand('volume', 'check')}`
    : nodeText(view, volume.nodeId)
}

/** Whoever is not deployed again would go on with the outdated side. */
function otherUserText(view: StoreView, stack: string, place: CarryPlace, deployed: readonly string[]): string {
  const other = place.users.find((name) => !deployed.includes(name))
  if (other)
    return `the service ${other} uses it too: deploy that service in the same command, or remove its mount first`
  for (const record of place.folders) {
    const claim = record.slots.find((one) => !isClaimOf(stack, one) && !view.byName('service', one.service))
    if (claim)
      return `the removed service ${claim.service} has its data there too; ${inlineCommand('volume', 'rm', '--force', volumeReference(view, record))} forgets that, and deletes no file`
  }
  return ''
}

/** The entries of the folder and of those in it, once their data has arrived. Data inside it that has its own volume stays there. */
export function arrivedFolders(
  folders: readonly ComposeFolder[],
  { carry, nodeId, volume }: CarryPlace,
  { hasFolder, fixed }: CheckedSides,
  CarriedAt: string,
): readonly ComposeFolder[] {
  const { Name, Path, Volume, IsToVolume } = carry
  const renamesFolder = !carry.KeepsFolder && fixed === ''
  const NodeID = IsToVolume ? (hasFolder ? nodeId : undefined) : volume?.nodeId
  const leftover = NodeID === undefined ? {} : { Leftover: { NodeID, IsDue: renamesFolder || !IsToVolume } }
  return folders
    .filter((one) => isWithin(one.Path, Path) && (IsToVolume ? !one.IsInVolume : (one.Volume ?? Volume) === Volume))
    .map((one) => ({
      ...withoutLeftover(one),
      ...{ IsInVolume: IsToVolume, Volume, CarriedAt },
      ...(one.Name === Name && leftover),
    }))
}

/**
 * Gives the writers' claims, with their host names and images, to the side that has the data now.
 * @param hasData false if neither side has ever been created
 */
export function handOverClaims(
  view: StoreView,
  stack: string,
  place: CarryPlace,
  hasData: boolean,
  context: ReconcileContext,
): Transaction {
  const { carry, nodeId, volume, folders } = place
  const { Path, IsToVolume, Writers } = carry
  const now = formatTime(context.nowMs)
  const first = Writers.map((service): VolumeSlot => ({ service, serviceId: '', slot: 1, stack, since: now }))
  const former = (IsToVolume ? folders : volume ? [volume] : []).flatMap(({ slots }) => slots)
  const bySlot = new Map([...first, ...former].map((claim) => [`${claim.service}.${claim.slot}`, claim]))
  const slots = [...bySlot.values()]
    .filter(({ service }) => Writers.includes(service))
    .map(
      ({ service, serviceId, slot, since = now, image, hostname }): VolumeSlot => ({
        ...{ service, serviceId, slot, stack, since },
        ...(image !== undefined && { image }),
        ...(hostname && { hostname }),
        // The node's last report on the folder is older than the carry.
        ...(!IsToVolume && { isChosen: true }),
      }),
    )
  const source = { Path, FolderID: '', Digest: '', Files: 0, SeenAt: now, FilledAt: now }
  const fields = {
    slots,
    source,
    ...(!IsToVolume && { ...(hasData && { hadContents: true }), passedOverFor: undefined, leftBy: undefined }),
  }
  const Name = IsToVolume ? carry.Volume : Path
  const target = view.volumeAt(nodeId, Name)
  const fresh = {
    spec: { Name, Labels: IsToVolume ? carry.Labels : {} },
    nodeId,
    presence: 'present',
    ...fields,
  } as const
  return [
    ...(IsToVolume ? folders.map(removed) : volume ? [updated(volume, { slots: [] })] : []),
    target
      ? updated(target, fields)
      : {
          kind: 'create',
          object: newVolume(context.random.id(), { ...fresh, storage: IsToVolume ? 'plain' : 'fixed' }),
        },
  ]
}
