// Makes a service a scheduled job, or an ordinary service again, when its spec or the cluster's settings change.

import type { RunTemplate } from '../../api/cron/records.ts'
import type { Service } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import { isScheduled } from './schedule-of.ts'
import { withState } from './settle-due-times.ts'

/**
 * Returns `next` with the state that a scheduled job needs, or without that state if `next` has no schedule. Deploying a scheduled job
 * neither starts nor stops a run: the job keeps its iteration, and a run in progress keeps its old spec.
 * @param current the stored service; undefined for a new one
 */
export function withSchedule(view: StoreView, current: Service | undefined, next: Service): Service {
  if (isScheduled(view, next.spec)) {
    const jobStatus = current?.jobStatus ?? { iteration: 0, lastExecution: next.meta.createdAt, isIdle: true }
    const runTemplate =
      current && current !== next && !jobStatus.isIdle ? templateOf(current) : current?.schedule?.runTemplate
    return withState({ ...next, jobStatus, updateStatus: undefined, updateProgress: undefined }, { runTemplate })
  }
  if (!next.schedule) return next
  const { schedule: _schedule, ...plain } = next
  if (isJob(next.spec)) return plain
  const { runs: _runs, ...service } = plain
  return { ...service, jobStatus: undefined }
}

function templateOf({ schedule, spec, specVersion, registryAuth, plainVolumes = [] }: Service): RunTemplate {
  return schedule?.runTemplate ?? { spec, specVersion, registryAuth, plainVolumes }
}
