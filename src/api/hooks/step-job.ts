// What managers store about the job that runs one `pre_start` step for a release.

import type { Labels } from '../spec.ts'

const MAX_NAME = 63
const ID_CHARACTERS = 8
const NAME_SUFFIX = new RegExp(`-pre-start-\\d+-[a-z0-9]{${ID_CHARACTERS}}$`)

export interface StepJob {
  /** the name of the service that the step belongs to */
  readonly service: string
  readonly releaseId: string
  /** as in `PreStartStep` */
  readonly number: number
  readonly timeoutMs: number
  readonly standsFor: StandsFor
  /** The job's only task has been created. The job gets no second task, even if the first is deleted from the store. */
  readonly hasTask?: true
  /** Set if the step timed out. `obstacle`: why its task had no node at that time; empty if it had a node. */
  readonly late?: { readonly obstacle: string }
}

/** The replica that a step's task acts as: the task gets that replica's volumes and template values. */
export interface StandsFor {
  /** the service's id, or the job's id while the service does not exist yet */
  readonly serviceId: string
  readonly serviceName: string
  /** without the labels that are settings */
  readonly serviceLabels: Labels
  /** 0 unless the service is replicated */
  readonly slot: number
}

/** Includes a part of the job's id, so that the name is unique even if a long service name is truncated. */
export function stepJobName(service: string, number: number, jobId: string): string {
  const suffix = `-pre-start-${number}-${jobId.slice(0, ID_CHARACTERS)}`
  return service.slice(0, MAX_NAME - suffix.length).replace(/[-_]+$/, '') + suffix
}

/** Clients recognize a step's job by its name, because they do not see `preStartOf`. */
export function isStepJobName(name: string): boolean {
  return NAME_SUFFIX.test(name)
}

/** Gives a step's task the service name and slot of the replica whose volumes it uses. It keeps its job's labels, which are newer. */
export function inItsSlot<T extends { readonly standsFor?: StandsFor }>(task: T): T {
  const { standsFor } = task
  return standsFor ? { ...task, serviceName: standsFor.serviceName, slot: standsFor.slot } : task
}
