// The mounts that `compose run -v` adds to its container.

import { existsSync } from 'node:fs'
import { posix, resolve } from 'node:path'
import type { OneOffRequest } from '../../../api/jobs/one-off.ts'
import type { MountSpec } from '../../../api/spec.ts'
import { packedMounts } from '../../../api/stacks/project-files.ts'
import { isInFolder, pathBelow } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import type { Context } from '../../command.ts'
import { convertMount } from '../../compose/convert-mount.ts'
import { loadCompose } from '../../compose/load.ts'
import type { VolumeModel, VolumeMountModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { parseVolumeSpec } from '../../compose/volume-spec.ts'
import { resolveAddress, socketPathOf } from '../../docker/address.ts'
import { CliError, orExplain } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { findProject } from '../up/find-project.ts'
import type { PlannedProject } from '../up/plan-project.ts'
import type { MountedPath } from '../up/project-paths.ts'
import { subpathOf, withBoundFolder } from '../up/project-volumes.ts'
import { type StayingPath, stayingPaths } from '../up/staying-folders.ts'
import { volumeMounts } from '../up/volume-origins.ts'

export interface AddedMounts extends Pick<OneOffRequest, 'Mounts' | 'NodeID'> {
  readonly warnings: readonly string[]
}

/** A folder of the project whose data is in a volume now. */
interface DataFolder extends MountedPath {
  readonly source: string
}

const MAX_MOUNTS = 100
const AT = { file: '--volume', line: 1, column: 1 }

/**
 * Reads the values of --volume as Compose does: a relative path starts at the working directory, and a name that the file does not declare
 * is that of a volume outside the project.
 * @throws {CliError}
 */
export async function askedMounts(context: Context, flags: Flags): Promise<readonly MountSpec[]> {
  const texts = [...flags.list('volume'), ...flags.list('volumes')]
  if (texts.length === 0) return []
  if (texts.length > MAX_MOUNTS) throw new CliError(`--volume may be given at most ${MAX_MOUNTS} times`)
  const { name: stack, files, settings } = await findProject(context, flags)
  const { volumes } = loadCompose(files, { ...settings, skipsEnvFiles: true }).model
  const mounts = texts.map((text) => {
    const given = { ...orExplain(() => parseVolumeSpec(text, (name) => volumes.has(name))).mount, at: AT }
    if (!given.target.startsWith('/'))
      throw new CliError(`invalid --volume ${quote(text)}: the path in the container must be absolute`)
    const mount: VolumeMountModel = withBoundFolder(given, volumes, settings.directory)
    const { type, source = '', volume: _, ...rest } = mount
    if (type === 'bind') return convertMount(stack, { ...rest, type, source: localPath(context, source) }, volumes)
    const outside: VolumeModel = { external: true, name: source, at: AT }
    return convertMount(stack, mount, new Map([[source, outside], ...volumes]))
  })
  const byTarget = new Map(mounts.map((mount) => [posix.resolve(mount.Target ?? ''), mount]))
  return [...byTarget].map(([Target, mount]) => ({ ...mount, Target }))
}

function localPath({ environment: { HOME } }: Context, source: string): string {
  return resolve(HOME === undefined ? source : source.replace(/^~(?=\/|$)/, () => HOME))
}

/**
 * Decides where the command finds what it asks for. A folder that counts as data means the volume or node's folder that has that data
 * now. Any other path ties the command to this machine.
 * @throws {CliError} if the cluster cannot give it that
 */
export function addedMounts(context: Context, planned: PlannedProject, asked: readonly MountSpec[]): AddedMounts {
  if (asked.length === 0) return { warnings: [] }
  const { desired } = planned.prepared
  const packed = packedMounts(desired.services[0]!.Spec.TaskTemplate?.ContainerSpec ?? {})
  const taken = asked.find(({ Target }) => packed.some(({ path }) => posix.resolve(path) === Target))
  if (taken)
    throw new CliError(
      `--volume cannot replace the project's files at ${printable(taken.Target ?? '')}: choose another path, or change the mount in the Compose file`,
    )
  const folders = dataFolders(planned)
  const staying = stayingPaths(planned.paths)
  const mounts = asked.map((mount) => inVolume(mount, folders) ?? inFolder(mount, staying) ?? mount)
  const binds = mounts.filter((mount) => mount.Type === 'bind' && asked.includes(mount))
  if (binds.length === 0) return { Mounts: mounts, warnings: [] }
  const NodeID = ownNodeId(context, planned)
  const node = planned.nodes.find(({ ID }) => ID === NodeID)?.Description?.Hostname
  const inner = binds.flatMap((bind) => innerFolders(bind, folders, asked))
  const isHere = ({ source }: DataFolder): boolean =>
    planned.volumes.every(({ Name }) => Name !== source) ||
    planned.volumes.some(({ Name, Node }) => Name === source && Node === node)
  // The engine would create a missing folder, and a backup of the host would then save it empty instead of failing.
  const isShown = ({ folder }: InnerFolder): boolean => folder.found !== 'nothing' && isHere(folder)
  return {
    NodeID,
    Mounts: [
      ...mounts.map((mount) => (binds.includes(mount) ? withMissingFolder(mount) : mount)),
      ...inner.filter(isShown).map(({ mount }) => mount),
    ],
    warnings: inner.filter((one) => !isShown(one)).map((one) => unseenText(one, isHere(one.folder))),
  }
}

function unseenText(
  { folder: { name, path, source, found }, mount: { Target = '' } }: InnerFolder,
  isHere: boolean,
): string {
  const fact = `${Target} is ${found === 'nothing' ? 'missing' : 'outdated'}: the data of ${name} is in the volume ${source}`
  return printable(
    isHere
      ? `${fact}. To see it there, add: ${shellText(['-v', `${path}:${Target}`])}`
      : `${fact} on another node. \`${PROGRAM} volume backup ${source}\` archives it`,
  )
}

/** Only a daemon's own socket proves that swarmctl sees the files of that daemon's node. */
function ownNodeId({ globals, environment, config }: Context, { info }: PlannedProject): string {
  const { host } = resolveAddress(globals, environment, config)
  if (socketPathOf(host) !== undefined && info.Swarm?.NodeID) return info.Swarm.NodeID
  throw new CliError(
    `--volume does not work on a cluster from another machine than its manager: mount it in the Compose file, or pass the data through standard input and output`,
  )
}

/** The engine creates a missing folder, as under Compose. One that exists here must exist on the node, which a forwarded socket would hide. */
function withMissingFolder(mount: MountSpec): MountSpec {
  if (mount.Type !== 'bind' || existsSync(mount.Source ?? '')) return mount
  return { ...mount, BindOptions: { ...mount.BindOptions, CreateMountpoint: true } }
}

/** The innermost first. A volume that nobody has filled yet counts only if this command fills it. */
function dataFolders({ project, paths, prepared }: PlannedProject): readonly DataFolder[] {
  const own = volumeMounts(prepared.desired.services[0]!.Spec).map(({ Source }) => Source)
  return paths
    .flatMap((path) => (path.volume ? { ...path, source: scopedName(project.name, path.volume.name) } : []))
    .filter(({ volume, source }) => !volume?.isNew || own.includes(source))
    .toSorted((a, b) => b.path.length - a.path.length)
}

function inVolume(mount: MountSpec, folders: readonly DataFolder[]): MountSpec | undefined {
  const { Type, Source = '' } = mount
  const folder = folders.find(({ path }) => Type === 'bind' && isInFolder(path, Source))
  return folder && volumeMount(folder, mount, pathBelow(folder.path, Source) ?? '')
}

/** The cluster sends the command to the node that has the folder now. */
function inFolder(mount: MountSpec, staying: readonly StayingPath[]): MountSpec | undefined {
  const { Type, Source = '' } = mount
  const around = staying.findLast(({ path }) => Type === 'bind' && isInFolder(path, Source))
  if (!around) return undefined
  const BindOptions = { ...mount.BindOptions, CreateMountpoint: true }
  return { ...mount, Source: posix.join(around.folder.Path, pathBelow(around.path, Source) ?? ''), BindOptions }
}

interface InnerFolder {
  readonly folder: DataFolder
  /** shows the folder's volume in its place */
  readonly mount: MountSpec
}

/** The data folders inside a bind mount, such as `./pgdata` in `.`. */
function innerFolders(
  bind: MountSpec,
  folders: readonly DataFolder[],
  asked: readonly MountSpec[],
): readonly InnerFolder[] {
  return folders.flatMap((folder) => {
    const below = pathBelow(bind.Source ?? '', folder.path)
    if (!below || folder.volume?.folder !== folder.path || (folder.found === 'nothing' && folder.volume.isNew))
      return []
    const Target = posix.join(bind.Target ?? '', below)
    return asked.some((one) => one.Target === Target)
      ? []
      : { folder, mount: volumeMount(folder, { ...bind, Target }, '') }
  })
}

function volumeMount(folder: DataFolder, { Target = '', ReadOnly }: MountSpec, below: string): MountSpec {
  const Subpath = [subpathOf(folder), below].filter(Boolean).join('/')
  const VolumeOptions = { NoCopy: true, ...(Subpath && { Subpath }) }
  return { Type: 'volume', Source: folder.source, Target, ...(ReadOnly && { ReadOnly }), VolumeOptions }
}
