// What managers store about the job that runs one `pre_start` step for a release.

import type { Labels } from '../spec.ts'

const MAX_NAME = 63
const ID_CHARACTERS = 8
const NAME_SUFFIX = new RegExp(`-pre-start-\\d+-[a-z0-9]{${ID_CHARACTERS}}$`)

export interface StepJob {
  /** the name of the service whose step it runs */
  readonly service: string
  readonly releaseId: string
  /** as in `PreStartStep` */
  readonly number: number
  readonly timeoutMs: number
  readonly standsFor: StandsFor
  /** The job has got its only task. It gets no second one, even if that task leaves the store. */
  readonly hasTask?: true
  /** Set when the time limit has stopped the task. `obstacle`: why it had no node then; empty if it had one. */
  readonly late?: { readonly obstacle: string }
}

/** The replica in whose place a step's task runs: it has that replica's data, and its values in templates. */
export interface StandsFor {
  /** the job's id while the service does not exist */
  readonly serviceId: string
  readonly serviceName: string
  /** without settings */
  readonly serviceLabels: Labels
  /** 0 unless the service is replicated */
  readonly slot: number
}

/** The part of the job's id keeps it apart from all other names, also after a long one was cut. */
export function stepJobName(service: string, number: number, jobId: string): string {
  const suffix = `-pre-start-${number}-${jobId.slice(0, ID_CHARACTERS)}`
  return service.slice(0, MAX_NAME - suffix.length).replace(/[-_]+$/, '') + suffix
}

/** For clients, which do not see `preStartOf`. */
export function isStepJobName(name: string): boolean {
  return NAME_SUFFIX.test(name)
}

/** The task with the name and slot by which its data is found. Settings are still those of its own job, which has the new ones. */
export function inItsSlot<T extends { readonly standsFor?: StandsFor }>(task: T): T {
  const { standsFor } = task
  return standsFor ? { ...task, serviceName: standsFor.serviceName, slot: standsFor.slot } : task
}
