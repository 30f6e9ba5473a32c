// Finds the data that a project's new volumes may have been meant to hold: where Compose had the mount, and what the same service had
// under another project name. The user may want a fresh start, so `up` goes on, and says so in its last lines.

import { existsSync } from 'node:fs'
import { resolve } from 'node:path/posix'
import { isFolder } from '../../../api/mounts/stored-folders.ts'
import {
  dismissingCommand,
  type LeftData,
  type LeftDataJson,
  leftDataSummary,
  takingAdvice,
  takingCommand,
} from '../../../api/projects/left-data.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { PathContentsJson, VolumeJson } from '../../../api/volumes/json.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { scopedName } from '../../compose/names.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { mayExist } from '../stack/data-archive.ts'
import type { DataChange } from './data-switches.ts'
import { allSpecs, clusterVolumes } from './deployed-project.ts'
import { readFolder } from './folder-state.ts'
import type { ComposeContainer } from './installation.ts'
import { hasContents, isFile, type MountedPath } from './project-paths.ts'
import { subpathOf } from './project-volumes.ts'
import { volumeMounts } from './volume-origins.ts'

export interface LeftDataSite {
  readonly client: ApiClient
  readonly change: DataChange
  readonly containers: readonly ComposeContainer[]
  /** the volumes and paths that the user has agreed to leave */
  readonly mayLeave: readonly string[]
  /** undefined if the nodes cannot be asked */
  readonly contentsOf: ((paths: readonly string[]) => Promise<readonly PathContentsJson[]>) | undefined
}

/** A volume that is about to be used for the first time, and the paths that lie in it. */
interface NewVolume extends Pick<LeftDataJson, 'Volume' | 'Path' | 'IsFile'> {
  readonly paths: readonly MountedPath[]
}

/** Lets a script tell this refusal from a mistake in the files. */
const LEFT_DATA_EXIT_CODE = 3

/** For each new volume, at most one place of Compose, or else one other volume. */
export async function findLeftData(site: LeftDataSite): Promise<readonly LeftData[]> {
  const fresh = newVolumes(site.change)
  const ofCompose = await leftByCompose(site, fresh)
  // A service that brings its data from Compose has had no other name in the cluster.
  const unexplained = fresh.filter(
    (one) => !ofCompose.some(({ Volume }) => Volume === one.Volume) && !isFilledFromCompose(site, one),
  )
  const found = [...ofCompose, ...(await leftUnderOtherNames(site, unexplained))]
  return found.filter(({ Name }) => !site.mayLeave.includes(Name))
}

/** @throws {CliError} in one line, which a script can pass on */
export function requireComposeData(all: readonly LeftDataJson[], { stack, wanted }: DataChange): void {
  const ofCompose = all.filter(({ Name }) => isFolder(Name))
  if (ofCompose.length === 0) return
  const summaries = ofCompose.map((left) => leftDataSummary(left, usersOf(left.Volume, wanted), 'would start'))
  const text = `${summaries.join('; ')}. ${firstUpAdvice(stack)}. Nothing was changed.`
  throw new CliError(printable(text), LEFT_DATA_EXIT_CODE)
}

/** Has `status` show a hint. @returns false if the cluster refuses that, or the data is on no node */
export async function noteLeftData(client: ApiClient, { NodeReference, ...left }: LeftData): Promise<boolean> {
  if (left.Node === '') return false
  const body: LeftDataJson = { ...left, Node: NodeReference ?? left.Node }
  return (await client.text('POST', '/swarmd/left-data', { body }).catch(ignoreDaemonError)) !== undefined
}

/** @param isNoted whether `status` has a hint for it */
export function leftDataText(left: LeftData, { wanted }: DataChange, isNoted: boolean): string {
  const users = usersOf(left.Volume, wanted)
  const dismiss = isNoted ? [dismissingCommand(left)] : []
  return [
    `WARNING: ${leftDataSummary(left, users, 'starts')}.`,
    `${takingAdvice(left)}: ${[takingCommand(left, users), ...dismiss].join(' && ')}`,
    ...dismiss.map((command) => `To go on without it, and end the hint in \`${PROGRAM} status\`, run: ${command}`),
  ]
    .map(printable)
    .join('\n')
}

/** Before the new volume exists, no data has to be copied into it. */
export function plannedLeftDataText(left: LeftDataJson, { stack, wanted }: DataChange): string {
  const { Name, Volume } = left
  const otherName = Name.slice(0, stack.length - Volume.length)
  const advice = isFolder(Name)
    ? firstUpAdvice(stack)
    : `To continue with that data, set "name: ${otherName}" in the Compose file, or add: -p ${otherName}`
  return printable(`WARNING: ${leftDataSummary(left, usersOf(Volume, wanted), 'would start')}. ${advice}`)
}

function firstUpAdvice(stack: string): string {
  return `To take that data, first run \`${PROGRAM} up -p ${stack}\` there, in the folder of Compose's project`
}

function usersOf(volume: string, specs: readonly ServiceSpec[]): readonly ServiceSpec[] {
  return specs.filter((spec) => volumeMounts(spec).some(({ Source }) => Source === volume))
}

