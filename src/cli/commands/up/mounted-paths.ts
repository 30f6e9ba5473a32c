// Lists the paths that a project mounts, and finds out what each counts as: from the user's choice, from what it is in the cluster
// already, and else from the rules in mount-kind.ts.

import { existsSync, lstatSync, readdirSync, statSync } from 'node:fs'
import { dirname, isAbsolute, posix, relative, resolve } from 'node:path'
import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import { fileVolume, folderVolume } from '../../../api/volumes/project-names.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { IS_WINDOWS, isInFolder, pathBelow, resolveSource, slashed } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { type ChosenKind, chosenMountKinds, chosenVolumes, type MountKind } from '../../compose/compose-keys.ts'
import type { ComposeModel, VolumeMountModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { ComposeError } from '../../compose/node.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { mayExist } from '../stack/data-archive.ts'
import { type ComposeMount, type FolderPlace, mountedPlace, overlappingPlace } from './compose-folders.ts'
import { mountKind, type PathFacts, type Verdict } from './mount-kind.ts'

export interface Project {
  readonly stack: string
  readonly root: string
  /** the folder that `~` stands for */
  readonly home: string | undefined
}

/** What the cluster has of the project. */
export interface Deployed {
  /** @param volume a name without the stack's */
  hasVolume(volume: string): boolean
  /** What a service has at this place now; undefined if that is neither travelling files nor a path of the node. */
  kindAt(service: string, target: string): 'files' | 'node' | undefined
  readonly folders: readonly ComposeFolder[]
  /** Empty unless the cluster can keep a path in Compose's folder, and somebody has asked the nodes. */
  readonly composeMounts: readonly ComposeMount[]
}

export interface PathUse {
  readonly service: string
  readonly mount: VolumeMountModel
}

export interface MountedPath extends Verdict, Omit<Source, 'isLocal'> {
  /** whether the user has set the kind */
  readonly isChosen: boolean
  /** For writable files, on a cluster that can keep what tasks write to them: whether it does. */
  readonly writes?: 'kept' | 'dropped'
  /** For data: the volume, without the stack's name. It is that of a folder around the path, if that folder is data too. */
  readonly volume?: PathVolume
  /** whether it is or contains a file that `up` reads, such as a Compose file */
  readonly hasInputs?: boolean
  /** For data, in place of `volume`: the folder of a node that the tasks bind. */
  readonly folder?: FolderPlace
  /** For data: where Compose had it, wherever it is now. */
  readonly ofCompose?: FolderPlace | undefined
  /** For data: where the cluster has had it so far; undefined if it is new there. */
  readonly dataIn?: DataPlace | undefined
  /** For data: where the Compose file wants it. */
  readonly chosenPlace?: DataPlace | undefined
  /** For data that must first get to its place. `volume` is one of the two sides, and `folder` the path that this volume stands for. */
  readonly carry?: { readonly to: DataPlace; readonly volume: string; readonly folder: string }
}

export type DataPlace = 'folder' | 'volume'

interface PathVolume {
  readonly name: string
  readonly folder: string
  readonly isNew: boolean
  /** whether `x-swarmctl.volumes` names it */
  readonly isNamed: boolean
}

interface Source {
  /** absolute */
  readonly path: string
  /** the same on every machine that has the project: `./data`, `../shared`, `~/conf`, `/srv/media` */
  readonly name: string
  /** whether the project means a path of this machine, and not one of the nodes */
  readonly isLocal: boolean
  readonly found: PathFacts['found']
  readonly uses: readonly PathUse[]
}

/** Sorted by name. @throws {ComposeError} for a link that leaves the project, or a path whose kind would change unasked */
export function mountedPaths(
  model: ComposeModel,
  project: Project,
  deployed: Deployed,
  warn: (text: string) => void,
): readonly MountedPath[] {
  const chosen = new Map([...chosenMountKinds(model)].map(([name, kind]) => [pathOf(name, project), kind]))
  const named = namedVolumes(model, project)
  for (const path of named.keys()) if (!chosen.has(path)) chosen.set(path, 'data')
  const recorded = ({ name }: Source): ComposeFolder | undefined => deployed.folders.find(({ Name }) => Name === name)
  const sources = sourcesOf(model, project, chosen, deployed).map(
    (source): Source =>
      source.found === 'nothing' && (deployed.hasVolume(fileVolume(source.name)) || recorded(source)?.IsFile)
        ? { ...source, found: 'empty file' }
        : source,
  )
  for (const name of chosenMountKinds(model).keys()) {
    if (!sources.some(({ path }) => path === pathOf(name, project)))
      warn(`x-swarmctl.mounts: ignoring ${quote(name)}, because no service mounts it`)
  }
  const contexts = new Set(
    [...model.services.values()].map(({ build }) => build && resolve(build.directory, build.context ?? '.')),
  )
  const stays = (source: Source): boolean => recorded(source)?.IsInVolume === false
  const verdictOf = (source: Source, overlapsData: boolean): Verdict => {
    const { path, found, isLocal } = source
    const kind = chosen.get(path)
    const reason = `set in x-swarmctl.${kind === 'data' && named.has(path) ? 'volumes' : 'mounts'}`
    if (kind) return { kind: kind === 'folder' ? 'data' : kind, reason }
    if (!isLocal) return { kind: 'node', reason: 'an absolute path' }
    const writableAt = writableTargets(source)
    const verdict = mountKind({
      path: slashed(path),
      found,
      writableAt,
      isBuildContext: contexts.has(path),
      overlapsData,
    })
    if (verdict.kind !== 'files') return verdict
    if (stays(source)) return { kind: 'data', reason: 'it was data under Compose' }
    return deployed.hasVolume(ownVolume(source)) ? { kind: 'data', reason: 'its volume exists' } : verdict
  }
  const written = sources.filter((one) => writableTargets(one).length > 0 && verdictOf(one, false).kind === 'data')
  const judged = sources.map((source): MountedPath => {
    const overlapsData = written.some(({ path }) => isInside(path, source.path) || isInside(source.path, path))
    return { ...source, ...verdictOf(source, overlapsData), isChosen: chosen.has(source.path) }
  })
  const placed = withPlaces(judged, { model, project, deployed, chosen, named })
  for (const [at, one] of placed.entries()) {
    const source = sources[at]!
    if (one.kind !== 'node' && !one.folder && !one.ofCompose)
      checkSource(source, chosen.get(source.path), project, deployed)
    if (!one.isChosen) refuseChange(source, one, model, project, deployed)
  }
  return placed
}

interface Placing {
  readonly model: ComposeModel
  readonly project: Project
  readonly deployed: Deployed
  readonly chosen: ReadonlyMap<string, ChosenKind>
  readonly named: ReadonlyMap<string, string>
}

/** Data stays where it is: in the cluster, or else in Compose's folder. Other data gets a volume. */
function withPlaces(
  paths: readonly MountedPath[],
  { model, project, deployed, chosen, named }: Placing,
): readonly MountedPath[] {
  const all = new Map(paths.filter(({ kind }) => kind === 'data').map(({ path, name }) => [path, name]))
  const staying = new Map<string, FolderPlace>(
    deployed.folders.flatMap((one) => (one.IsInVolume ? [] : [[pathOf(one.Name, project), one]])),
  )
  const known = paths.map((one): MountedPath => {
    if (one.kind !== 'data') return one
    const recorded = deployed.folders.find(({ Name }) => Name === one.name)
    const volume = volumeOf(one, { data: all, named }, project, deployed)
    const dataIn = staying.has(one.path) ? 'folder' : volume.isNew ? undefined : 'volume'
    // Data goes along with the folder around it, unless it has a volume of its own.
    const mayFollow = dataIn === 'folder' || (dataIn === 'volume' && volume.folder !== one.path)
    const leader = one.isChosen
      ? one
      : paths.findLast(
          (outer) => mayFollow && outer.isChosen && outer.kind === 'data' && isInside(outer.path, one.path),
        )
    const chosenPlace = leader && (chosen.get(leader.path) === 'folder' ? 'folder' : 'volume')
    return {
      ...one,
      dataIn,
      chosenPlace,
      ofCompose: recorded ?? mountedPlace(deployed.composeMounts, one, hasContents(one)),
    }
  })
  // A global service has a volume or folder on each node, so it would find the data on one of them only.
  const isGlobal = ({ service }: PathUse): boolean =>
    model.services.get(service)?.deploy?.mode?.startsWith('global') === true
  const wanted = (one: MountedPath): DataPlace | undefined =>
    one.chosenPlace ??
    one.dataIn ??
    (one.uses.some(isGlobal) || deployed.folders.some(({ Name }) => Name === one.name) ? 'volume' : undefined)
  const mayStay = (one: MountedPath): boolean =>
    one.kind === 'data' &&
    (wanted(one) ?? known.findLast((outer) => isInside(outer.path, one.path) && wanted(outer))?.chosenPlace) !==
      'volume'
  for (const one of known) {
    if (one.ofCompose && mayStay(one)) staying.set(one.path, one.ofCompose)
    else staying.delete(one.path)
  }
  const inFolders = known.map((one): MountedPath => {
    const folder = mayStay(one) ? (staying.get(one.path) ?? overlappingPlace(staying, one.path)) : undefined
    return folder ? { ...one, folder } : one
  })
  const data = new Map(
    inFolders.flatMap(({ kind, folder, path, name }) => (kind === 'data' && !folder ? [[path, name]] : [])),
  )
  return inFolders.map((one) => {
    const volume = volumeOf(
      one,
      { data: data.has(one.path) ? data : new Map([...all, [one.path, one.name]]), named },
      project,
      deployed,
    )
    const placed = data.has(one.path) ? { ...one, volume } : one
    const to = carriedTo(placed, deployed)
    return to ? { ...placed, carry: { to, volume: volume.name, folder: volume.folder } } : placed
  })
}

/** A path that says `data` at the move is carried too, so that its folder does not stay behind as a stale copy. */
function carriedTo(
  { name, volume, folder, dataIn, chosenPlace, ofCompose }: MountedPath,
  { folders }: Deployed,
): DataPlace | undefined {
  const wasInVolume = folders.some(({ Name, IsInVolume }) => Name === name && IsInVolume)
  if (folder) return dataIn === 'volume' || wasInVolume ? 'folder' : undefined
  const movesIn = !dataIn && !wasInVolume && chosenPlace === 'volume' && ofCompose !== undefined
  return volume && (dataIn === 'folder' || movesIn) ? 'volume' : undefined
}

function namedVolumes(model: ComposeModel, project: Project): ReadonlyMap<string, string> {
  const entries = [...chosenVolumes(model)].map(([name, volume]) => {
    if (isVolumeName(volume)) return [pathOf(name, project), volume] as const
    throw new CliError(`x-swarmctl.volumes: ${quote(volume)} is not a valid volume name: use one such as dir-pgdata`)
  })
  return new Map(entries)
}

function sourcesOf(
  model: ComposeModel,
  project: Project,
  chosen: ReadonlyMap<string, ChosenKind>,
  { folders }: Deployed,
): readonly Source[] {
  const binds = [...model.services].flatMap(([service, { volumes = [] }]) =>
    volumes.filter(({ type }) => type === 'bind').map((mount): PathUse => ({ service, mount })),
  )
  const sources = [...groupBy(binds, ({ mount }) => resolveSource(mount.source ?? ''))].map(([path, uses]): Source => {
    const written = uses.map(({ mount }) => mount.written ?? '').find((text) => !isAbsolute(text))
    const isOwn = isOfProject(project.root, path)
    // No node has a drive of Windows.
    const isLocal = isOwn || written !== undefined || (IS_WINDOWS && !path.startsWith('/'))
    const name = isLocal ? shownPath(path, project, !isOwn && written?.startsWith('~') === true) : path
    const isRead = chosen.has(path) ? chosen.get(path) !== 'node' : isLocal
    // A carry or a move renames the target of a link.
    const isRenamed = folders.some(({ Name }) => Name === name) && !mayExist(path)
    return { path, name, isLocal, uses, found: isRead && !isRenamed ? examine(path, uses[0]!) : 'nothing' }
  })
  return sources.sort((a, b) => compareText(a.name, b.name))
}

function shownPath(path: string, { root, home }: Project, isOfHome: boolean): string {
  if (isOfHome && home !== undefined) return posix.join('~', slashed(relative(home, path)))
  const name = slashed(relative(root, path))
  return name === '' ? '.' : isInFolder(root, path) ? `./${name}` : name
}

function pathOf(name: string, { root, home }: Project): string {
  if (name.startsWith('/')) return resolveSource(name)
  return resolve(root, name.startsWith('~') && home !== undefined ? home + name.slice(1) : name)
}

function examine(path: string, { mount }: PathUse): PathFacts['found'] {
  try {
    const stats = lstatSync(path, { throwIfNoEntry: false }) && statSync(path)
    if (!stats) return 'nothing'
    if (stats.isFile()) return stats.size === 0 ? 'empty file' : 'file'
    if (!stats.isDirectory()) return 'special'
    return isEmptyFolder(path) ? 'empty folder' : 'folder'
  } catch (error) {
    throw new ComposeError(
      mount.at,
      `cannot mount ${mount.written}: ${errorMessage(error)}. Make it readable, or remove it`,
    )
  }
}

/** A folder that cannot be read, such as that of a database, counts as full. That is an error only if it must be copied. */
function isEmptyFolder(path: string): boolean {
  try {
    return readdirSync(path).every((name) => name === '.gitkeep' || name === '.gitignore')
  } catch {
    return false
  }
}

function writableTargets({ uses }: Source): readonly string[] {
  return uses.filter(({ mount }) => !mount.read_only).map(({ mount }) => posix.resolve('/', mount.target ?? ''))
}

/** The endings of files that a program reads. If such a path is missing, the user has left out a step of the project's set-up. */
const CONFIGURATION_FILE = /[^./]\.(?:conf|cnf|cfg|ini|toml|ya?ml|json|xml|env|sh|sql|py|pem|crt|key)$|[A-Z][a-z]+file$/

function checkSource(
  { path, name, found, uses }: Source,
  chosen: ChosenKind | undefined,
  { root }: Project,
  deployed: Deployed,
): void {
  const { at } = uses[0]!.mount
  if (found === 'nothing') {
    const isNeeded = ({ service, mount: { bind, target = '' } }: PathUse): boolean =>
      bind?.create_host_path === false ||
      CONFIGURATION_FILE.test(target) ||
      deployed.kindAt(service, target) === 'files'
    if (chosen === undefined ? uses.some(isNeeded) : chosen === 'files')
      throw new ComposeError(at, `${name} does not exist: create it, or remove its mount`)
  } else if (existsSync(path) && isInFolder(root, path) && !isInFolder(realPath(root), realPath(path))) {
    throw new ComposeError(
      at,
      `${name} is a link that leaves the project, to ${realPath(path)}: copy it into the project, or mount that path instead`,
    )
  }
}

const KIND_TEXTS: Readonly<Record<MountKind, string>> = {
  files: 'files that each task gets a copy of',
  data: 'data of the project',
  node: 'a path of the nodes',
}

function refuseChange(
  source: Source,
  { kind, reason }: Verdict,
  model: ComposeModel,
  project: Project,
  deployed: Deployed,
): void {
  const { path, name, uses } = source
  // An absolute path leaves no doubt about what the user wants.
  if (kind === 'node') return
  for (const { service, mount } of uses) {
    const before = deployed.kindAt(service, mount.target ?? '')
    // Nothing is left behind if a path of the nodes was only read.
    if (before === undefined || before === kind || (before === 'node' && kind === 'files' && mount.read_only)) continue
    const volume = volumeOf(source, { data: new Map([[path, name]]), named: new Map() }, project, deployed)
    const earlier =
      kind === 'data' && !volume.isNew
        ? ` The volume ${scopedName(project.stack, volume.name)} still has the earlier data of ${name}, without what the service has written since. With data, the service returns to that volume.`
        : ''
    // Only `up` without the profile has taken the folder for files. As files, it would lose what that service writes.
    const writer = uses.find((use) => !use.mount.read_only && model.services.get(use.service)?.profiles?.length)
    const isWritten = writer !== undefined && before === 'files' && kind === 'data'
    const advice = isWritten
      ? `To keep what ${writer.service} writes there, add this to the Compose file, and run \`${PROGRAM} up\``
      : `Say in the Compose file which you want, ${before} or ${kind}`
    throw new ComposeError(
      mount.at,
      `${mount.target} of service ${service} is ${KIND_TEXTS[before]}, but ${name} would now be ${KIND_TEXTS[kind]} (${reason}).${earlier} Nothing was changed. ${advice}:\n  x-swarmctl:\n    mounts:\n      ${quote(name)}: ${isWritten ? kind : before}`,
    )
  }
}

/**
 * Data stays in the volume that it is in: the path's own, or that of the nearest folder around it. New data goes into the volume of the
 * outermost data folder, so that both mounts show the same files.
 * `data` has the names of all paths that are data, and `named` the volumes that the user has chosen.
 */
function volumeOf(
  source: Omit<Source, 'isLocal'>,
  { data, named }: Readonly<Record<'data' | 'named', ReadonlyMap<string, string>>>,
  project: Project,
  deployed: Deployed,
): PathVolume {
  const { path, name } = source
  const around = [{ name: ownVolume(source), folder: path }]
  for (let folder = dirname(path); folder !== dirname(folder); folder = dirname(folder))
    around.push({ name: folderVolume(data.get(folder) ?? shownPath(folder, project, name.startsWith('~'))), folder })
  const volumes = around.map(({ name: usual, folder }): PathVolume => {
    const volume = named.get(folder) ?? usual
    return { name: volume, folder, isNew: !deployed.hasVolume(volume), isNamed: named.has(folder) }
  })
  return volumes.find(({ isNew, isNamed }) => isNamed || !isNew) ?? volumes.findLast(({ folder }) => data.has(folder))!
}

function ownVolume(source: Omit<Source, 'isLocal'>): string {
  return isFile(source) ? fileVolume(source.name) : folderVolume(source.name)
}

export const isFile = ({ found }: Pick<Source, 'found'>): boolean => found === 'file' || found === 'empty file'
export const hasContents = ({ found }: Pick<Source, 'found'>): boolean => found === 'file' || found === 'folder'

/** `${PWD}/data` is a path of the project too. Every path would be one if the project lay in `/`. */
export function isOfProject(root: string, path: string): boolean {
  return root !== dirname(root) && isInFolder(root, path)
}

const isInside = (folder: string, path: string): boolean => Boolean(pathBelow(folder, path))
