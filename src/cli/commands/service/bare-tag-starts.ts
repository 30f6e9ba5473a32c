// Recognizes a service that was deployed without a valid login: its look-up has failed, and so have its pulls.

import type { TaskJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { ApiClient } from '../../docker/client.ts'
import { anyOf } from '../../line/flags.ts'

export interface BareTagStarts {
  /** no task has started with the tag */
  readonly isUnused: boolean
  /** a replica was rejected with the tag, and has not started with it since */
  readonly isRejected: boolean
}

/** How the service's tasks have fared with its image; undefined if that image has a digest. */
export async function bareTagStarts(
  client: ApiClient,
  { Name = '', TaskTemplate }: ServiceSpec,
): Promise<BareTagStarts | undefined> {
  const image = TaskTemplate?.ContainerSpec?.Image ?? ''
  if (image.includes('@')) return undefined
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', { filters: { service: anyOf([Name]) } })
  const slotsIn = (...states: readonly string[]) =>
    tasks
      .filter(({ Spec, Status }) => Spec?.ContainerSpec?.Image === image && states.includes(Status.State))
      .map(({ Slot, NodeID }) => Slot ?? NodeID)
  const started = new Set(slotsIn('starting', 'running', 'complete'))
  return { isUnused: started.size === 0, isRejected: slotsIn('rejected').some((slot) => !started.has(slot)) }
}
