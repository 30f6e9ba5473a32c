// Asks a task's node about the task's container.

import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'

export interface TaskContainer {
  /** the image's id */
  readonly Image: string
  readonly Config: { readonly Hostname: string }
}

/** undefined if it is gone, or its node is. */
export async function readContainer(client: ApiClient, task: TaskJson | undefined): Promise<TaskContainer | undefined> {
  const id = task?.Status.ContainerStatus?.ContainerID
  if (!id) return undefined
  return await client
    .json<TaskContainer>('GET', `/containers/${id}/json`, { headers: CLUSTER_VIEW })
    .catch(ignoreDaemonError)
}