function newVolumes({ stack, paths, wanted }: DataChange): readonly NewVolume[] {
  return paths.flatMap((outer) => {
    const { path, name, volume } = outer
    const Volume = scopedName(stack, volume?.name ?? '')
    if (!volume?.isNew || volume.folder !== path || outer.carry || usersOf(Volume, wanted).length === 0) return []
    return { Volume, Path: name, IsFile: isFile(outer), paths: paths.filter((one) => one.volume?.name === volume.name) }
  })
}

async function leftByCompose(site: LeftDataSite, fresh: readonly NewVolume[]): Promise<readonly LeftDataJson[]> {
  const places = fresh.flatMap(({ paths, ...volume }) =>
    paths.flatMap((path) => composePlaces(site, path)).map((place): LeftDataJson => ({ ...volume, ...place })),
  )
  const contents = await site.contentsOf?.(places.flatMap(({ Name, Node }) => (Node === '' ? [] : Name)))
  // A project that was moved together with its data has left nothing.
  const hasData = ({ Name, Node }: LeftDataJson): boolean =>
    Node === ''
      ? mayExist(Name) && readFolder(Name, 0).files.length > 0
      : (contents?.some((one) => one.Node === Node && one.Path === Name && one.SizeBytes !== 0) ?? true)
  return fresh.flatMap(({ Volume }) => places.find((one) => one.Volume === Volume && hasData(one)) ?? [])
}

/** Where Compose had the folder that the path's volume stands for, unless the volume is filled with that data. */
function composePlaces(
  { change, containers }: LeftDataSite,
  mounted: MountedPath,
): readonly Pick<LeftDataJson, 'Name' | 'Node'>[] {
  const inside = mounted.volume?.folder === mounted.path ? '' : `/${subpathOf(mounted)}`
  return mounted.uses.flatMap(({ service, mount: { target = '' } }) =>
    containers
      .filter((one) => one.service === scopedName(change.stack, service))
      .flatMap(({ node: Node, mounts, isRunning }) =>
        mounts
          .filter(({ Name, Destination }) => !Name && resolve('/', Destination) === resolve('/', target))
          .filter(({ Source }) => isFolder(Source) && Source.endsWith(inside) && !hasDataOf(mounted, Source, isRunning))
          .map(({ Source }) => ({ Node, Name: Source.slice(0, Source.length - inside.length) })),
      ),
  )
}

/**
 * Whether the path is Compose's folder, or an exact copy of it. A folder that this machine cannot read counts as different: a needless
 * warning is dismissed with one command, but nobody notices a start on an outdated copy. Equal sizes prove nothing for a database.
 * @param isInUse whether Compose may still write to `source`
 */
function hasDataOf(mounted: MountedPath, source: string, isInUse: boolean): boolean {
  if (!hasContents(mounted) || !existsSync(source)) return false
  if (realPath(source) === realPath(mounted.path)) return true
  if (isInUse) return false
  const original = readFolder(source, 0)
  return original.isReadable && original.digest === readFolder(mounted.path, 0).digest
}

function isFilledFromCompose({ change, containers }: LeftDataSite, { paths }: NewVolume): boolean {
  const services = paths.filter(hasContents).flatMap(({ uses }) => uses.map(({ service }) => service))
  return containers.some((one) => services.some((service) => one.service === scopedName(change.stack, service)))
}

async function leftUnderOtherNames(site: LeftDataSite, fresh: readonly NewVolume[]): Promise<readonly LeftData[]> {
  const { client, change } = site
  if (!fresh.some((volume) => namesakes(change.stack, volume, change.volumes).length > 0)) return []
  // A volume that was empty at its last survey may have data by now.
  const volumes = site.contentsOf ? await clusterVolumes(client, true) : change.volumes
  // The state of a volume does not tell, because the tasks of a removed project may still be stopping.
  const deployed = await allSpecs(client)
  return fresh.flatMap((volume) => {
    const [last] = namesakes(change.stack, volume, volumes)
      .filter(({ Name, SizeBytes }) => (SizeBytes !== 0 || !site.contentsOf) && usersOf(Name, deployed).length === 0)
      .sort((a, b) => parseTime(b.UsedAt) - parseTime(a.UsedAt))
    const { Volume, Path, IsFile } = volume
    if (!last) return []
    const { Name, Node, NodeReference } = last
    return { Name, Node, ...(NodeReference && { NodeReference }), Volume, Path, IsFile }
  })
}

/** The volumes that one of the same services has used for the same path and target in another project. An unknown target may be the same. */
function namesakes(stack: string, { Volume, paths }: NewVolume, volumes: readonly VolumeJson[]): readonly VolumeJson[] {
  const ending = Volume.slice(stack.length)
  const uses = paths.flatMap((path) => path.uses)
  return volumes.filter(({ Name, Slots, State, UsedAt, Targets }) => {
    if (Name === Volume || !Name.endsWith(ending) || UsedAt === '' || State === 'missing') return false
    const other = Name.slice(0, -ending.length)
    return uses.some(({ service, mount: { target = '' } }) => {
      const user = scopedName(other, service)
      const isSameTarget = resolve('/', Targets[user] ?? target) === resolve('/', target)
      return isSameTarget && Slots.some((slot) => slot.replace(/\.\d+$/, '') === user)
    })
  })
}
