// Reads a job's recorded runs, for the orchestrator and for manager/cron/, which writes them.

import type { JobRun } from '../../api/cron/records.ts'
import { cronjobOf } from '../../api/cron/swarm-cronjob.ts'
import { LIMITS } from '../../api/limits.ts'
import type { Service } from '../../api/objects.ts'
import { isGlobal, isJob } from './service-settings.ts'

/** A service of swarm-cronjob is stored with the mode that its user wrote, and acts as a job. Never store the result. */
export function asJob(service: Service): Service {
  const { spec } = service
  if (!service.schedule || isJob(spec)) return service
  const { replicas = 1 } = cronjobOf(spec) ?? {}
  const ReplicatedJob = { MaxConcurrent: replicas, TotalCompletions: replicas }
  return { ...service, spec: { ...spec, Mode: isGlobal(spec) ? { GlobalJob: {} } : { ReplicatedJob } } }
}

/** The run of the current iteration, which may have ended; undefined if that iteration has no record. */
export function currentRun({ runs, jobStatus }: Service): JobRun | undefined {
  return jobStatus && runs?.history.findLast(({ iteration }) => iteration === jobStatus.iteration)
}

export function openRun({ runs }: Service): JobRun | undefined {
  return runs?.history.findLast(({ outcome }) => outcome === undefined)
}

/** The runs whose tasks stay for their logs: the last few, and the last one that went wrong. */
export function keptRuns(history: readonly JobRun[]): readonly JobRun[] {
  const started = history.filter(({ iteration }) => iteration !== undefined)
  const wrong = started.findLast(({ outcome }) => outcome === 'failed' || outcome === 'timed out')
  return started.filter((run, at) => run === wrong || at >= started.length - LIMITS.jobRunsWithLogs)
}

export function keptIterations({ runs }: Service): ReadonlySet<number | undefined> {
  return new Set(keptRuns(runs?.history ?? []).map(({ iteration }) => iteration))
}
