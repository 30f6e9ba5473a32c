// Lists the paths that a project mounts, and finds out what each counts as: from the user's choice, from what it is in the cluster
// already, and else from the rules in mount-kind.ts.

import { type Dir, existsSync, lstatSync, opendirSync, statSync } from 'node:fs'
import { isAbsolute, posix, resolve } from 'node:path'
import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import { fileVolume } from '../../../api/volumes/project-names.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { IS_WINDOWS, isInFolder, resolveSource, slashed } from '../../../lib/files/local-path.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { type ChosenKind, chosenMountKinds, chosenVolumes, type MountKind } from '../../compose/compose-keys.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { ComposeError } from '../../compose/node.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { mayExist } from '../stack/data-archive.ts'
import { mountKind, type PathFacts, type Verdict } from './mount-kind.ts'
import { ownVolume, volumeOf, withPlaces } from './path-places.ts'
import {
  type Deployed,
  hasSourceData,
  isInside,
  isOfProject,
  type MountedPath,
  type Partner,
  type PathUse,
  type Project,
  pathOf,
  type Source,
  shownPath,
} from './project-paths.ts'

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
    const verdict =
      inheritedVerdict(source, deployed) ??
      mountKind({ path: slashed(path), found, writableAt, isBuildContext: contexts.has(path), overlapsData })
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
    if (one.kind !== 'node' && !one.folder && !one.ofCompose && !hasSourceData(one))
      checkSource(source, chosen.get(source.path), project, deployed)
    if (!one.isChosen) refuseChange(source, one, model, project, deployed)
  }
  return placed
}

/** A path of a copy counts as it does in the source, unless the copy has it as files already. */
function inheritedVerdict({ partner, uses }: Source, { copy, kindAt }: Deployed): Verdict | undefined {
  if (!partner || !copy) return undefined
  const isFiles = uses.some(({ service, mount }) => kindAt(service, mount.target ?? '') === 'files')
  return isFiles && partner.kind === 'data'
    ? { kind: 'files', reason: 'as before' }
    : { kind: partner.kind, reason: `as in ${copy.source}` }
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
  { folders, copy }: Deployed,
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
    const partners = uses.flatMap(
      ({ service, mount }) => (isRead && copy?.partnerAt(service, mount.target ?? '')) || [],
    )
    const partner = partners.find(({ kind }) => kind === 'data') ?? partners[0]
    const source = { path, name, isLocal, uses, ...(partner && { partner }) }
    if (partner?.kind === 'data') return { ...source, found: examineBeside(partner, path, uses[0]!) }
    return { ...source, found: isRead && !isRenamed ? examine(path, uses[0]!) : 'nothing' }
  })
  return sources.sort((a, b) => compareText(a.name, b.name))
}

/** The data comes from the source, so the path need not be readable here, nor of the same type. */
function examineBeside(partner: Partner, path: string, use: PathUse): PathFacts['found'] {
  try {
    const found = examine(path, use)
    if (!partner.isFile || found === 'file') return found
  } catch (error) {
    if (!(error instanceof ComposeError)) throw error
  }
  return partner.isFile ? 'empty file' : 'nothing'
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
  let folder: Dir | undefined
  try {
    // A whole listing would take long for a large folder.
    folder = opendirSync(path)
    for (let entry = folder.readSync(); entry; entry = folder.readSync())
      if (entry.name !== '.gitkeep' && entry.name !== '.gitignore') return false
    return true
  } catch {
    return false
  } finally {
    folder?.closeSync()
  }
}

function writableTargets({ uses }: Source): readonly string[] {
  return uses.filter(({ mount }) => !mount.read_only).map(({ mount }) => posix.resolve('/', mount.target ?? ''))
}

/** The endings of files that a program reads. If such a path is missing, the user has left out a step of the project's set-up. */
const CONFIGURATION_FILE = /[^./]\.(?:conf|cnf|cfg|ini|toml|ya?ml|json|xml|env|sh|sql|py|pem|crt|key)$|[A-Z][a-z]+file$/

function checkSource(
  { path, name, found, uses, partner }: Source,
  chosen: ChosenKind | undefined,
  { root }: Project,
  deployed: Deployed,
): void {
  const { at } = uses[0]!.mount
  if (found === 'nothing') {
    const isNeeded = ({ service, mount: { bind, target = '' } }: PathUse): boolean =>
      bind?.create_host_path === false ||
      CONFIGURATION_FILE.test(target) ||
      partner?.kind === 'files' ||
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
