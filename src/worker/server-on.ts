// Decides whether another container of the node is a server on a database's directory.

import { databaseLabel } from '../api/database/role.ts'
import { isTwin, type Program } from '../api/database/twin.ts'
import { isWithin } from '../api/mounts/bind-sources.ts'
import type { Labels } from '../api/spec.ts'
import type { DataDirectory } from './executor.ts'

export interface Writer {
  readonly program: Program
  /** its writable mounts, in the form of `DataDirectory.path` */
  readonly paths: readonly string[]
}

export interface OtherContainer {
  /** of its service, if it is a task */
  readonly labels: Labels | undefined
  /** what its own label or the guess says */
  readonly directory: () => Promise<DataDirectory | undefined>
  readonly writer: () => Promise<Writer | undefined>
}

/** The other container's directory; undefined unless it is a server on `own`. */
export async function serverOn(own: DataDirectory, other: OtherContainer): Promise<DataDirectory | undefined> {
  if (own.saidBy === 'label' && databaseLabel(other.labels) === undefined) {
    const writer = await other.writer()
    if (writer && isTwin(own.program, writer.program) && writer.paths.some((path) => isWithin(own.path, path)))
      return own
  }
  const directory = await other.directory()
  if (!directory) return undefined
  return directory.path === own.path || covers(own, directory) || covers(directory, own) ? directory : undefined
}

/** A label may name the mount, while the guess finds the same program's data in a folder of it. Another program's folder is other data. */
function covers(outer: DataDirectory, inner: DataDirectory): boolean {
  const isSameImage = outer.program.repository === inner.program.repository
  return outer.saidBy === 'label' && isSameImage && isWithin(inner.path, outer.path)
}
