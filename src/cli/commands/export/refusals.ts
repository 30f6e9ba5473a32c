// Says why the project's data cannot be exported now. Pure.

import { overlaps } from '../../../api/mounts/bind-sources.ts'
import { dataMounts } from '../../../api/mounts/data-mounts.ts'
import { pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import { keptMounts } from '../../../api/mounts/written-files.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { packedMounts } from '../../../api/stacks/project-files.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { PROGRAM } from '../../line/program.ts'
import { isReady } from '../cluster/node-state.ts'
import { isUnconfirmed } from '../compose/is-unconfirmed.ts'
import { type ClusterState, deployedService, hostnameOf, nodeOf } from './cluster-state.ts'
import { isSame } from './layout.ts'
import { plainTarget, type Stored } from './mount-origins.ts'
import type { ExportPlan } from './override.ts'

const UNREADABLE = ['missing', 'unreachable', 'moving', 'restoring']

/** undefined if all data can be read. */
export function unreadableData(stored: readonly Stored[], cluster: ClusterState): string | undefined {
  const lines = stored.flatMap((one) => {
    const what = `${printable(one.name)} on ${hostnameOf(cluster, one.nodeId)}`
    if (!isReady(nodeOf(cluster, one.nodeId))) return `${what}: its node is down`
    const record = cluster.volumes.find(({ NodeID: nodeId, Name: name }) => isSame(one, { nodeId, name }))
    return record && UNREADABLE.includes(record.State) ? `${what}: it is ${record.State}` : []
  })
  if (lines.length === 0) return undefined
  return `the export would lack data:\n  ${lines.join('\n  ')}\n\`${PROGRAM} status\` says how to get it back.`
}

/** undefined if this checkout has all files that `up` has sent. The cluster keeps them as secrets, which nobody can read back. */
export function missingFiles({ project: { model, exists }, cluster, layout }: ExportPlan): string | undefined {
  const paths = [...model.services].flatMap(([key, { secrets = [], configs = [] }]) => {
    const container = deployedService(cluster, key).service?.Spec.TaskTemplate?.ContainerSpec
    if (!container) return []
    const sent = packedMounts(container).map(({ path }) => plainTarget(path))
    return [
      ...layout.mounts.flatMap(({ service, target, origin }) =>
        service === key && origin.kind === 'local' && sent.includes(target) ? origin.path : [],
      ),
      ...secrets.flatMap(({ source = '' }) => model.secrets.get(source)?.file ?? []),
      ...configs.flatMap(({ source = '' }) => model.configs.get(source)?.file ?? []),
    ]
  })
  const missing = [...new Set(paths)].filter((path) => !exists(path)).map((path) => printable(path))
  if (missing.length === 0) return undefined
  return `the export would lack files that services have:\n  ${missing.join('\n  ')}\nCreate them, or export from the checkout that was deployed.`
}

/** undefined if no task writes to the data, or is about to. */
export function runningWriters(stored: readonly Stored[], cluster: ClusterState): string | undefined {
  const running = cluster.tasks.filter((task) => isUnconfirmed(task, cluster.nodes))
  const names = cluster.services
    .filter((service) =>
      running.some((task) => task.ServiceID === service.ID && writes(task, service, stored, cluster)),
    )
    .map(({ Spec }) => Spec.Name ?? '')
    .sort()
  if (names.length === 0) return undefined
  return `${names.join(', ')} can still write to the project's data: run \`${PROGRAM} compose stop\` first, or add --snapshot`
}

function writes(
  task: TaskJson,
  { ID, Spec }: ServiceJson,
  stored: readonly Stored[],
  { stack }: ClusterState,
): boolean {
  const { Name: serviceName = '', Labels: serviceLabels = {} } = Spec
  const spec = task.Spec ?? {}
  // Its first change of a mounted file would create a volume that this export does not know.
  if (serviceLabels[STACK_LABEL] === stack && keptMounts(spec.ContainerSpec, serviceLabels).length > 0) return true
  const isStored = (name: string): boolean =>
    stored.some(
      (one) =>
        one.nodeId === task.NodeID &&
        (name.startsWith('/') ? name !== '/' && overlaps(pathOfFolder(name), one.name) : name === one.name),
    )
  return dataMounts({ spec, serviceId: ID, serviceName, serviceLabels, slot: task.Slot ?? 0 }).some(
    (mount) => mount.writes && isStored(mount.name),
  )
}
