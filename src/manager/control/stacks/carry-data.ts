// Carries a project's data from Compose's folders into volumes, or back, while its services are stopped. The node copies the data, one
// transaction makes the copies the valid side, and then the node renames the other side. Until that transaction nothing has changed for
// the services, and after it no task starts on the other side (tasks/carried-data.ts). So the request may end anywhere, and be repeated.

import { posix } from 'node:path'
import { LEVELS, requireLevel } from '../../../api/feature-levels.ts'
import { LIMITS } from '../../../api/limits.ts'
import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { checkCount } from '../../../api/validation/sizes.ts'
import type { CarryJson, CarryPlanJson, CarryRequest, CarrySides, CheckedSides } from '../../../api/volumes/carry.ts'
import { keptName } from '../../../api/volumes/commands.ts'
import { poll } from '../../../lib/async/poll.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import type { ReconcileContext } from '../../loop/controller.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import { foldersOfStack } from '../../tasks/compose-folders.ts'
import { mayRun } from '../../tasks/slots.ts'
import { storingFolders, withoutLeftover } from '../../volumes/records/compose-folder-edits.ts'
import { inlineCommand, nodeName } from '../../volumes/records/volume-texts.ts'
import { SERVICE_NAME } from '../volumes/volume-claims.ts'
import { forgetVolume, type MaintenanceContext } from '../volumes/volume-maintenance.ts'
import { arrivedFolders, type CarryPlace, carryPlace, carryRefusal, handOverClaims, usesSides } from './carry-places.ts'
import { checkFolders, checkStackName } from './moved-in.ts'

const SIZE_AGE_MS = 5_000
const MAX_ID_LENGTH = 64
const RENAME_WAIT = { everyMs: 100, withinMs: 60_000 } as const

/** Changes nothing. @throws {CodedError} INVALID_ARGUMENT, FAILED_PRECONDITION, CONFLICT */
export async function planCarries(
  context: MaintenanceContext,
  stack: string,
  request: CarryRequest,
): Promise<readonly CarryPlanJson[]> {
  const plans: CarryPlanJson[] = []
  for (const place of placesOf(context.view, stack, request)) {
    const { carry, nodeId, volume, users } = place
    const { sizeBytes, replaces, hasChanged, fixed, busy } = await checkSides(context, stack, place)
    const isAway = volume !== undefined && volume.nodeId !== nodeId && !carry.LeavesVolume
    plans.push({
      ...{
        NodeID: nodeId,
        Node: nodeName(context.view, nodeId),
        Users: users,
        ...(isAway && { MovesFirst: volume.id }),
      },
      SizeBytes: isAway ? volume.sizeBytes : sizeBytes,
      ...{ Replaces: replaces && copies(place), HasChanged: hasChanged && copies(place), Fixed: fixed, Busy: busy },
    })
  }
  return plans
}

/**
 * Also does the renaming that an interrupted request has left undone.
 * @returns where outdated data is now, for the user
 * @throws {CodedError} as `planCarries`; the node's errors
 */
