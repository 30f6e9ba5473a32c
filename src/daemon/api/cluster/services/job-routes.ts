// `/swarmd/jobs`: jobs, their schedules and their runs.

import { userName } from '../../../../api/audit.ts'
import type { ControlContext } from '../../../../manager/control/context.ts'
import { jobJson, jobSummaryJson } from '../../../../manager/control/services/job-json.ts'
import { findJob, listJobs, pauseJob, resumeJob, runJob, stopJob } from '../../../../manager/control/services/jobs.ts'
import { sendEmpty, sendJson } from '../../http/call.ts'
import type { Route } from '../../http/router.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'

type JobAction = (context: ControlContext, job: string, user: string) => Promise<void>

export function jobRoutes(server: ServerContext): readonly Route[] {
  const reads = { place: 'manager', method: 'GET', action: 'read', object: 'service' } as const
  const writes = { place: 'leader', method: 'POST', action: 'operate', object: 'service' } as const
  const actions: Readonly<Record<string, JobAction>> = {
    '/swarmd/jobs/{id}/stop': stopJob,
    '/swarmd/jobs/{id}/pause': pauseJob,
    '/swarmd/jobs/{id}/resume': resumeJob,
  }
  return [
    {
      ...reads,
      path: '/swarmd/jobs',
      handle: async (call, { view }) => {
        const jobs = listJobs(view).map((job) => jobSummaryJson(view, job, server.clock.wallMs()))
        sendJson(call, 200, jobs)
      },
    },
    {
      ...reads,
      path: '/swarmd/jobs/{id}',
      handle: async (call, { view }) =>
        sendJson(call, 200, jobJson(view, findJob(view, call.id), server.clock.wallMs())),
    },
    {
      ...writes,
      path: '/swarmd/jobs/{id}/run',
      handle: async (call, state) => {
        const number = await runJob(controlOf(server, state, call), call.id, userName(call.caller.identity))
        sendJson(call, 201, { Number: number })
      },
    },
    ...Object.entries(actions).map(
      ([path, action]): Route => ({
        ...writes,
        path,
        handle: async (call, state) => {
          await action(controlOf(server, state, call), call.id, userName(call.caller.identity))
          sendEmpty(call, 204)
        },
      }),
    ),
  ]
}
