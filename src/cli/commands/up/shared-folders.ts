// Finds folders that two projects share under Compose, however each spells the path. Once such a folder is a volume of one project, the
// other no longer sees the same files.

import { statSync } from 'node:fs'
import { basename, dirname, join, posix } from 'node:path'
import { commonBindSources, isSystemPath } from '../../../api/mounts/bind-sources.ts'
import { writtenVolumes } from '../../../api/mounts/data-mounts.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { folderVolume } from '../../../api/volumes/project-names.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { areNested, pathBelow } from '../../../lib/files/local-path.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import { refuseAll } from '../../line/cli-error.ts'
import type { DataChange } from './data-switches.ts'
import { deployedProject } from './deployed-project.ts'
import { normalized } from './find-project.ts'
import type { MountedPath, PathUse } from './project-paths.ts'

/**
 * Checks each mount that is new in the cluster.
 * @param directory the project's folder
 * @param services gives all services of the cluster
 * @returns the warnings
 * @throws {CliError} if two projects would write to separate copies of one folder
 */
export async function checkSharedFolders(
  change: DataChange,
  directory: string,
  services: () => Promise<readonly ServiceSpec[]>,
): Promise<readonly string[]> {
  const { stack, wanted, current, volumes } = change
  const deployed = deployedProject(stack, current, volumes)
  const isWanted = ({ service }: PathUse): boolean => wanted.some(({ Name }) => Name === scopedName(stack, service))
  const paths = change.paths.flatMap((path) => {
    const uses = path.uses.filter(
      (use) => isWanted(use) && (path.volume?.isNew ?? !deployed.kindAt(use.service, use.mount.target ?? '')),
    )
    return uses.length === 0 || isSystemPath(path.path) ? [] : { ...path, uses }
  })
  const others = volumes.filter(({ Labels, State }) => (Labels[STACK_LABEL] ?? stack) !== stack && State !== 'kept')
  const filled = paths.filter(({ path, volume }) => volume?.folder === path)
  const foreign = filled.length > 0 ? (await services()).filter(({ Labels }) => Labels?.[STACK_LABEL] !== stack) : []
  const isRenamed = stack !== normalized(basename(directory))
  const splits = (path: MountedPath, volume: VolumeJson): boolean =>
    splitsData(path, volume, foreign) && !(isRenamed && repeatsProject(change, path, volume, foreign))
  const shared = paths.flatMap((path) =>
    others.flatMap((volume) => sharing(stack, path, volume, splits(path, volume)) ?? []),
  )
  refuseAll([...new Set(shared.flatMap(({ text, isRefused }) => (isRefused ? text : [])))])
  const texts = [
    ...shared.map(({ text }) => text),
    ...filled.flatMap((path) => foreign.flatMap((spec) => leftBehindText(stack, path, spec) ?? [])),
  ]
  return [...new Set(texts)]
}

/**
 * Whether the path would get a volume of its own, unasked, while another project writes to `theirs`. A path inside the project does not
 * count, because a build server checks out every project at one path.
 */
function splitsData(
  { name, volume, isChosen }: MountedPath,
  theirs: VolumeJson,
  foreign: readonly ServiceSpec[],
): boolean {
  const isWritten = foreign.some((spec) => writtenVolumes(spec).includes(theirs.Name))
  return volume !== undefined && !volume.isNamed && !isChosen && isWritten && /^(\.\.|~)(\/|$)/.test(name)
}

/** Whether the stack of `theirs` has the same services and path, as after `-p`. Two projects in folders of their own may have those too. */
function repeatsProject(
  { stack, wanted }: DataChange,
  { volume }: MountedPath,
  theirs: VolumeJson,
  foreign: readonly ServiceSpec[],
): boolean {
  const other = theirs.Labels[STACK_LABEL] ?? ''
  const hasTwin = ({ Name = '' }: ServiceSpec): boolean =>
    foreign.some((spec) => spec.Name === scopedName(other, Name.slice(stack.length + 1)))
  return theirs.Name === scopedName(other, volume?.name ?? '') && wanted.every(hasTwin)
}