export async function carryData(
  context: MaintenanceContext,
  stack: string,
  request: CarryRequest,
): Promise<readonly string[]> {
  const { view, commands, surveyor, clock, signal } = context
  // The client may just have moved a volume here, and its former node renames the old data a moment later.
  await poll(clock, RENAME_WAIT, async () =>
    (request.Carries ?? []).every(({ Volume }) =>
      view.volumesNamed(Volume).every(({ leftBehind }) => leftBehind.length === 0),
    ),
  )
  const startIndex = view.index
  const checked = new Map<CarryJson, CheckedSides>()
  const places = placesOf(view, stack, request)
  for (const place of places) {
    requireUnused(view, place, startIndex)
    checked.set(place.carry, await checkSides(context, stack, place))
  }
  // Without an entry, the next `up` would take the volume of an interrupted carry for the valid side.
  await propose(context, (now, at) => {
    const unknown = [...checked].filter(
      ([carry]) => !foldersOfStack(now, stack).some(({ Name }) => Name === carry.Name),
    )
    return storingFolders(
      now,
      stack,
      unknown.map(([carry, { realPath }]) => entryOf(carry, realPath)),
      at,
    )
  })
  const notes: string[] = []
  const folderIds = new Map<string, string>()
  for (const place of places.filter(copies)) {
    const { carry, nodeId } = place
    const { realPath, replaces } = checked.get(carry)!
    const keepAs = keptName(
      carry.IsToVolume ? carry.Volume : posix.basename(realPath),
      'replaced',
      formatTime(clock.wallMs()),
    )
    const command = { kind: 'carry', ...sidesOf(place), labels: carry.Labels, keepAs } as const
    const folderId = await commands.call(nodeId, command, signal).catch((error: unknown) => {
      throw carryRefusal(carry, `on node ${nodeName(view, nodeId)}, ${errorMessage(error)}`)
    })
    if (typeof folderId === 'string') folderIds.set(carry.Name, folderId.slice(0, MAX_ID_LENGTH))
    if (carry.IsToVolume) await surveyor.survey(nodeId, SIZE_AGE_MS, signal)
    const [had, kept] = carry.IsToVolume
      ? [carry.Volume, keepAs]
      : [carry.Path, posix.join(posix.dirname(realPath), keepAs)]
    if (replaces) notes.push(`What ${had} had before is kept as ${kept} on ${nodeName(view, nodeId)}`)
  }
  await propose(context, (now, at) => {
    const arrived = placesOf(now, stack, request)
    const entries = arrived.flatMap((place, number) => {
      const { carry, nodeId, volume } = place
      const before = places[number]!
      if (nodeId !== before.nodeId || (!carry.IsToVolume && volume?.stamp !== before.volume?.stamp))
        throw carryRefusal(carry, 'it was moved or restored meanwhile: repeat the command')
      requireUnused(now, place, startIndex)
      return arrivedFolders(foldersOfStack(now, stack), place, checked.get(carry)!, formatTime(at.nowMs)).map(
        (one) => ({
          ...one,
          FolderID: folderIds.get(one.Name) ?? '',
        }),
      )
    })
    return [
      ...storingFolders(now, stack, entries, at),
      ...arrived.flatMap((one) =>
        handOverClaims(now, stack, one, copies(one) || checked.get(one.carry)!.hasFolder, at),
      ),
    ]
  })
  for (const folder of foldersOfStack(view, stack).filter(({ Leftover }) => Leftover?.IsDue))
    notes.push(await setAside(context, stack, folder))
  return notes
}

function placesOf(
  view: StoreView,
  stack: string,
  { Carries = [], Services = [] }: CarryRequest,
): readonly CarryPlace[] {
  checkStackName(stack)
  requireLevel(view.cluster(), LEVELS.movedIn, 'carrying data between a folder and a volume')
  checkFolders(Carries.map((carry) => entryOf(carry, carry.Path)))
  checkCount('services in a release', LIMITS.releaseServices, Services.length)
  for (const { Volume, Path, Writers } of Carries) {
    checkCount('services in a release', LIMITS.releaseServices, Writers.length)
    const isAlone = Carries.filter((other) => other.Volume === Volume || other.Path === Path).length === 1
    if (!isVolumeName(Volume) || !isAlone || !Writers.every((name) => SERVICE_NAME.test(name)))
      throw invalidArgument('each carry needs a Path and a Volume of its own, and Writers that are names of services')
  }
  return Carries.map((carry) => carryPlace(view, stack, carry, Services))
}

/** The `up` that mounts the folder notes what a deployer may do with it. */
function entryOf({ Name, Path, NodeID, IsFile, Volume, IsToVolume }: CarryJson, RealPath: string): ComposeFolder {
  const entry = {
    Name,
    Path,
    RealPath,
    FolderID: '',
    NodeID,
    IsFile,
    IsReadOnly: true,
    IsLocking: false,
    IsInVolume: !IsToVolume,
  }
  return IsToVolume ? entry : { ...entry, Volume, Leftover: { NodeID, IsDue: false } }
}

function copies({ carry, volume }: CarryPlace): boolean {
  return carry.IsToVolume || (volume !== undefined && !carry.LeavesVolume)
}

function sidesOf({ carry, volume }: CarryPlace): CarrySides {
  const { Path: folder, IsFile: isFile, Volume: name, IsToVolume: isToVolume } = carry
  return { folder, isFile, isToVolume, volume: { name, stamp: volume?.stamp ?? '' } }
}

