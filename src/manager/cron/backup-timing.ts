// Reads the schedule of backups from the cluster's labels.

import { BACKUPS } from '../../api/settings/backups.ts'
import { CLUSTER_SCHEDULES } from '../../api/settings/schedules.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { Labels } from '../../api/spec.ts'
import { type Timing, timingProblem } from './due-times.ts'

/** undefined if only users start backups */
export function backupTiming(labels: Labels | undefined): Timing | undefined {
  const timing = timingOf(labels)
  // An earlier version may have stored the label without a check. Daily backups are better than none.
  return timing && timingProblem(timing) ? timingOf({ ...labels, [BACKUPS.schedule.label]: '@daily' }) : timing
}

/** Why the schedule of backups cannot work; undefined if it can. */
export function backupTimingProblem(labels: Labels | undefined): string | undefined {
  const timing = labels?.[BACKUPS.schedule.label] === undefined ? undefined : timingOf(labels)
  const problem = timing && timingProblem(timing)
  return problem && `label ${BACKUPS.schedule.label}: ${problem}`
}

function timingOf(labels: Labels | undefined): Timing | undefined {
  const expression = settingValue(BACKUPS.schedule, labels)
  if (expression === 'never') return undefined
  return { expression, zone: expression.zone ?? settingValue(CLUSTER_SCHEDULES.zone, labels) }
}
