// A scale is an update to Docker, so it would resume a paused update and become the version to which a rollback returns. Operators scale
// during incidents, when both would cost them the tasks that still work.

import { serves } from '../../api/convergence/slot-task.ts'
import { hasFeature } from '../../api/feature-levels.ts'
import type { Service } from '../../api/objects.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { isUpToDate } from './up-to-date.ts'

/** @param next `current` after a user's update */
export function keepingOpenUpdate(view: StoreView, current: Service, next: Service): Service {
  const { updateStatus, previousSpec, previousSpecVersion, previousRegistryAuth } = current
  const { Mode = {} } = next.spec
  const isOpen = updateStatus?.State === 'paused' || updateStatus?.State === 'updating'
  if (!isOpen || !hasFeature(view.cluster(), 'safeUpdates') || !isScale(current, next)) return next
  if (!view.tasksOfService(current.id).some((task) => serves(task) && !isUpToDate(view, task))) return next
  // The releases of a stack tell a scale by the previous spec, and have their own way back.
  const keepsWayBack = previousSpec && next.spec.Labels?.[STACK_LABEL] === undefined
  return {
    ...next,
    ...(updateStatus.State === 'paused' && { updateStatus }),
    ...(keepsWayBack && { previousSpec: { ...previousSpec, Mode }, previousSpecVersion, previousRegistryAuth }),
  }
}

/** A scale to 0 leaves nothing to protect. */
function isScale({ spec: before }: Service, { spec }: Service): boolean {
  const replicas = spec.Mode?.Replicated?.Replicas ?? 0
  const hasChanged = replicas > 0 && replicas !== before.Mode?.Replicated?.Replicas
  return hasChanged && specsEqual({ ...before, Mode: {} }, { ...spec, Mode: {} })
}
