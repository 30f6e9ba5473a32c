// Carries a path's data between its folder and a volume, when `x-swarmctl.mounts` asks for the other one. The folder's node does the
// copying, so this works from any checkout.

import type { ServiceSpec } from '../../../api/spec.ts'
import { FILLED_FROM_LABEL } from '../../../api/stacks/project-files.ts'
import type { CarriedJson, CarryJson, CarryPlanJson, CarryRequest } from '../../../api/volumes/carry.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { isInFolder } from '../../../lib/files/local-path.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import { noteMovedIn, readMovedIn } from '../../docker/moved-in.ts'
import { CliError, ignoreCliError, refuseAll } from '../../line/cli-error.ts'
import { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { setRunning } from '../stack/set-running.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { stopInOrder } from '../stack/stop-in-order.ts'
import { move } from '../volume/transfers.ts'
import type { DataSite } from './data-site.ts'
import { isFile, type MountedPath } from './project-paths.ts'
import { sizeText } from './take-over.ts'
import { volumeMounts } from './volume-origins.ts'

export interface CarryPlan {
  readonly text: string
  readonly warnings: readonly string[]
  /** the host names of the nodes on which the service gets carried data */
  homesOf(spec: ServiceSpec): readonly string[]
  /** Leaves the services of the data stopped, for the release to start. */
  apply(): Promise<void>
}

type Planned = CarryJson & CarryPlanJson

/** Changes nothing. @throws {CliError} */
export async function planCarry(site: DataSite): Promise<CarryPlan> {
  const { flags, change } = site
  const carried = change.paths.filter((path) => path.carry && !outerOf(change.paths, path))
  const [first] = carried
  const refusals = change.paths.flatMap((path) => placeRefusal(site, path) ?? [])
  if (first && !site.mayLook)
    refusals.push(`only an admin may carry ${goalOf(first)}: ask one to run \`${PROGRAM} up\``)
  refuseAll(refusals.map(printable))
  const Carries = carried.map((path) => carryOf(site, path))
  const request = { Carries, Services: change.wanted.map(({ Name = '' }) => Name) }
  const { Plans = [] } = first ? await ask(site, 'carry-plan', request, ' Nothing was changed.') : {}
  const planned = Plans.map((plan, at): Planned => ({ ...Carries[at]!, ...plan }))
  const busy = planned.flatMap(({ Name, Node, Busy }) => (Busy ? `cannot carry ${Name}: on node ${Node}, ${Busy}` : []))
  const undecided = planned.filter(({ HasChanged, Volume }) => HasChanged && !flags.list('use-volume').includes(Volume))
  // As for edits: while the services run on the volume, that is certainly their data.
  refuseAll([
    ...(flags.on('dry-run') ? [] : busy.map(printable)),
    ...undecided.filter(({ Users }) => Users.length === 0).map(choiceText),
  ])
  return {
    text: planned.map((one) => `${printable(carryText(one))}\n\n`).join(''),
    warnings: [...busy, ...planned.flatMap(leftoverWarning), ...undecided.map(changedText)].map(printable),
    homesOf: ({ Name = '' }) => planned.flatMap(({ Writers, Node }) => (Writers.includes(Name) ? Node : [])),
    apply: async () => {
      if (!site.mayLook) return
      await carry(site, request, planned)
      await forgetPathsOfNodes(site)
    },
  }
}

/** For commands other than `up`, which do not deploy all that a carry stops. @throws {CliError} */
export function refuseCarry(paths: readonly MountedPath[]): void {
  refuseAll(
    paths.flatMap((path) =>
      path.carry ? printable(`first run \`${PROGRAM} up\`, which carries ${goalOf(path)}`) : [],
    ),
  )
}

/** The volumes and folders that services may stop mounting, because their data is carried, or has been. */
export function carriedSources({ change, movedIn }: DataSite): readonly string[] {
  return [
    ...change.paths.flatMap(({ carry, ofCompose }) =>
      carry ? (carry.to === 'volume' ? (ofCompose?.Path ?? []) : scopedName(change.stack, carry.volume)) : [],
    ),
    ...(movedIn.Folders ?? []).flatMap(({ CarriedAt, IsInVolume, Path, Volume = '' }) =>
      CarriedAt ? (IsInVolume ? Path : Volume) : [],
    ),
  ]
}

/** The path around this one whose carry takes it along. */
function outerOf(paths: readonly MountedPath[], { path, carry }: MountedPath): MountedPath | undefined {
  return paths.find((one) => one.path !== path && isInFolder(one.path, path) && one.carry?.volume === carry?.volume)
}

function goalOf({ name, carry }: MountedPath): string {
  return carry?.to === 'volume' ? `${name} into a volume` : `the data of ${name} back to its folder`
}

/** Why the path cannot have the place that the file gives it. */
function placeRefusal({ change }: DataSite, mounted: MountedPath): string | undefined {
  const { name, path, carry, chosenPlace, folder } = mounted
  if (chosenPlace === 'folder' && !folder)
    return `${name} cannot be a folder, because no node is known on which Compose had it: remove it from x-swarmctl.mounts`
  if (!carry) return undefined
  const inner = change.paths.filter((one) => one.path !== path && isInFolder(path, one.path))
  const staying = inner.find((one) => one.folder && !one.carry)
  if (staying) return `cannot carry ${goalOf(mounted)}, because ${staying.name} lies in it and stays a folder`
  if (carry.folder !== path && !outerOf(change.paths, mounted))
    return `${name} lies in the volume ${scopedName(change.stack, carry.volume)} of a folder around it: set that folder in x-swarmctl.mounts instead`
  if (carry.to === 'folder' && mounted.hasInputs)
    return `cannot carry ${goalOf(mounted)}, because that would replace a file that \`up\` reads, such as a Compose or env file: move that out of ${name}`
  const global = usersOf(change, [mounted]).find(({ Mode }) => Mode?.Global)
  return global && `cannot carry ${goalOf(mounted)}, because the global service ${global.Name} needs it on each node`
}

function usersOf({ stack, wanted }: DataSite['change'], paths: readonly MountedPath[]): readonly ServiceSpec[] {
  const names = paths.flatMap(({ uses }) => uses.map(({ service }) => scopedName(stack, service)))
  return wanted.filter(({ Name = '' }) => names.includes(Name))
}

function carryOf({ flags, change }: DataSite, mounted: MountedPath): CarryJson {
  const { name, path, carry, ofCompose, folder } = mounted
  const Volume = scopedName(change.stack, carry!.volume)
  const within = change.paths.filter((one) => isInFolder(path, one.path))
  const along = within.filter((one) => (one.carry?.volume ?? one.volume?.name) === carry!.volume)
  const unreplicated = usersOf(change, along).flatMap(({ Name, Mode }) => (Mode?.Replicated ? [] : Name))
  const writers = along.flatMap(({ uses }) => uses.filter(({ mount }) => !mount.read_only))
  const { Path, NodeID } = (folder ?? ofCompose)!
  const own = change.wanted.flatMap(volumeMounts).find(({ Source }) => Source === Volume)?.VolumeOptions?.Labels
  return {
    ...{ Name: name, Path, NodeID, IsFile: isFile(mounted), Volume, IsToVolume: carry!.to === 'volume' },
    Labels: { ...own, [FILLED_FROM_LABEL]: name },
    Writers: [...new Set(writers.map(({ service }) => scopedName(change.stack, service)))].filter(
      (service) => !unreplicated.includes(service),
    ),
    KeepsFolder: mounted.hasInputs === true || within.some(({ kind }) => kind !== 'data'),
    LeavesVolume: carry!.to === 'folder' && flags.list('leave-volume').includes(Volume),
  }
}

function carryText(one: Planned): string {
  const { Name, Path, Volume, Node, IsToVolume, Users, SizeBytes, MovesFirst, Replaces, Fixed, KeepsFolder } = one
  const size = sizeText(SizeBytes)
  const what = IsToVolume
    ? `${Name} (${size}) is carried from ${Path} on ${Node} into the volume ${Volume}`
    : one.LeavesVolume
      ? `${Name} goes on with ${Path} on ${Node} as it is`
      : `${Name} (${size}) is carried from the volume ${Volume} back to ${Path} on ${Node}`
  const [source, target] = IsToVolume ? ['folder', 'volume'] : ['volume', 'folder']
  return [
    `${what}${Users.length > 0 ? `, while these services are stopped: ${Users.join(', ')}` : ''}.`,
    ...(MovesFirst ? [`The volume first moves to ${Node}.`] : []),
    ...(Replaces ? [`What the ${target} has now is kept under another name.`] : []),
    ...(IsToVolume && (Fixed || KeepsFolder) ? [] : [`The ${source} is then renamed, and nothing is deleted.`]),
  ].join(' ')
}

function leftoverWarning({ Name, IsToVolume, Fixed, KeepsFolder }: Planned): readonly string[] {
  const why = Fixed || (KeepsFolder && 'it has files of the project')
  if (!IsToVolume || !why) return []
  return [`WARNING: ${Name} is not renamed, because ${why}. Its data gets outdated, and \`${PROGRAM} status\` says so`]
}

function changedText({ Path, Node, Volume }: Planned): string {
  return `${Path} on ${Node} has changes that the volume ${Volume} may lack`
}

function choiceText(one: Planned): string {
  return [
    `${changedText(one)}.`,
    `To go on with the folder as it is, and keep the volume under another name, add: --leave-volume ${one.Volume}`,
    `To go on with the volume's data, and keep the folder under another name, add: --use-volume ${one.Volume}`,
  ]
    .map(printable)
    .join('\n')
}

async function carry(site: DataSite, request: CarryRequest, planned: readonly Planned[]): Promise<void> {
  const { context, flags, change, movedIn } = site
  if (planned.length === 0 && !movedIn.Folders?.some(({ Leftover }) => Leftover?.IsDue)) return
  const client = await context.client()
  for (const { MovesFirst, NodeID } of planned)
    if (MovesFirst) await move(context, new Flags(new Map()), [MovesFirst, NodeID])
  if (context.interrupted().aborted) throw new CliError(`interrupted: run \`${PROGRAM} up\` again`)
  const users = (await stackServices(client, change.stack)).filter(({ Spec: { Name = '' } }) =>
    planned.some(({ Users }) => Users.includes(Name)),
  )
  try {
    if (users.length > 0) await stopInOrder(context, change.stack, users, flags.int('stop-seconds'))
    for (const { Name, Node } of planned) context.stdout.write(`Carrying ${printable(Name)} on ${printable(Node)}\n`)
    const { Notes = [] } = await ask(site, 'carry', request, ` No data was lost: run \`${PROGRAM} up\` again.`)
    for (const note of Notes) context.stdout.write(context.pasteable(`${printable(note)}\n`))
  } catch (error) {
    // This is safe even if the data has arrived, because a task then waits for its new spec.
    for (const service of users.filter(({ StoppedAt }) => !StoppedAt))
      await setRunning(client, service, 'start').catch(ignoreCliError)
    throw error
  }
}

/** The user wants such a path as the node has it, so no task may wait there for data that was carried away. */
async function forgetPathsOfNodes({ context, change, movedIn }: DataSite): Promise<void> {
  const names = change.paths.flatMap(({ name, kind }) => (kind === 'node' ? name : []))
  const gone = movedIn.Folders?.filter(
    ({ Name, IsInVolume, CarriedAt }) => IsInVolume && CarriedAt && names.includes(Name),
  )
  if (!gone?.length) return
  const client = await context.client()
  const { Folders = [] } = await readMovedIn(client, change.stack)
  await noteMovedIn(client, change.stack, {
    Folders: Folders.filter(({ Name }) => !gone.some((one) => one.Name === Name)),
  })
}

/** @param ending follows the cluster's refusal */
async function ask(
  { context, change }: DataSite,
  route: 'carry' | 'carry-plan',
  body: CarryRequest,
  ending: string,
): Promise<CarriedJson> {
  const path = `/swarmd/stacks/${encodeURIComponent(change.stack)}/${route}`
  const signal = route === 'carry' ? context.interrupted() : new AbortController().signal
  const answer = await (await context.client())
    .json<CarriedJson>('POST', path, { body, signal, lasts: 'long' })
    .catch((error: unknown): CarriedJson => ({ Error: signal.aborted ? 'interrupted' : errorMessage(error) }))
  if (answer.Error !== undefined) throw new CliError(`${printable(answer.Error)}.${ending}`)
  return answer
}
