// Finds folders that two projects share under Compose, however each spells the path. Once such a folder is a volume of one project, the
// other no longer sees the same files.

import { statSync } from 'node:fs'
import { basename, dirname, join, posix } from 'node:path'
import { commonBindSources, isSystemPath } from '../../../api/mounts/bind-sources.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { folderVolume } from '../../../api/volumes/project-names.ts'
import { realPath } from '../../../lib/files/byte-names.ts'
import { areNested, pathBelow } from '../../../lib/files/local-path.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { scopedName } from '../../compose/names.ts'
import type { DataChange } from './data-switches.ts'
import { deployedProject } from './deployed-project.ts'
import { normalized } from './find-project.ts'
import type { MountedPath, PathUse } from './project-paths.ts'

/**
 * Warns of each mount that is new in the cluster.
 * @param services gives all services of the cluster
 */
export async function sharedFolderWarnings(
  change: DataChange,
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
  const binders = filled.length > 0 ? (await services()).filter(({ Labels }) => Labels?.[STACK_LABEL] !== stack) : []
  const texts = [
    ...paths.flatMap((path) => others.flatMap((volume) => sharingText(stack, path, volume) ?? [])),
    ...filled.flatMap((path) => binders.flatMap((spec) => leftBehindText(stack, path, spec) ?? [])),
  ]
  return [...new Set(texts)]
}

function sharingText(stack: string, mounted: MountedPath, volume: VolumeJson): string | undefined {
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
  return [
    `The project ${Labels[STACK_LABEL]} keeps ${folder} in the volume ${Name}, so ${mounted.name} does not show what it writes. To share that data, mount the volume ${around ? 'too' : 'instead'}:`,
    '  services:',
    ...[...new Set(mounts.map(({ service }) => service))].flatMap((key) => [
      `    ${key}:`,
      '      volumes:',
      ...mounts.flatMap(({ service, line }) => (service === key ? line : [])),
    ]),
    '  volumes:',
    `    ${Name}: {external: true}`,
    ...(own && !around ? [`If you change that after this up, add: --leave-volume ${own}`] : []),
  ]
    .map((line) => printable(line))
    .join('\n')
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
