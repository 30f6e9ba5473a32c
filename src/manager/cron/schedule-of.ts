// Reads a service's schedule from swarmctl's labels or, if a cluster setting enables it, from swarm-cronjob's labels.

import { cronjobOf } from '../../api/cron/swarm-cronjob.ts'
import { CLUSTER_SCHEDULES, SCHEDULE } from '../../api/settings/schedules.ts'
import { settingValue, type ValueOf, validValue } from '../../api/settings/setting.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import type { Timing } from './due-times.ts'

export interface Schedule extends Timing {
  readonly overlap: ValueOf<typeof SCHEDULE.overlap>
  readonly catchUp: ValueOf<typeof SCHEDULE.catchUp>
  readonly timeoutMs: number | undefined
}

type View = Pick<StoreView, 'cluster'>

/** Whether the service runs at due times, and not when it is deployed. */
export function isScheduled(view: View, spec: ServiceSpec): boolean {
  return scheduleOf(view, spec) !== undefined
}

export function scheduleOf(view: View, spec: ServiceSpec): Schedule | undefined {
  const { Labels = {} } = spec
  const own = isJob(spec) ? Labels[SCHEDULE.expression.label] : undefined
  const cronjob = own === undefined ? cronjobOf(spec) : undefined
  const text = cronjob?.ends && readsCronjobLabels(view) ? cronjob.schedule : own
  if (text === undefined) return undefined
  const expression = validValue(SCHEDULE.expression, SCHEDULE.expression.label, text)
  if (!expression) return undefined
  const labels = cronjob
    ? {
        [SCHEDULE.overlap.label]: cronjob.skipsRunning ? 'forbid' : 'replace',
        [SCHEDULE.catchUp.label]: 'none',
        ...Labels,
      }
    : Labels
  return {
    expression,
    zone:
      expression.zone ??
      settingValue(SCHEDULE.zone, labels) ??
      settingValue(CLUSTER_SCHEDULES.zone, view.cluster()?.spec.Labels),
    overlap: settingValue(SCHEDULE.overlap, labels),
    catchUp: settingValue(SCHEDULE.catchUp, labels),
    timeoutMs: settingValue(SCHEDULE.timeout, labels),
  }
}

export function readsCronjobLabels(view: View): boolean {
  return settingValue(CLUSTER_SCHEDULES.swarmCronjob, view.cluster()?.spec.Labels)
}
