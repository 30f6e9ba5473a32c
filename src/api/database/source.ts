// Where a node has found the data of a database server.

import { posix } from 'node:path'
import { bindSources } from '../mounts/bind-sources.ts'
import { mountAt } from '../mounts/data-mounts.ts'
import type { Task } from '../objects.ts'
import type { DataPlace } from './place.ts'

export function reportedPlace({ spec, status }: Task): DataPlace | undefined {
  const mount = status.databaseTarget ? mountAt(spec, status.databaseTarget) : undefined
  return mount && { mount, path: status.databasePath ?? '' }
}

/** The data directory on the node; undefined unless it lies in the bind mount with this source. */
export function reportedDirectory(task: Task, source: string): string | undefined {
  const place = reportedPlace(task)
  const [bound] = place ? bindSources({ ...task, spec: { ContainerSpec: { Mounts: [place.mount] } } }) : []
  return place && bound?.path === source ? posix.join(source, posix.resolve('/', place.path), '.') : undefined
}
