// `/swarmd/jobs`: jobs, their schedules and their runs.

import { userName } from '../../../../api/cluster/audit.ts'
import type { ControlContext } from '../../../../manager/control/context.ts'
import { jobJson, jobSummaryJson } from '../../../../manager/control/services/job-json.ts'
import { findJob, listJobs, pauseJob, resumeJob, runJob, stopJob } from '../../../../manager/control/services/jobs.ts'
import { sendEmpty, sendJson } from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

type JobAction = (context: ControlContext, job: string, user: string) => Promise<void>

export function jobRoutes(server: ServerContext): readonly Route[] {
  const reads = { action: 'read', object: 'service' } as const
  const writes = { action: 'operate', object: 'service' } as const
  const change = (path: string, action: JobAction, purpose: string): Route =>
    leaderRoute('POST', path, { ...writes, purpose }, async (call, state) => {
      await action(controlOf(server, state, call), call.id, userName(call.caller.identity))
      sendEmpty(call, 204)
    })
  return [
    managerRoute(
      'GET',
      '/swarmd/jobs',
      { ...reads, purpose: 'Lists the jobs, each with its last run.', answer: 'JobJson[]' },
      async (call, { view }) => {
        const jobs = listJobs(view).map((job) => jobSummaryJson(view, job, server.clock.wallMs()))
        sendJson(call, 200, jobs)
      },
    ),
    managerRoute(
      'GET',
      '/swarmd/jobs/{id}',
      { ...reads, purpose: 'Returns a job with its history of runs.', answer: 'JobJson' },
      async (call, { view }) => sendJson(call, 200, jobJson(view, findJob(view, call.id), server.clock.wallMs())),
    ),
    leaderRoute(
      'POST',
      '/swarmd/jobs/{id}/run',
      { ...writes, purpose: 'Starts a run of a job, even if its schedule is paused.', answer: '{ Number }' },
      async (call, state) => {
        const number = await runJob(controlOf(server, state, call), call.id, userName(call.caller.identity))
        sendJson(call, 201, { Number: number })
      },
    ),
    change('/swarmd/jobs/{id}/stop', stopJob, 'Stops the current run of a scheduled job.'),
    change('/swarmd/jobs/{id}/pause', pauseJob, "Pauses a job's schedule."),
    change(
      '/swarmd/jobs/{id}/resume',
      resumeJob,
      "Resumes a job's schedule. Runs that were due in the pause are left out.",
    ),
  ]
}
