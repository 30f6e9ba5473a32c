// Reads a job's recorded runs, for the orchestrator and for manager/cron/, which writes them.

import type { JobRun } from '../../api/cron/records.ts'
import { cronjobOf } from '../../api/cron/swarm-cronjob.ts'
import { LIMITS } from '../../api/limits.ts'
import type { Service } from '../../api/objects.ts'
import { isGlobal, isJob } from './service-settings.ts'

/**
 * Returns the service with the spec from which its tasks are created. During a scheduled run, that is the spec that the run began with. A
 * service with swarm-cronjob labels gets the mode of a job, although it is stored with the mode that its user wrote. Never store the
 * result.
 */
export function asJob(stored: Service): Service {
  const template = stored.schedule?.runTemplate
  const service = template ? { ...stored, ...template } : stored
  const { spec } = service
  if (!service.schedule || isJob(spec)) return service
  const { replicas = 1 } = cronjobOf(spec) ?? {}
  const ReplicatedJob = { MaxConcurrent: replicas, TotalCompletions: replicas }
  return { ...service, spec: { ...spec, Mode: isGlobal(spec) ? { GlobalJob: {} } : { ReplicatedJob } } }
}

/**
 * The registry login for the service's tasks. A scheduled run keeps the login that it began with, because the login of a newer spec may be
 * for another registry.
 */
export function loginOfTasks(service: Service | undefined): string {
  return (service?.schedule?.runTemplate ?? service)?.registryAuth ?? ''
}

/** The run of the current iteration, which may have ended; undefined if that iteration has no record. */
export function currentRun({ runs, jobStatus }: Service): JobRun | undefined {
  return jobStatus && runs?.history.findLast(({ iteration }) => iteration === jobStatus.iteration)
}

export function openRun({ runs }: Service): JobRun | undefined {
  return runs?.history.findLast(({ outcome }) => outcome === undefined)
}

/** The runs whose tasks are kept for their logs: the last few runs, and the last one that failed or timed out. */
export function keptRuns(history: readonly JobRun[]): readonly JobRun[] {
  const started = history.filter(({ iteration }) => iteration !== undefined)
  const wrong = started.findLast(({ outcome }) => outcome === 'failed' || outcome === 'timed out')
  return started.filter((run, at) => run === wrong || at >= started.length - LIMITS.jobRunsWithLogs)
}

export function keptIterations({ runs }: Service): ReadonlySet<number | undefined> {
  return new Set(keptRuns(runs?.history ?? []).map(({ iteration }) => iteration))
}
