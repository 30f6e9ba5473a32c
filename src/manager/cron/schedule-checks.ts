// Refusals and warnings about the schedule in a service's spec.

import { CRONJOB_SCHEDULE_LABEL, cronjobOf, isCronjobScheduler } from '../../api/cron/swarm-cronjob.ts'
import { CLUSTER_SCHEDULES, SCHEDULE } from '../../api/settings/schedules.ts'
import { valueProblem } from '../../api/settings/setting.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import type { StoreView } from '../store/types.ts'
import { isJob } from '../tasks/service-settings.ts'
import { timingProblem } from './due-times.ts'
import { isScheduled, readsCronjobLabels, scheduleOf } from './schedule-of.ts'

const { label: LABEL } = SCHEDULE.expression

/**
 * Refuses an invalid schedule. A schedule label that is unchanged since the previous spec (`before`) is accepted, because an older version
 * may have stored it without a check.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkSchedule(view: StoreView, spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const label = spec.Labels?.[LABEL] === undefined ? CRONJOB_SCHEDULE_LABEL : LABEL
  if (spec.Labels?.[label] === before?.Labels?.[label]) return
  const problem = scheduleProblem(view, spec)
  if (problem !== undefined) throw invalidArgument(problem)
}

/** Why the schedule in the spec starts no run; undefined if it works, or if there is none. */
export function scheduleProblem(view: StoreView, spec: ServiceSpec): string | undefined {
  const own = spec.Labels?.[LABEL]
  if (own !== undefined && !isJob(spec))
    return `label ${LABEL}: only a job runs on a schedule: set the mode replicated-job or global-job`
  const cronjob = cronjobOf(spec)
  const text = own ?? (cronjob?.ends && readsCronjobLabels(view) ? cronjob.schedule : undefined)
  if (text === undefined) return undefined
  const schedule = scheduleOf(view, spec)
  const problem = schedule ? timingProblem(schedule) : valueProblem(SCHEDULE.expression, LABEL, text)
  return problem && `label ${own === undefined ? CRONJOB_SCHEDULE_LABEL : LABEL}: ${problem}`
}

/** The warnings about the spec's schedule, except those that already applied to the previous spec, `before`. */
export function scheduleWarnings(view: StoreView, spec: ServiceSpec, before?: ServiceSpec): readonly string[] {
  const said = before ? warningsOf(view, before) : []
  return warningsOf(view, spec).filter((warning) => !said.includes(warning))
}

function warningsOf(view: StoreView, spec: ServiceSpec): readonly string[] {
  const { Name, Labels = {} } = spec
  const setting = `${CLUSTER_SCHEDULES.swarmCronjob.label}=on`
  const scheduler = (): ServiceSpec | undefined =>
    view.list('service').find((one) => isCronjobScheduler(one.spec))?.spec
  const surplus = ({ Name: name }: ServiceSpec): string =>
    `remove the service ${name}: with ${setting} the cluster runs the jobs itself, and the updates of swarm-cronjob start none`
  if (isCronjobScheduler(spec)) return readsCronjobLabels(view) ? [surplus(spec)] : []
  const cronjob = Labels[LABEL] === undefined ? cronjobOf(spec) : undefined
  if (cronjob && !readsCronjobLabels(view))
    return cronjob.ends && !scheduler()
      ? [
          `service ${Name} has the labels of swarm-cronjob: \`swarmctl swarm update --label-add ${setting}\` makes the cluster run it`,
        ]
      : []
  if (cronjob && !cronjob.ends)
    return [
      `the cluster does not run ${Name} by its labels of swarm-cronjob: it needs 0 replicas or the restart condition none`,
    ]
  const other = cronjob && scheduler()
  if (other) return [surplus(other)]
  const option = Object.values(SCHEDULE).find(({ label }) => Labels[label] !== undefined)
  return option && !isScheduled(view, spec) ? [`label ${option.label} has no effect without ${LABEL} on a job`] : []
}
