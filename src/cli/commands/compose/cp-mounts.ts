// Tells whether a file that is copied into a container outlasts it. Under Compose, a container keeps its files through `restart`, `stop` and
// `start`; here each of these makes a new one. Pure.

import { posix } from 'node:path'
import { keptMounts } from '../../../api/mounts/written-files.ts'
import { hasJobMode } from '../../../api/object-facts.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { MountSpec, ServiceSpec } from '../../../api/spec.ts'
import { packedMounts } from '../../../api/stacks/project-files.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { PROGRAM } from '../../line/program.ts'
import type { ProjectContainer } from './containers.ts'

/** Whether the path lies in a named volume or a bind mount. */
export function isLasting(task: TaskJson, path: string): boolean {
  return liesInVolume(mountsOf(task), path)
}

function liesInVolume(mounts: readonly MountSpec[], path: string): boolean {
  const [innermost] = mounts
    .filter(({ Target = '' }) => isWithin(Target, path))
    .toSorted((a, b) => asFolder(b.Target ?? '').length - asFolder(a.Target ?? '').length)
  return Boolean(innermost?.Source)
}

/** The folders above the path that could be links into a volume or out of one, the deepest first. */
export function possibleLinks(task: TaskJson, path: string): readonly string[] {
  const folder = posix.dirname(path)
  if (!hasVolumeIn(mountsOf(task), '/') || hasVolumeIn(mountsOf(task), folder)) return []
  return [folder, ...possibleLinks(task, folder)]
}

/** Says that the next container will lack what was copied to the path; undefined if it will not, or if there is none. */
export function lossNotice(
  { key, task, service, isOneOff }: Pick<ProjectContainer, 'key' | 'task' | 'service' | 'isOneOff'>,
  path: string,
): string | undefined {
  const mounts = [...mountsOf(task), ...keptFiles(task, service)]
  if (isOneOff || liesInVolume(mounts, path)) return undefined
  const what = hasVolumeIn(mounts, path) ? 'the copied files that lie outside its volumes' : 'the copy'
  return `${quote(path)} is in no volume, so the next container of ${key} will lack ${what}. A restart or an update makes a new container.`
}

/** Why a copy onto a file of the project has failed, of which the engine says only that it is busy; otherwise undefined. */
export function readOnlyNotice({ Spec }: TaskJson, path: string): string | undefined {
  if (!packedMounts(Spec?.ContainerSpec ?? {}).some((mount) => mount.isReadOnly && mount.path === path))
    return undefined
  return `${quote(path)} is mounted read-only from the project. Change it there, and run "${PROGRAM} up".`
}

/** The project's files whose changes the node keeps, which are as good as a volume. */
function keptFiles({ Spec, Status }: TaskJson, service: ServiceSpec): readonly MountSpec[] {
  const { Labels = {} } = service
  if (!(SERVICE.writtenFiles.label in Labels) || hasJobMode(service) || Status.State !== 'running') return []
  return keptMounts(Spec?.ContainerSpec, Labels).map(({ path }) => ({ Source: path, Target: path }))
}

function hasVolumeIn(mounts: readonly MountSpec[], folder: string): boolean {
  return mounts.some(({ Source, Target = '' }) => Source && isWithin(folder, Target))
}

function mountsOf(task: TaskJson): readonly MountSpec[] {
  return task.Spec?.ContainerSpec?.Mounts ?? []
}

function isWithin(folder: string, path: string): boolean {
  return asFolder(path).startsWith(asFolder(folder))
}

function asFolder(path: string): string {
  return posix.join('/', path, '/')
}
