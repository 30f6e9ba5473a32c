// Tells whether a file that is copied into a container outlasts it. Under Compose, a container keeps its files through `restart`, `stop` and
// `start`; here each of these makes a new one. Pure.

import { posix } from 'node:path'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import type { MountSpec } from '../../../api/spec.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import type { ProjectContainer } from './containers.ts'

/** Whether the path lies in a named volume or a bind mount. */
export function isLasting(task: TaskJson, path: string): boolean {
  const [innermost] = mountsOf(task)
    .filter(({ Target = '' }) => isWithin(Target, path))
    .toSorted((a, b) => asFolder(b.Target ?? '').length - asFolder(a.Target ?? '').length)
  return Boolean(innermost?.Source)
}

/** The folders above the path that could be links into a volume or out of one, the deepest first. */
export function possibleLinks(task: TaskJson, path: string): readonly string[] {
  const folder = posix.dirname(path)
  if (!hasVolumeIn(task, '/') || hasVolumeIn(task, folder)) return []
  return [folder, ...possibleLinks(task, folder)]
}

/** Says that the next container will lack what was copied to the path; undefined if it will not, or if there is none. */
export function lossNotice(
  { key, task, isOneOff }: Pick<ProjectContainer, 'key' | 'task' | 'isOneOff'>,
  path: string,
): string | undefined {
  if (isOneOff || isLasting(task, path)) return undefined
  const what = hasVolumeIn(task, path) ? 'the copied files that lie outside its volumes' : 'the copy'
  return `${quote(path)} is in no volume, so the next container of ${key} will lack ${what}. A restart or an update makes a new container.`
}

function hasVolumeIn(task: TaskJson, folder: string): boolean {
  return mountsOf(task).some(({ Source, Target = '' }) => Source && isWithin(folder, Target))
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
