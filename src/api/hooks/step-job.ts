// What managers store about the job that runs one `pre_start` step for a release.

import type { Labels } from '../spec.ts'

const MAX_NAME = 63
const ID_CHARACTERS = 8
const NAME_SUFFIX = new RegExp(`-(?:pre-start-\\d+|run)-[a-z0-9]{${ID_CHARACTERS}}$`)

export interface StepJob {
  /** the name of the service that the step belongs to */
  readonly service: string
  readonly releaseId: string
  /** the step's position among the service's `pre_start` steps, from 1 */
  readonly number: number
  readonly timeoutMs: number
  readonly standsFor: StandsFor
  /** The job's only task has been created. The job gets no second task, even if the first is deleted from the store. */
  readonly hasTask?: true
  /** Set if the step timed out. `obstacle` says why the step's task had no node at that time, and is empty if the task had one. */
  readonly late?: { readonly obstacle: string }
}

/** The replica that a step's task acts as: the task gets that replica's volumes and template values. */
export interface StandsFor {
  /** the service's id, or the job's id while the service does not exist yet */
  readonly serviceId: string
  readonly serviceName: string
  /** the service's labels, except those that are swarmctl settings */
  readonly serviceLabels: Labels
  /** the replica's slot number; 0 unless the service is replicated */
  readonly slot: number
}

/** The name of a step's job. It includes a part of the job's id, so that it is unique even if a long service name is truncated. */
export function stepJobName(service: string, number: number, jobId: string): string {
  return jobName(service, `pre-start-${number}`, jobId)
}

export function oneOffName(service: string, jobId: string): string {
  return jobName(service, 'run', jobId)
}

function jobName(service: string, purpose: string, jobId: string): string {
  const suffix = `-${purpose}-${jobId.slice(0, ID_CHARACTERS)}`
  return service.slice(0, MAX_NAME - suffix.length).replace(/[-_]+$/, '') + suffix
}

/** The replica that a job stands in for, if it runs a `pre_start` step or a one-off command; undefined for any other service. */
export function standInOf(
  service: { readonly preStartOf?: StepJob; readonly oneOff?: Pick<StepJob, 'standsFor'> } | undefined,
): StandsFor | undefined {
  return (service?.preStartOf ?? service?.oneOff)?.standsFor
}

/** Clients recognize such a job by its name, because they see neither `preStartOf` nor `oneOff`. */
export function isStandInName(name: string): boolean {
  return NAME_SUFFIX.test(name)
}

/**
 * Returns the task of a `pre_start` step with the service name and slot of the replica whose volumes it uses. Any other task is returned
 * unchanged. The labels stay those of the step's job, because they are newer.
 */
export function asItsReplica<T extends { readonly standsFor?: StandsFor }>(task: T): T {
  const { standsFor } = task
  return standsFor ? { ...task, serviceName: standsFor.serviceName, slot: standsFor.slot } : task
}
