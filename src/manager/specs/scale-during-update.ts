// Docker treats scaling as an update, so it would resume a paused update and become the target of a rollback. This file prevents both
// effects. Operators scale during incidents, and either effect would then replace the tasks that still work.

import { serves } from '../../api/convergence/slot-task.ts'
import { hasFeature } from '../../api/feature-levels.ts'
import type { Service } from '../../api/objects.ts'
import { specsEqual } from '../../api/spec-equality.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import type { StoreView } from '../store/types.ts'
import { isUpToDate } from './up-to-date.ts'

/**
 * If the user only scales a service during an unfinished update, keeps that update paused if it was, and keeps its rollback target.
 * @param next the service as the user's request would store it
 */
export function keepingOpenUpdate(view: StoreView, current: Service, next: Service): Service {
  const { updateStatus, previousSpec, previousSpecVersion, previousRegistryAuth } = current
  const { Mode = {} } = next.spec
  const isOpen = updateStatus?.State === 'paused' || updateStatus?.State === 'updating'
  if (!isOpen || !hasFeature(view.cluster(), 'safeUpdates') || !isScale(current, next)) return next
  if (!view.tasksOfService(current.id).some((task) => serves(task) && !isUpToDate(view, task))) return next
  // Keep the rollback target only for a service outside a stack. In a stack, releases detect scaling by comparing the spec with
  // `previousSpec`, and they have their own rollback.
  const keepsWayBack = previousSpec && next.spec.Labels?.[STACK_LABEL] === undefined
  return {
    ...next,
    ...(updateStatus.State === 'paused' && { updateStatus }),
    ...(keepsWayBack && { previousSpec: { ...previousSpec, Mode }, previousSpecVersion, previousRegistryAuth }),
  }
}

/** Whether only the number of replicas changes. Scaling to 0 does not count, because it leaves no working task to protect. */
function isScale({ spec: before }: Service, { spec }: Service): boolean {
  const replicas = spec.Mode?.Replicated?.Replicas ?? 0
  const hasChanged = replicas > 0 && replicas !== before.Mode?.Replicated?.Replicas
  return hasChanged && specsEqual({ ...before, Mode: {} }, { ...spec, Mode: {} })
}
