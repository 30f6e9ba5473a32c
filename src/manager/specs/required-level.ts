// Refuses a setting while a manager is too old for it. Only new and changed labels are checked, so that a stored label never blocks a
// command.

import { LEVELS, requireLevel } from '../../api/feature-levels.ts'
import type { Cluster } from '../../api/objects.ts'
import { hasProjectFiles } from '../../api/project-files.ts'
import { hasSecretVariables } from '../../api/secret-variables.ts'
import { labelsOfService, levelFor, type ScopedLabels } from '../../api/settings/needs.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireClusterLabelLevels(cluster: Cluster, labels: Labels = {}): void {
  requireLevels(cluster, [{ scope: 'cluster', labels }], [{ scope: 'cluster', labels: cluster.spec.Labels ?? {} }])
}

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireServiceLabelLevels(view: StoreView, wanted: ServiceSpec, stored?: ServiceSpec): void {
  const cluster = view.cluster()
  if (!cluster) return
  requireLevels(cluster, labelsOfService(wanted), stored ? labelsOfService(stored) : [])
  if (
    hasSecretVariables(wanted.TaskTemplate?.ContainerSpec) &&
    !hasSecretVariables(stored?.TaskTemplate?.ContainerSpec)
  )
    requireLevel(cluster, LEVELS.secretVariables, 'a secret as a variable')
  if (hasProjectFiles(wanted.TaskTemplate?.ContainerSpec) && !hasProjectFiles(stored?.TaskTemplate?.ContainerSpec))
    requireLevel(cluster, LEVELS.projectFiles, 'a mount of project files')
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
