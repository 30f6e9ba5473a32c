// Asks the cluster what an export needs to know.

import { asksForKeptHostname, hasFreeHostname } from '../../../api/projects/may-keep-hostname.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'
import { readMovedIn } from '../../docker/moved-in.ts'
import { readCopy } from '../../docker/stack-copy.ts'
import { CliError } from '../../line/cli-error.ts'
import { clusterVolumes } from '../up/deployed-project.ts'
import { type ClusterState, deployedService } from './cluster-state.ts'
import type { Layout } from './layout.ts'
import { hasOwnData } from './override.ts'
import { readContainer } from './read-container.ts'
import type { ReadProject } from './read-project.ts'

export function exportPath(stack: string): string {
  return `/swarmd/stacks/${encodeURIComponent(stack)}/export`
}

/** Leaves an audit record also for a project without data. @throws {CliError} unless the user is an admin */
export async function announceExport(client: ApiClient, stack: string): Promise<void> {
  await client.requireSwarmd()
  if ((await orUndefined(client.text('POST', exportPath(stack), { body: {} }))) === undefined)
    throw new CliError('this manager cannot export a project: upgrade swarmd on every node')
}

export async function readCluster(client: ApiClient, stack: string): Promise<ClusterState> {
  // The nodes then store the last changes of mounted files, which may create a volume.
  await client.text('GET', `/swarmd/stacks/${encodeURIComponent(stack)}/written-files`)
  const [volumes, movedIn, copy, nodes] = await Promise.all([
    clusterVolumes(client, true),
    readMovedIn(client, stack),
    readCopy(client, stack),
    client.json<readonly NodeJson[]>('GET', '/nodes'),
  ])
  return { stack, volumes, movedIn, copy, nodes, ...(await readTasks(client)) }
}

export async function readTasks(client: ApiClient): Promise<Pick<ClusterState, 'services' | 'tasks'>> {
  const [services, tasks] = await Promise.all([
    client.json<readonly ServiceJson[]>('GET', '/services'),
    client.json<readonly TaskJson[]>('GET', '/tasks'),
  ])
  return { services, tasks }
}

/** Programs such as RabbitMQ find their data only under the host name with which they have written it. */
export async function keptHostnames(
  client: ApiClient,
  { model }: ReadProject,
  cluster: ClusterState,
  layout: Layout,
): Promise<ReadonlyMap<string, string>> {
  const names = new Map<string, string>()
  for (const [key, { scale, deploy }] of model.services) {
    const { name: serviceName, service, task } = deployedService(cluster, key)
    const serviceLabels = service?.Spec.Labels ?? {}
    const slot = { spec: task?.Spec ?? {}, serviceId: service?.ID ?? '', serviceName, serviceLabels, slot: 1 }
    const isSingle = (scale ?? deploy?.replicas ?? 1) === 1 || hasOwnData(key, layout)
    const writes = layout.mounts.some((one) => one.service === key && one.origin.kind === 'stored' && !one.isReadOnly)
    if (!isSingle || !writes || !asksForKeptHostname(serviceLabels) || !hasFreeHostname(slot)) continue
    const container = await readContainer(client, task)
    if (container) names.set(key, container.Config.Hostname)
  }
  return names
}