/** The node's answer is not trusted. */
async function checkSides(
  { view, commands, signal }: MaintenanceContext,
  stack: string,
  place: CarryPlace,
): Promise<CheckedSides> {
  const { carry, nodeId, volume, users } = place
  const node = nodeName(view, nodeId)
  const seenMs = parseTime(volume?.source?.SeenAt ?? '') || 0
  const command = { kind: 'check-carry', ...sidesOf(place), seenMs, copies: copies(place) } as const
  const answer = await commands.call(nodeId, command, signal).catch((error: unknown) => {
    throw carryRefusal(carry, `on node ${node}, ${errorMessage(error)}`)
  })
  const { realPath, hasFolder, hasVolume, sizeBytes, replaces, hasChanged, fixed, busy } = (answer ??
    {}) as CheckedSides
  checkFolders([entryOf(carry, String(realPath))])
  // After `down`, a deleted folder starts empty, as under Compose.
  const lacksData = carry.IsToVolume && !hasFolder && !volume
  if (lacksData && users.length > 0)
    throw carryRefusal(
      carry,
      `${carry.Path} does not exist on node ${node}: bring it back, or run ${inlineCommand('down')} first to start with an empty volume`,
    )
  // At the move, Compose's containers still have the folder, so it may only be away.
  if (lacksData && !foldersOfStack(view, stack).some(({ Name }) => Name === carry.Name))
    throw carryRefusal(
      carry,
      `${carry.Path} does not exist on node ${node}: bring it back, or create it empty to start with an empty volume`,
    )
  if (!carry.IsToVolume && copies(place) && volume?.nodeId === nodeId && !hasVolume)
    throw carryRefusal(
      carry,
      `it does not exist on node ${node}: to go on with the folder as it is, add --leave-volume ${carry.Volume}`,
    )
  return {
    ...{ realPath: String(realPath), sizeBytes: Number(sizeBytes), fixed: String(fixed), busy: String(busy) },
    ...{
      hasFolder: hasFolder === true,
      hasVolume: hasVolume === true,
      replaces: replaces === true,
      hasChanged: hasChanged === true,
    },
  }
}

/** A task that has come and gone since `sinceIndex` may have written what the copy lacks. */
function requireUnused(view: StoreView, { carry, nodeId }: CarryPlace, sinceIndex: number): void {
  const task = view
    .list('task')
    .filter((one) => one.nodeId !== '' && (mayRun(one) || one.statusVersion > sinceIndex))
    .find((one) => usesSides(one, carry, one.nodeId === nodeId))
  if (task) throw carryRefusal(carry, `${task.serviceName} runs on that data: repeat the command`)
}

/** A failure must not keep the services down, because their data has arrived. */
async function setAside(context: MaintenanceContext, stack: string, folder: ComposeFolder): Promise<string> {
  const { view, commands, surveyor, signal } = context
  const { Path, RealPath, Volume = '', IsInVolume, CarriedAt = '', Leftover } = folder
  const nodeId = Leftover?.NodeID ?? ''
  const [name, node] = [IsInVolume ? Path : Volume, nodeName(view, nodeId)]
  const keepAs = keptName(IsInVolume ? posix.basename(RealPath) : Volume, 'moved', CarriedAt)
  try {
    if (view.get('node', nodeId))
      await commands.call(nodeId, { kind: 'rename', volume: { name, stamp: '' }, keepAs }, signal)
    const record = IsInVolume ? undefined : view.volumeAt(nodeId, Volume)
    if (record) await forgetVolume(context, record)
    await propose(context, (now, at) => {
      const same = foldersOfStack(now, stack).filter((one) => one.Name === folder.Name && one.CarriedAt === CarriedAt)
      return storingFolders(now, stack, same.map(withoutLeftover), at)
    })
    if (!IsInVolume) await surveyor.survey(nodeId, SIZE_AGE_MS, signal).catch(() => {})
    return `The outdated ${name} is kept as ${IsInVolume ? posix.join(posix.dirname(RealPath), keepAs) : keepAs} on ${node}`
  } catch (error) {
    return `WARNING: could not rename the outdated ${name} on ${node}: ${errorMessage(error)}. The next \`swarmctl up\` tries again`
  }
}

async function propose(
  context: MaintenanceContext,
  build: (view: StoreView, at: ReconcileContext) => Transaction,
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const changes = build(view, { nowMs: context.clock.wallMs(), random: context.random })
    return changes.length > 0 ? changes : undefined
  })
}
