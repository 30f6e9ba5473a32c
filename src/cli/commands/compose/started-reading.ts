// Reads a stack for a wait in which replicas return as they were.

import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import type { ApiClient } from '../../docker/client.ts'
import { plannedFilters, stackServices } from '../stack/stack-objects.ts'
import type { StackReading } from '../stack/wait.ts'

/** A start brings back each slot's version. So tasks of any version count, and the state of an earlier update does not. */
export async function readStarted(
  client: ApiClient,
  stack: string,
  stopped: readonly ServiceJson[],
  past: ReadonlySet<string>,
): Promise<StackReading> {
  const services = (await stackServices(client, stack)).map(
    ({ UpdateStatus: _status, PreviousSpec: _previous, StoppedAt, ...service }): ServiceJson =>
      // A follower may not have the start yet.
      StoppedAt && !stopped.some((one) => one.StoppedAt === StoppedAt) ? { ...service, StoppedAt } : service,
  )
  const tasks = (await tasksOf(client, stack)).filter(({ ID }) => !past.has(ID))
  return {
    services: new Map(services.map((service) => [service.ID, service])),
    tasks: groupBy(tasks, ({ ServiceID = '' }) => ServiceID),
    nodes: await nodesOf(client),
  }
}

export function nodesOf(client: ApiClient): Promise<readonly NodeJson[]> {
  return client.json<readonly NodeJson[]>('GET', '/nodes')
}

export function tasksOf(client: ApiClient, stack: string): Promise<readonly TaskJson[]> {
  return client.json<readonly TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) })
}
