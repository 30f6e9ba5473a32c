// The bind source in which a database server keeps its data.

import { posix } from 'node:path'
import { type BindSource, bindSources, MAX_BIND_SOURCE_LENGTH } from '../mounts/bind-sources.ts'
import { mountAt, type SlotSpec } from '../mounts/data-mounts.ts'
import type { Task } from '../objects.ts'
import type { DataPlace } from './place.ts'
import { databaseLabel, databaseRole } from './role.ts'

export interface DatabaseSource extends BindSource {
  /** the data directory on the node: `path`, or a folder in it */
  readonly directory: string
  readonly place: DataPlace
  /** as in the role */
  readonly mayBeSmall: boolean
}

/** undefined if the spec shows no database server, or one with its data in a volume. */
export function databaseSource(slot: SlotSpec): DatabaseSource | undefined {
  const role = databaseRole(slot.spec.ContainerSpec, slot.serviceLabels)
  return role?.place && sourceOf(slot, role.place, role.mayBeSmall)
}

/** What the task's node has guessed, which also knows the command and the variables of the image. undefined if a label decides. */
export function reportedSource(task: Task): DatabaseSource | undefined {
  const place = databaseLabel(task.serviceLabels) === undefined ? reportedPlace(task) : undefined
  return place && sourceOf(task, place, false)
}

export function reportedPlace({ spec, status }: Task): DataPlace | undefined {
  const mount = status.databaseTarget ? mountAt(spec, status.databaseTarget) : undefined
  return mount && { mount, path: status.databasePath ?? '' }
}

function sourceOf(slot: SlotSpec, place: DataPlace, mayBeSmall: boolean): DatabaseSource | undefined {
  const { mount, path } = place
  const [source] = bindSources({ ...slot, spec: { ContainerSpec: { Mounts: [mount] } } })
  if (!source?.holdsData) return undefined
  const directory = posix.join(source.path, posix.resolve('/', path), '.')
  const isWatchable = directory.length <= MAX_BIND_SOURCE_LENGTH && !path.includes('{{')
  return { ...source, directory: isWatchable ? directory : source.path, place, mayBeSmall }
}
