// Runs, stops, pauses and resumes jobs. None of these changes a spec.

import { standInOf } from '../../../api/hooks/step-job.ts'
import type { Service } from '../../../api/objects.ts'
import { projectCommand } from '../../../api/projects/project-command.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { CodedError } from '../../../lib/errors.ts'
import { withEndedRun, withRun, withStartedRun } from '../../cron/run-history.ts'
import { withoutWaiting, withState } from '../../cron/settle-due-times.ts'
import { deployedRun, hasWorkingTask } from '../../schedules/run-result.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import { openRun } from '../../tasks/job-runs.ts'
import { isJobService } from '../../tasks/service-settings.ts'
import { copyByLabels } from '../../tasks/stack-copies.ts'
import type { ControlContext } from '../context.ts'

export function listJobs(view: StoreView): readonly Service[] {
  return view.list('service').filter((service) => isJobService(service) && !standInOf(service))
}

/** @throws {CodedError} NO_SUCH_OBJECT, INVALID_ARGUMENT */
export function findJob(view: StoreView, input: string): Service {
  const service = find(view, 'service', input)
  if (isJobService(service)) return service
  const message = `service ${service.spec.Name} is not a job: its mode is neither replicated-job nor global-job`
  throw new CodedError('INVALID_ARGUMENT', message)
}

/** Starts a run of the job, even if its schedule is paused, and returns the run's number. */
export async function runJob(context: ControlContext, input: string, user: string): Promise<number> {
  const { clock, objectId: requestId } = context
  const { runs } = await changeJob(context, input, (job, view) => {
    if (job.runs?.history.some((run) => run.requestId === requestId)) return job
    const { Name } = job.spec
    if (job.preStartOf) throw new CodedError('INVALID_ARGUMENT', `only a release runs ${Name}, a step of pre_start`)
    if (job.oneOff) throw new CodedError('INVALID_ARGUMENT', `${Name} is a one-off command: repeat \`swarmctl run\``)
    const compose = projectCommand('compose', job.spec.Labels?.[STACK_LABEL])
    if (job.stopped) throw new CodedError('CONFLICT', `${Name} is stopped: \`${compose} start\` starts it`)
    const deployed = deployedRun(view, job, clock.wallMs())
    if (openRun(job) || (deployed && !deployed.outcome) || hasWorkingTask(view, job)) {
      const advice = job.schedule ? `job stop ${Name}\` ends it` : `service update --force ${Name}\` replaces it`
      throw new CodedError('CONFLICT', `a run of ${Name} has not ended: \`swarmctl ${advice}`)
    }
    return withStartedRun(deployed ? withRun(job, deployed) : job, { user, requestId }, clock.wallMs())
  })
  return runs!.history.find((run) => run.requestId === requestId)!.number
}

/** Only a scheduled job can be stopped: services that wait for an ordinary job would mistake its stop for success. */
export async function stopJob(context: ControlContext, input: string, user: string): Promise<void> {
  await changeJob(context, input, (job) =>
    withEndedRun(scheduled(job), { outcome: 'stopped', reason: `by ${user}` }, context.clock.wallMs()),
  )
}

export async function pauseJob(context: ControlContext, input: string, user: string): Promise<void> {
  await changeJob(context, input, (job) =>
    scheduled(job).schedule?.pausedBy === undefined
      ? withState(withoutWaiting(job, 'the job was paused'), { pausedBy: user })
      : job,
  )
}

/** Runs that were due during the pause are not made up for. */
export async function resumeJob(context: ControlContext, input: string): Promise<void> {
  await changeJob(context, input, (job, view) => {
    const { pausedBy, settledMs = 0 } = scheduled(job).schedule ?? {}
    const { Name, Labels = {} } = job.spec
    if (copyByLabels(view, Labels))
      throw new CodedError(
        'CONFLICT',
        `the schedules of a copy stay paused until \`swarmctl stack promote ${Labels[STACK_LABEL]}\`; \`swarmctl job run ${Name}\` starts one run`,
      )
    if (pausedBy === undefined) return job
    return withState(job, { pausedBy: undefined, settledMs: Math.max(settledMs, context.clock.wallMs()) })
  })
}

function scheduled(job: Service): Service {
  if (job.schedule) return job
  throw new CodedError('INVALID_ARGUMENT', `job ${job.spec.Name} has no schedule`)
}

/** @param change returns the changed job, or the same object if nothing has to be written */
async function changeJob(
  context: ControlContext,
  input: string,
  change: (job: Service, view: StoreView) => Service,
): Promise<Service> {
  let object = findJob(context.view, input)
  await proposeCurrent(context, (view) => {
    const job = findJob(view, object.id)
    object = change(job, view)
    return object === job ? undefined : [{ kind: 'update', object, expectedVersion: job.meta.version }]
  })
  return object
}
