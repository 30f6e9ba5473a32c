// Finds the mount that holds a directory of a container.

import { posix } from 'node:path'
import { isWithin } from '../mounts/bind-sources.ts'
import type { MountSpec } from '../spec.ts'

export interface DataPlace {
  /** the writable volume or bind mount with the data, as the container has it */
  readonly mount: MountSpec
  /** the data directory below the mount's source, with the mount's subpath; empty if it is the source itself */
  readonly path: string
}

/** undefined unless the directory is on a writable volume or bind mount with a source. */
export function placeOf(directory: string, mounts: readonly MountSpec[] = []): DataPlace | undefined {
  const mount = mountOf(directory, mounts)
  if (!mount?.Source || mount.ReadOnly || !['volume', 'bind'].includes(mount.Type ?? 'volume')) return undefined
  const below = posix.relative(targetOf(mount), directory)
  return { mount, path: posix.resolve('/', mount.VolumeOptions?.Subpath ?? '', below).slice(1) }
}

/** The innermost mount of any kind that contains the directory. */
export function mountOf(directory: string, mounts: readonly MountSpec[]): MountSpec | undefined {
  return mounts
    .filter((one) => isWithin(directory, targetOf(one)))
    .sort((a, b) => targetOf(b).length - targetOf(a).length)[0]
}

/** The place's path in the container. */
export function directoryAt({ mount, path }: DataPlace): string {
  const below = posix.relative(posix.resolve('/', mount.VolumeOptions?.Subpath ?? ''), posix.resolve('/', path))
  return posix.resolve(targetOf(mount), below)
}

function targetOf({ Target = '' }: MountSpec): string {
  return posix.resolve('/', Target)
}