function sharing(
  stack: string,
  mounted: MountedPath,
  volume: VolumeJson,
  splits: boolean,
): { readonly text: string; readonly isRefused: boolean } | undefined {
  const path = resolvedPath(mounted.path)
  const folder = volume.Source ? volume.Source.Path : guessedFolder(mounted, volume)
  // The source of a copied volume is a name, not a path.
  if (folder === undefined || basename(folder) === folder) return undefined
  const theirs = resolvedPath(folder)
  const [inside, around] = [pathBelow(theirs, path), pathBelow(path, theirs)]
  if (inside === undefined && around === undefined) return undefined
  const { Name, Labels } = volume
  const subpath = isFile(theirs) ? basename(folder) : inside
  const mounts = mounted.uses.map(({ service, mount: { target = '', read_only } }) => {
    const keys = [
      `type: volume, source: ${Name}, target: ${JSON.stringify(posix.join(target, around ?? ''))}`,
      ...(read_only ? ['read_only: true'] : []),
      `volume: {nocopy: true${subpath ? `, subpath: ${JSON.stringify(subpath)}` : ''}}`,
    ]
    return { service, line: `        - {${keys.join(', ')}}` }
  })
  const own = mounted.volume ? scopedName(stack, mounted.volume.name) : mounted.kind === 'node' && mounted.path
  const isRefused = splits && !around
  const lines = [
    `The project ${Labels[STACK_LABEL]} keeps ${folder} in the volume ${Name}, so ${mounted.name} does not show what it writes. To share that data, mount the volume ${around ? 'too' : 'instead'}:`,
    '  services:',
    ...[...new Set(mounts.map(({ service }) => service))].flatMap((key) => [
      `    ${key}:`,
      '      volumes:',
      ...mounts.flatMap(({ service, line }) => (service === key ? line : [])),
    ]),
    '  volumes:',
    `    ${Name}: {external: true}`,
  ]
  if (isRefused) lines.push(`To give ${stack} data of its own, set ${mounted.name} to data in x-swarmctl.mounts.`)
  else if (own && !around) lines.push(`If you change that after this up, add: --leave-volume ${own}`)
  return { text: lines.map((line) => printable(line)).join('\n'), isRefused }
}

/** Guesses the folder from the volume's name. A volume has no recorded source if its folder did not exist. */
function guessedFolder({ name, path }: MountedPath, { Name, Labels }: VolumeJson): string | undefined {
  const stack = Labels[STACK_LABEL] ?? ''
  if (name.startsWith('~') && Name === scopedName(stack, folderVolume(name))) return path
  const folders = [resolvedPath(path)]
  for (let last = folders[0]!; last !== dirname(last); last = dirname(last)) folders.push(dirname(last))
  const root = folders.find((folder) => normalized(basename(folder)) === stack)
  if (root === undefined) return undefined
  return folders.find((folder) => {
    const below = pathBelow(root, folder)
    return below && Name === scopedName(stack, folderVolume(`./${below}`))
  })
}

function leftBehindText(stack: string, { name, path, volume }: MountedPath, spec: ServiceSpec): string | undefined {
  const own = resolvedPath(path)
  const bound = commonBindSources(spec).find((one) => !isSystemPath(one.path) && areNested(resolvedPath(one.path), own))
  if (!bound) return undefined
  const Name = scopedName(stack, volume?.name ?? '')
  return printable(
    `service ${spec.Name} binds ${bound.path}, and will not see what is written to ${name}, which becomes the volume ${Name}. To share that data, let it mount the external volume ${Name}`,
  )
}

/** Resolves symbolic links in the part of the path that exists on this machine, and keeps the rest as written. */
function resolvedPath(path: string): string {
  try {
    return realPath(path)
  } catch {
    return path === dirname(path) ? path : join(resolvedPath(dirname(path)), basename(path))
  }
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile()
  } catch {
    return false
  }
}
