// Looks for containers that Docker Compose runs for the same project on the nodes. The tasks would share volumes and folders with them.

import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { type ApiClient, DaemonError, restrictedRole } from '../../docker/client.ts'
import { CLUSTER_VIEW, NODE_LABEL } from '../../docker/cluster-view.ts'
import { anyOf } from '../../line/flags.ts'

const PROJECT_LABEL = 'com.docker.compose.project'
/** Only Compose's containers have this label. Others, such as tasks, can inherit the project's label from an image that Compose has built. */
const CONTAINER_LABEL = 'com.docker.compose.config-hash'
const NAMED_NODES = 3

interface Listed {
  readonly Labels?: Readonly<Record<string, string>> | null
}

/** Says where Compose runs the project, and what to do; undefined if the nodes that the user may ask report no such container. */
export async function runningCompose(client: ApiClient, project: string): Promise<string | undefined> {
  // Only an admin may list containers, and a refusal would be audited on every `up`.
  if (await restrictedRole(client)) return undefined
  const filters = { label: anyOf([`${PROJECT_LABEL}=${project}`, CONTAINER_LABEL]) }
  const containers = await client
    .json<readonly Listed[]>('GET', '/containers/json', { headers: CLUSTER_VIEW, filters })
    .catch((error: unknown) => {
      if (error instanceof DaemonError) return []
      throw error
    })
  const nodes = [...new Set(containers.map(({ Labels }) => printable(Labels?.[NODE_LABEL] ?? '')))].sort()
  if (nodes.length === 0) return undefined
  return `Docker Compose still runs the project ${project} on ${someOf(nodes, NAMED_NODES)}, and the tasks could write to the same data. First run \`docker compose down\` there`
}
