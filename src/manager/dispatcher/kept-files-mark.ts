// Tells a node to keep what a task writes to its project files (api/mounts/written-files.ts). Pure.

import { RECOVERY_MS } from '../../api/convergence/failure-series.ts'
import { monitorNs } from '../../api/convergence/slot-state.ts'
import { keptMounts, type UndoneVersions } from '../../api/mounts/written-files.ts'
import { writtenVolumeName } from '../../api/mounts/written-volume.ts'
import type { Service, Task } from '../../api/objects.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import type { AssignmentMarks } from '../../api/worker-task.ts'
import type { StoreView } from '../store/types.ts'
import { isRollingBack } from '../tasks/service-settings.ts'
import { keepsWrites } from '../tasks/written-slots.ts'

/** The node stores the mark when it prepares the task, so a later change needs no new assignment. */
export function keptFilesMark(view: StoreView, task: Task): Pick<AssignmentMarks, 'keptFiles'> {
  const { spec, serviceLabels, standsFor } = task
  if (keptMounts(spec.ContainerSpec, serviceLabels).length === 0) return {}
  const service = view.get('service', (standsFor ?? task).serviceId)
  if (!service || !keepsWrites(view, service) || !asksToKeep(service, task)) return {}
  const volume = writtenVolumeName(standsFor ?? task)
  if (standsFor) return { keptFiles: { volume, undone: [] } }
  const countsAfterMs = Math.min(monitorNs(service.spec) / 1e6, RECOVERY_MS)
  const undone = [...undoneByRelease(view, service), ...undoneByUpdate(service)]
  return { keptFiles: { volume, countsAfterMs, undone: undone.filter(({ until }) => until < task.specVersion) } }
}

/**
 * Only an `up` that sets the label tells which paths `x-swarmctl.mounts` calls `files`. A rollback or an older client may take the label
 * away, and that must not hide files that are kept already.
 */
function asksToKeep({ spec, writtenSlots }: Service, { serviceLabels }: Task): boolean {
  const { label } = SERVICE.writtenFiles
  return writtenSlots !== undefined || label in serviceLabels || label in (spec.Labels ?? {})
}

/** Only while the rollback runs: a task that it has not replaced goes on writing, and a later restart must not undo that. */
function undoneByRelease(view: StoreView, { spec }: Service): readonly UndoneVersions[] {
  const releases = view.releasesOf(spec.Labels?.[STACK_LABEL] ?? '')
  const { state, restores, baseIndex: end = 0 } = releases.at(-1) ?? {}
  if (state !== 'running' || restores === undefined) return []
  const undone = releases.slice(0, -1).filter(({ number }) => number > restores)
  // What a good release has made of a failed one's writes stays.
  const lastGood = undone.findLastIndex((one) => one.state === 'live' && one.cause !== 'scale')
  return undone.map((one, at) => ({
    after: one.baseIndex,
    until: undone[at + 1]?.baseIndex ?? end,
    hasFailed: at > lastGood && undone.slice(lastGood + 1, at + 1).some((earlier) => earlier.state === 'failed'),
  }))
}

function undoneByUpdate(service: Service): readonly UndoneVersions[] {
  const { failedSpecVersion: until } = service
  return until !== undefined && isRollingBack(service) ? [{ after: until - 1, until, hasFailed: true }] : []
}
