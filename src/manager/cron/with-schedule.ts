// Makes a service a scheduled job, or an ordinary service again, when its spec or the cluster's settings change.

import type { RunTemplate } from '../../api/cron/records.ts'
import type { Service } from '../../api/objects.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import { isScheduled } from './schedule-of.ts'
import { withState } from './settle-due-times.ts'

/**
 * A scheduled job keeps its iteration, and an open run keeps its spec, so deploying starts no run and stops none.
 * @param current undefined for a new service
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
