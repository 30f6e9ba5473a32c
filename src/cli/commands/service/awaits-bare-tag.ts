// Recognizes a service that was deployed without a valid login: its look-up has failed, and so have its pulls.

import type { TaskJson } from '../../../api/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { ApiClient } from '../../docker/client.ts'
import { anyOf } from '../../line/flags.ts'

/** Whether the service has a tag without a digest, and does not run it yet. */
export async function awaitsBareTag(client: ApiClient, { Name = '', TaskTemplate }: ServiceSpec): Promise<boolean> {
  const image = TaskTemplate?.ContainerSpec?.Image ?? ''
  if (image.includes('@')) return false
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', { filters: { service: anyOf([Name]) } })
  const slotsIn = (...states: readonly string[]) =>
    tasks
      .filter(({ Spec, Status }) => Spec?.ContainerSpec?.Image === image && states.includes(Status.State))
      .map(({ Slot, NodeID }) => Slot ?? NodeID)
  const started = new Set(slotsIn('starting', 'running', 'complete'))
  return started.size === 0 || slotsIn('rejected').some((slot) => !started.has(slot))
}
