// The features that a task requires of its worker. An older worker would silently run the task without them.

import { DATABASE_LABEL, databaseLabel } from '../../api/database/role.ts'
import { LEVELS } from '../../api/feature-levels.ts'
import { taskHookLabel } from '../../api/hooks/task-hooks.ts'
import { hasSocketRole } from '../../api/mounts/socket-checks.ts'
import type { Task } from '../../api/objects.ts'
import { SOCKET_ROLE_LABEL } from '../../api/rbac/socket-role.ts'
import { checksReadiness, networkOwnerName } from '../../api/services/service-labels.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { hasSecretVariables } from '../../api/specs/secret-variables.ts'
import { hasProjectFiles } from '../../api/stacks/project-files.ts'

export interface WorkerNeed {
  readonly level: number
  /** the label or feature that needs the level, for messages */
  readonly what: string
}

/** The requirement with the highest feature level; undefined if every worker can run the task. */
export function workerNeed({
  spec,
  serviceLabels,
  standsFor,
  oneOff,
}: Pick<Task, 'spec' | 'serviceLabels' | 'standsFor' | 'oneOff'>): WorkerNeed | undefined {
  if ((databaseLabel(serviceLabels) ?? 'none') !== 'none') return { level: LEVELS.databaseLabel, what: DATABASE_LABEL }
  if (networkOwnerName(serviceLabels)) return { level: LEVELS.pods, what: SERVICE.networkOf.label }
  if (oneOff) return { level: LEVELS.oneOffs, what: 'swarmctl run' }
  if (hasProjectFiles(spec.ContainerSpec)) return { level: LEVELS.projectFiles, what: 'project files' }
  if (standsFor) return { level: LEVELS.hooks, what: 'pre_start' }
  if (checksReadiness(serviceLabels)) return { level: LEVELS.readiness, what: SERVICE.healthCheck.label }
  const hook = taskHookLabel(serviceLabels)
  if (hook !== undefined) return { level: LEVELS.hooks, what: hook }
  if (hasSecretVariables(spec.ContainerSpec)) return { level: LEVELS.secretVariables, what: 'secrets as variables' }
  return hasSocketRole(serviceLabels) ? { level: LEVELS.rbac, what: SOCKET_ROLE_LABEL } : undefined
}
