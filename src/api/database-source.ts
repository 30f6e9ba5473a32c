// The bind source in which a database server keeps its data.

import { posix } from 'node:path'
import { type BindSource, bindSources, MAX_BIND_SOURCE_LENGTH } from './bind-sources.ts'
import { mountAt, type SlotSpec } from './data-mounts.ts'
import { type DataPlace, databaseServer } from './database-server.ts'
import type { Task } from './objects.ts'

export interface DatabaseSource extends BindSource {
  /** the data directory on the node: `path`, or a folder in it */
  readonly directory: string
}

/** undefined if the spec shows no database server, or one with its data in a volume. */
export function databaseSource(slot: SlotSpec): DatabaseSource | undefined {
  const server = databaseServer(slot.spec.ContainerSpec)
  return server && sourceOf(slot, server)
}

/** The same from the task's node, which also knows the command and the variables of the image. */
export function reportedSource(task: Task): DatabaseSource | undefined {
  const { databaseTarget, databasePath: path = '' } = task.status
  const mount = databaseTarget ? mountAt(task.spec, databaseTarget) : undefined
  return mount && sourceOf(task, { mount, path })
}

function sourceOf(slot: SlotSpec, { mount, path }: DataPlace): DatabaseSource | undefined {
  const [source] = bindSources({ ...slot, spec: { ContainerSpec: { Mounts: [mount] } } })
  if (!source?.holdsData) return undefined
  const directory = posix.join(source.path, posix.resolve('/', path), '.')
  const isWatchable = directory.length <= MAX_BIND_SOURCE_LENGTH && !path.includes('{{')
  return { ...source, directory: isWatchable ? directory : source.path }
}
