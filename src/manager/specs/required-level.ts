// Refuses a setting while a manager is too old for it. Only new and changed labels are checked, so that a stored label never blocks a
// command.

import { LEVELS, requireLevel } from '../../api/feature-levels.ts'
import type { Cluster, Node } from '../../api/objects.ts'
import { externalHost } from '../../api/services/external-host.ts'
import { labelsOfService, levelFor, type ScopedLabels } from '../../api/settings/needs.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import { hasSecretVariables } from '../../api/specs/secret-variables.ts'
import { hasProjectFiles } from '../../api/stacks/project-files.ts'
import { managerRefusal } from '../../api/validation/refusal.ts'
import type { StoreView } from '../store/types.ts'
import { isDown } from '../tasks/slots.ts'

const MAX_NAMED = 20

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireClusterLabelLevels(cluster: Cluster, labels: Labels = {}): void {
  requireLevels(cluster, [{ scope: 'cluster', labels }], [{ scope: 'cluster', labels: cluster.spec.Labels ?? {} }])
}

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireServiceLabelLevels(view: StoreView, wanted: ServiceSpec, stored?: ServiceSpec): void {
  const cluster = view.cluster()
  if (!cluster) return
  const { label } = SERVICE.external
  if (wanted.Labels?.[label] !== stored?.Labels?.[label] && externalHost(wanted) && !externalHost(stored))
    requireExternalOnNodes(view)
  requireLevels(cluster, labelsOfService(wanted), stored ? labelsOfService(stored) : [])
  if (
    hasSecretVariables(wanted.TaskTemplate?.ContainerSpec) &&
    !hasSecretVariables(stored?.TaskTemplate?.ContainerSpec)
  )
    requireLevel(cluster, LEVELS.secretVariables, 'a secret as a variable')
  if (hasProjectFiles(wanted.TaskTemplate?.ContainerSpec) && !hasProjectFiles(stored?.TaskTemplate?.ContainerSpec))
    requireLevel(cluster, LEVELS.projectFiles, 'a mount of project files')
}

/** Every node answers names and may run the proxy, so workers count too. */
export function nodesWithoutExternal(view: StoreView): readonly Node[] {
  return view.list('node').filter(({ olderLevel = Infinity }) => olderLevel < LEVELS.externalServices)
}

/** "n2, n3 (down)" */
export function nodeNames(nodes: readonly Node[]): string {
  const names = nodes.map((node) => `${node.description.Hostname || node.id}${isDown(node) ? ' (down)' : ''}`).sort()
  const more = names.length - MAX_NAMED
  return `${names.slice(0, MAX_NAMED).join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

function requireExternalOnNodes(view: StoreView): void {
  const older = nodesWithoutExternal(view)
  if (older.length === 0) return
  const removal = older.some(isDown) ? '. Remove a node that will not return with `swarmctl node rm NODE`' : ''
  throw managerRefusal(
    'FAILED_PRECONDITION',
    `label ${SERVICE.external.label} needs feature level ${LEVELS.externalServices} on every node, because older nodes neither resolve nor route such a service: upgrade swarmd on ${nodeNames(older)}${removal}`,
  )
}

function requireLevels(cluster: Cluster, wanted: readonly ScopedLabels[], stored: readonly ScopedLabels[]): void {
  for (const { scope, labels } of wanted) {
    for (const [label, text] of Object.entries(labels)) {
      const needed = levelFor(scope, label, text)
      if (needed && !stored.some((one) => one.scope === scope && one.labels[label] === text))
        requireLevel(cluster, needed.level, needed.what)
    }
  }
}
