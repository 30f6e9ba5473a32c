// What `swarmctl why` adds for a job: its schedule, its last run and its next one.

import type { Service } from '../../../api/objects.ts'
import type { WhyWaitJson } from '../../../api/why.ts'
import { formatTime } from '../../../lib/clock.ts'
import { scheduleProblem, scheduleWarnings } from '../../cron/schedule-checks.ts'
import type { StoreView } from '../../store/types.ts'
import { jobSummaryJson } from '../services/job-json.ts'

export interface JobAccount {
  /** replaces the count of tasks between two runs */
  readonly now?: string | undefined
  readonly because: readonly string[]
  readonly waits: readonly WhyWaitJson[]
}

export function jobAccount(view: StoreView, service: Service, nowMs: number): JobAccount {
  const problem = service.problem ? undefined : scheduleProblem(view, service.spec)
  const notes = [...(problem ? [problem] : []), ...scheduleWarnings(view, service.spec)]
  if (!service.schedule) return { because: notes, waits: [] }
  const { Name, Schedule, TimeZone, Next, PausedBy, Runs } = jobSummaryJson(view, service, nowMs)
  const { waitingMs } = service.schedule
  const because = [
    Schedule === undefined ? 'its schedule is switched off' : `its schedule is ${Schedule} (${TimeZone})`,
    ...(PausedBy === undefined ? [] : [`${PausedBy} has paused it: \`swarmctl job resume ${Name}\` ends the pause`]),
    ...Runs.map(({ Number: number, State, Started, Ended, Reason }) => {
      const how = Ended ? `${State} at ${Ended}` : `runs since ${Started}`
      return `run ${number} ${how}${Reason ? `: ${Reason}` : ''}`
    }),
    ...(waitingMs === undefined ? [] : [`the run that was due at ${formatTime(waitingMs)} waits for the previous one`]),
    ...notes,
  ]
  return {
    now: service.jobStatus?.isIdle && (Next ? `runs next at ${Next}` : 'no run is planned'),
    because,
    waits: Next ? [{ For: 'its next run', Until: Next }] : [],
  }
}
